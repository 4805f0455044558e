// A node without even a reserve keeps running read-only (rule 20). It must go on serving the data that it has,
// and must not disturb moves, anti-entropy or reap rounds that it cannot take part in.

import { seeds } from '@circlet/shared/testing/cases.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const repair = { everyMs: 5_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 500 };
const skew = () => ({ monoMs: 0, wallMs: 1.8e12 });

describe('a node with a full disk (rule 20)', () => {
  it('a node that restarts after its disk was full takes writes again', () => {
    const story = new Story({ seed: 1, storage: 3 });
    story.world.fill(story.A, true);
    story.written(story.put('p', 'X'));
    story.world.restart(story.A);
    story.world.run(10_000);
    story.written(story.put('p', 'Y', { w: 3 }));
    expect(story.holds(story.A)).toContain('Y');
  });

  // Each attempt to store the new epoch would fail and rebuild the node's state machine, several times a
  // second.
  it('a node with a full disk stays stable during a join, and adopts the new topology when it has room', () => {
    const story = new Story({ seed: 1, storage: 5, repair });
    const { world, A, B } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    world.fill(A, true);
    story.written(story.put('p', 'Y'));
    world.run(10_000);
    const before = world.logCount('machine_discarded');
    world.addStorage('n6', 'n6');
    world.start('n6');
    world.run(3_000);
    expect(world.operator.change(B, { verb: 'join', names: ['n6'] })).toBeUndefined();
    world.run(60_000);
    expect(world.logCount('machine_discarded')).toBe(before);
    world.fill(A, false);
    expect(world.until(() => world.newest?.move === undefined, 120_000)).toBeDefined();
    expect(world.newest?.members).toHaveLength(6);
  });

  it('a full node that resends a large stale row in every exchange does not starve the repair of another owner', () => {
    // The nodes' exchange schedules are drawn at startup, so try several seeds.
    for (const seed of seeds(12)) {
      const story = new Story({ seed, storage: 3, repair: { ...repair, everyMs: 3_000 } });
      const { world, A, B, C } = story;
      for (const letter of 'ab') story.written(story.put('p', letter.repeat(500_000), { w: 3 }));
      world.fill(B, true);
      story.written(story.put('p', 'X', { w: 2 }));
      const fromA = world.tap({ kind: 'treeRoots', from: A }, 'drop');
      const toA = world.tap({ kind: 'treeRoots', to: A }, 'drop');
      world.tap({ from: 'p', to: C }, 'drop');
      world.run(5_000);
      story.written(story.put('p', 'V', { w: 1 }));
      world.crash('p');
      world.run(7_000);
      fromA.stop();
      toA.stop();
      expect(story.holds(C).includes('V')).toBe(false);
      world.run(30_000);
      expect(story.holds(C).includes('V'), `seed ${seed}`).toBe(true);
    }
  });

  it.each([3, 2])(
    'a full node delivers the writes that only it has, although sending its stale rows takes longer than a round (N = %i)',
    (replicas) => {
      const story = new Story({
        seed: 1,
        storage: 3,
        replicas,
        repair: { ...repair, bytesPerSecond: 512 * 1024 },
      });
      const { world } = story;
      const keysOfFullNode = (name: string, count: number) =>
        Array.from({ length: 4 * count }, (_, i) => keyNamed(`${name}${i}`))
          .filter((key) => story.ownersOf(key).includes('n2'))
          .slice(0, count);
      const [old, only] = [keysOfFullNode('old', 12), keysOfFullNode('only', 40)];
      for (const key of old)
        for (const letter of 'ab')
          story.written(story.put('p', letter.repeat(500_000), { key, w: replicas }));
      world.partition(['n2', 'p'], ['n1', 'n3']);
      world.run(10_000);
      for (const key of only) story.written(story.put('p', 'V', { key, w: 1 }));
      world.crash('p');
      world.fill('n2', true);
      for (const key of old) story.written(story.put('q', 'newer', { key, w: 1, pw: 1 }));
      world.run(1_000);
      world.heal();
      const lacking = () =>
        only.filter((key) => story.ownersOf(key).some((owner) => story.holds(owner, key).length === 0));
      expect(lacking()).toHaveLength(only.length);
      for (let i = 0; i < 30 && lacking().length > 0; i++) world.run(10_000);
      expect(lacking()).toHaveLength(0);
    },
  );

  it('a full node takes no part in a reap round, even if no write has revealed that its disk is full', () => {
    const story = new Story({ seed: 1, storage: 4, skew, repair: { ...repair, reapEveryMs: 100_000 } });
    const { world, A } = story;
    const context = story.written(story.put('p', 'X', { w: 3 }));
    story.written(story.remove('q', { context, w: 3 }));
    world.run(5_000);
    const epoch = world.newest?.epoch;
    world.fill(A, true);
    world.run(300_000);
    expect(world.newest?.epoch).toBe(epoch);
    expect(world.logCount('machine_discarded')).toBe(1);
    expect(story.response(story.get('p', { r: 3, pr: 3 })).kind).toBe('read');
    world.fill(A, false);
    world.run(300_000);
    expect(world.store(A).count('rows')).toBe(0);
  });
});
