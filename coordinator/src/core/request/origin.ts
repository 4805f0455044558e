import type { TraceBuffer } from '../rpc/trace-buffer.ts';

/**
 * For whom an operation runs. `internal` work is the coordinator's own, such as settling an intent or reading for a watch.
 * Nobody waits for its response, its reports or its trace.
 */
export type Origin = RequestOrigin | 'internal';

/** The host's view of the connection on which a request came. */
export interface ClientConnection {
  readonly isDisconnected: boolean;
}

/** What every request to the state machine has. */
export interface RequestOrigin {
  /** Unique within this process. The response carries the same id. */
  readonly id: number;
  /** The name of the client's token, for admission. */
  readonly caller?: string | undefined;
  /** No write starts once this has closed (rule 62). */
  readonly client?: ClientConnection | undefined;
  /** The response includes operation reports. A request that fails for lack of replicas gets them anyway. */
  readonly isExplained?: boolean;
  /** The machine emits an event for each thing that the request's operations do, including after the response. */
  readonly isTraced?: boolean;
  readonly traceBuffer?: TraceBuffer | undefined;
  /** The request reads or writes the bucket registry. A few of these are admitted under any load. */
  readonly isForRegistry?: boolean;
}

/** Returns the id of the request that traces an operation, if one does. */
export function tracedFor(origin: Origin): number | undefined {
  return origin !== 'internal' && origin.isTraced === true ? origin.id : undefined;
}
