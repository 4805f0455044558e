/** The queues in which a request waits for its turn. Metrics count these waits. */
export type WaitCause = 'nodes' | 'key';

/** Tells the pod of a wait, for metrics and traces. It comes before the request's response. */
export interface Waited {
  readonly kind: 'waited';
  readonly cause: WaitCause | 'memory' | 'transaction';
  /** By the monotonic clock. */
  readonly sinceMs: number;
  readonly ms: number;
}
