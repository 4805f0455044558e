import type { Merge, Samples, Sibling } from 'circlet/reconcile';

/**
 * The largest number wins, as for a high score or the last page read on any device. This is not a counter: if
 * two clients increment concurrently, one increment is lost.
 */
export const merge: Merge = (siblings) => Math.max(...siblings.map(numberOf));

export const samples: Samples = [0, 7, 42, -1.5, 1e21];

function numberOf(sibling: Sibling): number {
  const number = sibling.json();
  if (typeof number !== 'number') throw new TypeError('the value is not a number');
  return number;
}
