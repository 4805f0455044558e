/**
 * Whether a new trace is sampled, asked before any span is made: the SDK makes most of one before it decides, and at one in a hundred
 * the other ninety-nine would pay for that. Apart from the SDK, because a process without traces does not load it.
 */
let decide = (_traceId: string) => true;

export function decideBy(sampler: (traceId: string) => boolean): void {
  decide = sampler;
}

/** When true, the next trace that is begun has this id: begin it at once. */
export function isToBeTraced(traceId: string): boolean {
  return decide(traceId);
}
