// The pass that prunes a large store takes hours. Here it stands still, and healing must go on beside it.
// @rule 8

import { Pruner } from '@circlet/storage/core/reaping/pruner.ts';
import { afterEach, expect, it, vi } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 1_000 };
const KEPT = keyNamed('kept');

afterEach(() => vi.restoreAllMocks());

/** The story's key is deleted, and `KEPT` is overwritten. The passes stand still after so many rounds. */
function afterRounds(rounds: number, before: (story: Story) => void = () => undefined) {
  const skew = () => ({ monoMs: 0, wallMs: 1.8e12 });
  const story = new Story({ seed: 1, storage: 4, spares: 1, vnodes: 8, repair, skew });
  const { world } = story;
  story.written(story.remove('q', { context: story.written(story.put('p', 'X', { w: 3 })), w: 3 }));
  const context = story.written(story.put('p', 'old', { key: KEPT, w: 3 }));
  story.written(story.put('q', 'new', { key: KEPT, context, w: 3 }));
  before(story);
  for (let round = 0; round < rounds; round++) {
    expect(world.until(() => world.newest?.reaping !== undefined, 400_000)).toBeDefined();
    if (round === rounds - 1) vi.spyOn(Pruner.prototype, 'runSlice').mockReturnValue(undefined);
    expect(world.until(() => world.newest?.reaping === undefined, 20_000)).toBeDefined();
  }
  world.run(1_000);
  const finishPasses = () => {
    vi.restoreAllMocks();
    world.run(2_000);
  };
  return { story, world, finishPasses };
}

it.each([1, 2])(
  'a lost disk is refilled after round %i, with the rows that the pass will leave',
  (rounds) => {
    const { story, world, finishPasses } = afterRounds(rounds);
    const unpruned = story.row('n2')?.digest;
    world.crash('n1');
    world.wipe('n1');
    world.start('n1');
    const isRefilled = () => story.row('n1', 'rows', KEPT) !== undefined && !world.node('n1').isRefilling;
    expect(world.until(isRefilled, 60_000)).toBeDefined();
    expect(story.row('n2')?.digest).toBe(unpruned);
    const received = story.row('n1')?.digest;
    expect(received).not.toBe(unpruned);
    finishPasses();
    expect(story.row('n2')?.digest).toBe(received);
    expect(story.ownersAgree(KEPT)).toBe(true);
  },
);

it('a corrupt row is repaired with the row that the pass will leave', () => {
  const { story, world, finishPasses } = afterRounds(1);
  const unpruned = story.row('n2')?.digest;
  story.corrupt('n1');
  expect(world.until(() => world.logCount('row_healed') > 0, 200_000)).toBeDefined();
  const received = story.row('n1')?.digest;
  expect(received).not.toBe(unpruned);
  finishPasses();
  expect(story.row('n2')?.digest).toBe(received);
});

it('the trees repair a vnode that the round has skipped, and leave the others alone', () => {
  const missed = keyNamed('missed');
  let mend = (): void => undefined;
  const { story, world } = afterRounds(1, (each) => {
    const taps = [
      each.world.tap({ kind: ['lead', 'merge'], to: 'n1' }, 'drop'),
      each.world.tap({ kind: ['treeRoots', 'rowsResponse'] }, 'drop'),
    ];
    each.written(each.put('p', 'v', { key: missed }));
    mend = () => taps.forEach((tap) => tap.stop());
  });
  // A read prunes the deleted key on only some of its owners.
  world.tap({ kind: 'read', to: 'n3' }, 'drop');
  world.tap({ kind: 'merge', to: 'n3' }, 'drop');
  story.found(story.get('p'));
  const digests = () => ['n1', 'n2', 'n3'].map((node) => story.row(node)?.digest);
  const before = digests();
  expect(new Set(before).size).toBe(2);
  expect(story.row('n1', 'rows', missed)).toBeUndefined();
  mend();
  world.run(20_000);
  expect(story.ownersAgree(missed)).toBe(true);
  expect(digests()).toEqual(before);
});
