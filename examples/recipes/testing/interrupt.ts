import {
  type FaultProxy,
  loseResponse,
  respond,
  type SeenRequest,
} from '@circlet/cluster/testing/fault-proxy.ts';

/** What happens to a call at one of its requests. */
export type Interruption =
  | 'a crash before'
  | 'a crash after'
  | 'a pause before'
  /** The client repeats the request, and goes on. */
  | 'a lost response to'
  /** The caller crashes, and the request arrives after other calls, when no receipt would recognise it. */
  | 'a late arrival of';

export interface Interrupted<T> {
  /** The request at which the call was interrupted, unless it ended first. */
  readonly request: SeenRequest | undefined;
  /** Ends a pause, or delivers a late request. Returns the call's result, which a crashed call lacks. */
  finish(): Promise<T | undefined>;
}

/** For the cluster, a caller whose requests no longer arrive has crashed. The client does not retry this response. */
const CRASH = respond(
  403,
  { type: 'urn:circlet:problem:forbidden', code: 'forbidden', status: 403, detail: 'Crashed.' },
  { 'content-type': 'application/problem+json', 'circlet-trace-id': '1' },
);

/** Starts a call that goes through the proxy. Returns when the call has crashed, paused or ended. Requests count from 1. */
export async function interrupt<T>(
  proxy: FaultProxy,
  how: Interruption,
  at: number,
  call: () => Promise<T>,
): Promise<Interrupted<T>> {
  const [paused, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<undefined>()];
  const crashes = how !== 'a pause before' && how !== 'a lost response to';
  let count = 0;
  let request: SeenRequest | undefined;
  let deliver: (() => Promise<unknown>) | undefined;
  proxy.fault = (seen) => {
    count++;
    if (count < at) return undefined;
    request ??= seen;
    if (how === 'a pause before') {
      paused.resolve();
      return resumed.promise;
    }
    if (count > at) return crashes ? CRASH : undefined;
    if (!crashes) return loseResponse;
    return async (forward) => {
      if (how === 'a crash after') await forward();
      if (how === 'a late arrival of') {
        for (const name of ['idempotency-key', 'circlet-sequence']) delete seen.headers[name];
        deliver = forward;
      }
      return await CRASH(forward);
    };
  };
  const result = call().catch((error: unknown) => {
    if (crashes && request !== undefined) return undefined;
    throw error;
  });
  await Promise.race([paused.promise, result]);
  return {
    request,
    finish: async () => {
      resumed.resolve(undefined);
      await deliver?.();
      return await result;
    },
  };
}
