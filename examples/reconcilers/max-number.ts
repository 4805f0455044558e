import type { Merge, Samples, Sibling } from 'circlet/reconcile';

/**
 * The largest number wins: a high score, or the last page read on any device. It is no counter: when two clients add one at the same
 * time, one of them is lost.
 */
export const merge: Merge = (siblings) => Math.max(...siblings.map(numberOf));

export const samples: Samples = [0, 7, 42, -1.5, 1e21];

function numberOf(sibling: Sibling): number {
  const number = sibling.json();
  if (typeof number !== 'number') throw new TypeError('this is no number');
  return number;
}
