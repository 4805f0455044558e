import { expect, it } from 'vitest';
import { lastCopiesWarning } from './last-copies.ts';

const NAMES = ['a', 'b', 'c', 'd'];

it.each([
  [1, 1],
  [2, 2],
  [3, 2],
  [4, 3],
  [5, 3],
  [7, 4],
])('with N=%i, it takes %i disks to hold every copy of a write', (replicas, disks) => {
  const warningFor = (count: number) =>
    lastCopiesWarning({ replicas, givenUp: NAMES.slice(0, count), unrestored: [], missedEpochs: [] });
  expect(warningFor(disks - 1)).toBeUndefined();
  expect(warningFor(disks)).toContain(`a write needs only ${disks} node`);
});

it('a member that dies during its own refill counts once', () => {
  expect(
    lastCopiesWarning({ replicas: 3, givenUp: ['a'], unrestored: ['a'], missedEpochs: [] }),
  ).toBeUndefined();
});

it('a change that gives up no disk loses nothing, whatever was lost before', () => {
  expect(
    lastCopiesWarning({ replicas: 3, givenUp: [], unrestored: ['a', 'b'], missedEpochs: [] }),
  ).toBeUndefined();
});
