/**
 * Whether a request is sampled, asked before any span is made: the SDK makes most of one before it decides, and at one in a hundred
 * the other ninety-nine would pay for that. Apart from the SDK, because a process without traces does not load it.
 */
let decide: typeof isToBeTraced = () => true;

export function decideBy(sampler: typeof isToBeTraced): void {
  decide = sampler;
}

/** `isParentSampled`: what the client says, if the trace is its own. When true of a new one, the next trace that is begun has this id: begin it at once. */
export function isToBeTraced(traceId: string, isParentSampled?: boolean): boolean {
  return decide(traceId, isParentSampled);
}
