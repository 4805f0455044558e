import type { Merge, Samples, Sibling } from 'circlet/reconcile';

/**
 * The largest number wins, as for a high score or the last page read on any device. This is not a counter: if
 * two clients increment concurrently, one increment is lost.
 */
export const merge: Merge = (siblings) =>
  siblings.map(numberOf).reduce((largest, each) => (each > largest ? each : largest));

export const samples: Samples = [0, 7, 42, -1.5, 1e21, 2n ** 63n];

/** An integer beyond 2^53 is a `bigint`, which `>` compares exactly and `Math.max` refuses. */
function numberOf(sibling: Sibling): number | bigint {
  const number = sibling.json();
  if (typeof number !== 'number' && typeof number !== 'bigint')
    throw new TypeError('the value is not a number');
  return number;
}
