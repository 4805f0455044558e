// A cluster can be wiped and founded again under the same name. Its epochs then start again at 1, so a
// coordinator or disk from the earlier generation has a higher epoch. These scenarios show that the old
// topology never takes over the new cluster (rules 11 and 12).

import { decodeTopology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import type { Disk } from '../../world/disk.ts';
import { Story } from '../story.ts';

/**
 * Takes a cluster through a few epochs and wipes it, keeping a copy of A's disk. Coordinator p keeps running,
 * so it still has the old topology when the new cluster is founded.
 */
function wipedCluster(
  seed: number,
  storage = 3,
): { readonly story: Story; readonly old: Disk; readonly epoch: number } {
  const story = new Story({ seed, storage });
  const { world, A } = story;
  story.written(story.put('p', 'old', { w: 3 }));
  for (const weight of [2, 3]) {
    expect(world.operator.change('n1', { verb: 'weight', names: ['n1'], weight })).toBeUndefined();
    world.run(10_000);
  }
  const epoch = epochsOf(story)['p'] ?? 0;
  expect(epoch).toBeGreaterThanOrEqual(3);
  for (const id of [...world.storage, 'q']) world.crash(id);
  const old = world.cloneDisk(A);
  for (const id of world.storage) world.wipe(id);
  return { story, old, epoch };
}

function foundAgain({ world }: Story): void {
  for (const id of [...world.storage, 'q']) world.start(id);
  world.run(10_000);
}

/** Restarts A on its disk from the earlier generation. */
function reattachOldDisk({ world, A }: Story, old: Disk): void {
  world.crash(A);
  world.replaceDisk(A, old);
  world.start(A);
}

function epochsOf({ world }: Story): Readonly<Record<string, number | undefined>> {
  const kept = world.storage.map((id) => {
    const document = world.store(id).readMeta('topology');
    return [id, document && decodeTopology(document).epoch] as const;
  });
  const learnt = world.coordinators.map((id) => [id, world.coordinator(id).ring?.topology.epoch] as const);
  return Object.fromEntries([...kept, ...learnt]);
}

// @rule 11
describe('a cluster founded under the name of one that had reached epoch 3 (rule 11)', () => {
  // @rule 12
  it("a coordinator with the old topology adopts the new cluster's instead of spreading its own", () => {
    const { story } = wipedCluster(1);
    const { world } = story;
    for (const id of world.storage) world.start(id);
    // p's frames reach the nodes before they have a topology, and each one may prompt a node to request p's.
    for (let i = 0; i < 40; i++) {
      story.put('p', 'lost', { timeoutMs: 100 });
      world.run(50);
    }
    world.start('q');
    world.run(10_000);
    expect(epochsOf(story)).toEqual({ n1: 1, n2: 1, n3: 1, p: 1, q: 1 });
    story.written(story.put('p', 'new', { w: 3, sloppy: false }));
    expect(story.found(story.get('q')).values).not.toContain('old');
  });

  it('a node on a disk of the earlier generation serves nothing, misleads no coordinator and logs what to do', () => {
    const { story, old, epoch } = wipedCluster(2);
    const { world, A, B, C } = story;
    foundAgain(story);
    story.written(story.put('p', 'new', { w: 3, sloppy: false }));
    const replaced = world.logCount('topology_replaced');
    reattachOldDisk(story, old);
    for (let i = 0; i < 200; i++) {
      for (const via of world.coordinators)
        expect(story.found(story.get(via, { r: 1 })).values).toEqual(['new']);
      world.run(100);
    }
    expect(epochsOf(story)).toEqual({ n1: 1, n2: 1, n3: 1, p: 1, q: 1, [A]: epoch });
    expect(world.logCount('topology_replaced')).toBe(replaced);
    expect(world.node(A).readiness).toMatchObject({ ready: false, checks: { current: false } });
    expect(world.alarms.filter(({ notice }) => notice.event === 'disk_of_former_cluster')).toMatchObject([
      {
        pod: A,
        notice: {
          fields: { reason: expect.stringContaining('start this node with an empty data directory') },
        },
      },
    ]);
    for (const id of [B, C]) expect(world.node(id).readiness.ready).toBe(true);
    // Follow the advice in the alarm.
    world.crash(A);
    world.wipe(A);
    world.start(A);
    expect(
      world.until(() => story.holds(A).includes('new') && world.usable('p').length === 3, 60_000),
    ).toBeDefined();
    expect(story.holds(A)).toEqual(['new']);
  });

  it("a coordinator that first learned the old disk's topology switches to the new cluster, and stays with it", () => {
    const { story, old, epoch } = wipedCluster(3);
    const { world, B, C } = story;
    foundAgain(story);
    story.written(story.put('p', 'new', { w: 3, sloppy: false }));
    reattachOldDisk(story, old);
    world.crash('q');
    world.partition('q', [B, C]);
    world.start('q');
    world.run(5_000);
    expect(epochsOf(story)['q']).toBe(epoch);
    expect(story.response(story.get('q', { r: 1, timeoutMs: 500 })).kind).toBe('failed');
    world.heal();
    world.run(5_000);
    expect(epochsOf(story)['q']).toBe(1);
    // q hears only the old disk, for longer than it takes to doubt its topology.
    world.partition('q', [B, C]);
    world.run(20_000);
    expect(epochsOf(story)['q']).toBe(1);
    world.heal();
    world.run(5_000);
    expect(story.found(story.get('q')).values).toEqual(['new']);
  });

  it("an empty node that first learned the old disk's topology switches to the new cluster", () => {
    const { story, old, epoch } = wipedCluster(4, 5);
    const { world, A, B } = story;
    foundAgain(story);
    story.written(story.put('p', 'new', { w: 3, sloppy: false }));
    reattachOldDisk(story, old);
    world.crash(B);
    world.wipe(B);
    world.partition(
      B,
      world.storage.filter((id) => id !== A && id !== B),
    );
    world.start(B);
    world.run(5_000);
    expect(epochsOf(story)[B]).toBe(epoch);
    world.heal();
    world.run(10_000);
    expect(epochsOf(story)[B]).toBeLessThan(epoch);
    world.crash(A);
    world.wipe(A);
    world.start(A);
    const areActive = () => [A, B].every((id) => world.memberState(id) === 'active');
    expect(world.until(areActive, 120_000)).toBeDefined();
    for (const id of [A, B]) expect(story.holds(id)).toEqual(['new']);
  });
});
