// The scrub of a large store takes days, so whatever else comes across a corrupt row must start its repair.

import { HintLedger, locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { Scrubber } from '@circlet/storage/core/scrub/scrubber.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ClusterBackups } from '../../world/cluster-backups.ts';
import { keyNamed, Story } from '../story.ts';

const NO_SCRUB = { everyMs: 1_000, bytesPerSecond: 2 ** 23, scrubRowsPerSecond: 0 };

/** The key's row on its first owner is corrupt, and nothing has noticed. */
function withCorruptRow() {
  const backups = new ClusterBackups();
  const story = new Story({ seed: 1, storage: 3, repair: NO_SCRUB, backups: backups.open });
  story.written(story.put('p', 'X', { w: 3 }));
  story.world.run(5_000);
  story.corrupt(story.A);
  story.world.run(5_000);
  expect(story.world.logCount('row_suspect')).toBe(0);
  return { story, world: story.world, backups };
}

const kindOfRow = (story: Story) => story.world.store(story.A).get('rows', locate(story.key)).kind;

function backUp({ world }: Story, backups: ClusterBackups): void {
  for (const node of world.storage) world.sendAsCoordinator(node, { kind: 'backupRequest' });
  world.run(4_000);
  for (const node of world.storage) while (backups.step(world, node, 256));
}

// @rule 32
it('a backup hands a corrupt row to the repair, and the node raises an alarm', () => {
  const { story, world, backups } = withCorruptRow();
  backUp(story, backups);
  expect(kindOfRow(story)).toBe('corrupt');
  world.run(2_000);
  expect(story.holds(story.A)).toEqual(['X']);
  expect(world.logCount('row_suspect')).toBe(1);
});

// @rule 32
it('a backup has a corrupt hint dropped, so that the next one does not meet it', () => {
  const backups = new ClusterBackups();
  const story = new Story({ seed: 1, storage: 4, repair: NO_SCRUB, backups: backups.open });
  const { world, A, D } = story;
  world.crash(A);
  world.run(10_000);
  story.written(story.put('p', 'X', { w: 3 }));
  // Among a million hints, the ledger's own scan takes over half an hour.
  const scan = vi.spyOn(HintLedger.prototype, 'scanSlice').mockReturnValue(0);
  onTestFinished(() => scan.mockRestore());
  story.corrupt(D, 'hints');
  world.run(5_000);
  expect(world.store(D).count('hints')).toBe(1);
  backUp(story, backups);
  world.run(2_000);
  expect(world.store(D).count('hints')).toBe(0);
});

it('a node that serves a refill repairs the corrupt row that it could not send', () => {
  const { story, world } = withCorruptRow();
  // Otherwise anti-entropy could find the row, and the other owner could send it first.
  world.tap({ kind: 'treeRoots' }, 'drop');
  const refillsOfC = world.tap({ kind: 'refillRequest', to: story.C }, 'drop');
  world.crash(story.B);
  world.wipe(story.B);
  world.start(story.B);
  world.run(30_000);
  refillsOfC.stop();
  expect(world.until(() => kindOfRow(story) === 'found', 30_000)).toBeDefined();
});

it('the pass that follows a reap round repairs a corrupt row', () => {
  const repair = { ...NO_SCRUB, scrubRowsPerSecond: 500, reapEveryMs: 70_000 };
  const story = new Story({ seed: 1, storage: 3, repair });
  const { world } = story;
  const key = keyNamed('deleted');
  story.written(story.put('p', 'X', { w: 3 }));
  story.written(story.remove('p', { key, context: story.written(story.put('p', 'Y', { key })), w: 3 }));
  // A round needs the scrub to have seen the tombstone.
  expect(world.until(() => world.newest?.reaping !== undefined, 600_000)).toBeDefined();
  const scrub = vi.spyOn(Scrubber.prototype, 'scrubNext').mockReturnValue(undefined);
  onTestFinished(() => scrub.mockRestore());
  story.corrupt(story.A);
  expect(world.until(() => kindOfRow(story) === 'found', 30_000)).toBeDefined();
});

it('the scrub raises an alarm for a corrupt row that no client reads', () => {
  const story = new Story({ seed: 1, storage: 3, repair: { ...NO_SCRUB, scrubRowsPerSecond: 500 } });
  story.written(story.put('p', 'X', { w: 3 }));
  story.corrupt(story.A);
  expect(story.world.until(() => kindOfRow(story) === 'found', 600_000)).toBeDefined();
  expect(story.world.logCount('row_suspect')).toBe(1);
});
