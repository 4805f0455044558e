/** The revision of an atomic key, in two parts that each fit a number. Clients see `epoch * 2^40 + count`. */
export interface Revision {
  readonly epoch: number;
  readonly count: number;
}

export const NO_REVISION: Revision = { epoch: 0, count: 0 };

/**
 * Returns max(previous + 1, epoch * 2^40). A row is reaped only in a later epoch than that of its last write,
 * so revisions grow even when the previous one is no longer known.
 */
export function nextRevision(previous: Revision, epoch: number): Revision {
  return previous.epoch < epoch ? { epoch, count: 0 } : { epoch: previous.epoch, count: previous.count + 1 };
}

export function revisionNumber({ epoch, count }: Revision): bigint {
  return (BigInt(epoch) << 40n) + BigInt(count);
}
