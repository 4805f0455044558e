// Background repair. Anti-entropy makes the owners of every key converge without any client read (invariant
// 3), and the scrub finds corrupt rows (invariant 14). Several scenarios check that one faulty owner cannot
// starve the repair of another.

import { describe, expect, it } from 'vitest';
import { TIMEOUT_MS_MAX } from '@circlet/shared/protocol/limits.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { seeds } from '@circlet/shared/testing/cases.ts';
import { keyNamed, Story } from '../story.ts';

const repair = { everyMs: 5_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100 };
/** Long enough for every pair of owners to compare their trees. */
const ROUNDS_MS = 30_000;
const keys = (count: number, name = 'k') => Array.from({ length: count }, (_, i) => keyNamed(`${name}${i}`));

describe('convergence without reads (invariant 3)', () => {
  it('anti-entropy delivers the writes that a partitioned owner missed, when no hints exist', () => {
    const story = new Story({ seed: 1, storage: 3, repair });
    const { world, A, B, C } = story;
    world.isolate(C);
    for (const key of keys(20)) story.written(story.put('p', 'v', { key, w: 2 }));
    world.heal();
    world.run(ROUNDS_MS);
    for (const key of keys(20)) expect(story.ownersAgree(key)).toBe(true);
    expect([A, B, C].map((node) => world.store(node).count('rows'))).toEqual([20, 20, 20]);
  });

  it.each([
    ['when a peer requests it', 'owner'],
    ['when it is about to send it', 'other'],
  ])(
    'an owner repairs a corrupt row that anti-entropy finds %s, without waiting for the scrub',
    (_, quiet) => {
      const story = new Story({ seed: 1, storage: 3, repair });
      const { world, A, B, C } = story;
      const all = keys(40);
      for (const key of all) story.written(story.put('p', 'v', { key, w: 3 }));
      world.tap({ from: 'p', to: C }, 'drop');
      // Let C compare only with B, as if that exchange were always running when A starts one.
      world.tap({ kind: 'treeRoots', from: [A, quiet === 'owner' ? B : C] }, 'drop');
      world.tap({ kind: 'treeRoots', to: A }, 'drop');
      world.run(5_000);
      story.written(story.put('p', 'V', { w: 2 }));
      world.crash('p');
      story.corrupt(B);
      expect(story.holds(C)).toEqual([]);
      world.run(ROUNDS_MS);
      expect(story.holds(C)).toEqual(['V']);
    },
  );

  it('anti-entropy repairs one owner while everything sent to another owner is lost', () => {
    const story = new Story({
      seed: 1,
      storage: 3,
      repair: { ...repair, bytesPerSecond: 64 * 1024, scrubRowsPerSecond: 5 },
    });
    const { world } = story;
    world.tap(
      { to: 'n2', where: (message) => message.kind === 'rowsResponse' || message.kind === 'merge' },
      'drop',
    );
    world.partition('p', 'n2');
    world.run(10_000);
    for (const key of keys(30, 'large')) story.written(story.put('p', 'a'.repeat(100_000), { key, w: 2 }));
    world.run(100_000);

    const lost = world.tap({ to: 'n3', kind: 'merge' }, 'drop');
    world.partition('p', 'n3');
    world.run(5_000);
    const only = keys(20, 'only');
    for (const key of only) story.written(story.put('p', 'V', { key, w: 1 }));
    world.crash('p');
    lost.stop();
    const lacking = () => only.filter((key) => story.holds('n3', key).length === 0);
    expect(lacking()).toHaveLength(only.length);
    for (let i = 0; i < 60 && lacking().length > 0; i++) world.run(10_000);
    expect(lacking()).toHaveLength(0);
  });

  it('fruitless exchanges over a row that is in the tree but not on disk do not starve another owner', () => {
    // The nodes' exchange schedules are drawn at startup, so try several seeds.
    for (const seed of seeds(12)) {
      const story = new Story({ seed, storage: 3, repair: { ...repair, everyMs: 3_000 } });
      const { world, B, C } = story;
      const fromA = world.tap({ kind: 'treeRoots', from: story.A }, 'drop');
      const toA = world.tap({ kind: 'treeRoots', to: story.A }, 'drop');
      world.tap({ from: 'p', to: C }, 'drop');
      world.run(5_000);
      story.written(story.put('p', 'V', { w: 2 }));
      world.crash('p');
      const store = world.store(B);
      store.begin();
      store.delete('rows', locate(story.key));
      store.commit();
      world.run(7_000);
      fromA.stop();
      toA.stop();
      expect(story.holds(C)).toEqual([]);
      world.run(ROUNDS_MS);
      expect(story.holds(C), `seed ${seed}`).toEqual(['V']);
    }
  });

  it('a value that was deleted on one side of a partition stays deleted on both after anti-entropy', () => {
    const story = new Story({ seed: 2, storage: 3, repair });
    const { world, A, B, C } = story;
    const context = story.written(story.put('p', 'V', { w: 3 }));
    story.settle();
    world.isolate(C);
    story.written(story.remove('p', { context, w: 2 }));
    world.run(10_000);
    expect(story.holds(C)).toEqual(['V']);
    world.heal();
    world.run(ROUNDS_MS);
    expect(story.holds(A)).toEqual([]);
    expect(story.holds(B)).toEqual([]);
    expect(story.holds(C)).toEqual([]);
    expect(story.ownersAgree()).toBe(true);
  });
});

describe('the scrub (invariant 14)', () => {
  // If the first wait still counted, the row would be declared lost too early.
  it('a repaired row that becomes corrupt again waits the full period again', () => {
    const story = new Story({ seed: 7, storage: 4, replicas: 2, repair: { ...repair, everyMs: 1_000 } });
    const { world, A, B } = story;
    story.written(story.put('p', 'V', { w: 2 }));
    story.corrupt(A);
    // The scrub finds the row, and it is replaced by B's copy.
    world.until(() => story.row(A) !== undefined, 120_000);
    world.run(1_000);
    // Neither of the next two corruptions has been detected yet.
    story.corrupt(B);
    world.run(16_000);
    story.corrupt(A);
    const damagedMs = world.nowMs;
    world.until(() => !story.isSuspect(A), 300_000);
    expect(story.isSuspect(A)).toBe(false);
    expect(world.nowMs - damagedMs).toBeGreaterThan(TIMEOUT_MS_MAX);
  });
});

describe('Merkle trees', () => {
  it('Merkle trees are reused after a clean stop, and after a crash', () => {
    const story = new Story({ seed: 6, storage: 3, repair });
    const { world, A } = story;
    story.written(story.put('p', 'V', { w: 3 }));
    story.settle();
    const built = () => world.logCounts.get('trees_built') ?? 0;
    const before = built();
    world.stop(A);
    world.start(A);
    world.run(10_000);
    expect(built()).toBe(before);
    story.written(story.put('p', 'W', { w: 3 }));
    world.crash(A);
    world.start(A);
    world.run(10_000);
    expect(built()).toBe(before);
    expect(world.rootOf(A, 0)).toBeDefined();
  });
});
