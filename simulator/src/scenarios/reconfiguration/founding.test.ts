// A cluster is founded once, when all its initial members have signed with empty disks (rule 12). If empty
// nodes could serve from their configuration alone, two nodes that lost their disks would found a second,
// empty cluster and answer 404 for every key.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';
import { World } from '../../world/world.ts';

const isReady = (world: World) => (id: string) => world.isRunning(id) && world.node(id).readiness.ready;
const startAllStopped = (world: World) => {
  for (const id of [...world.storage, ...world.coordinators]) if (!world.isRunning(id)) world.start(id);
};

// @rule 12
describe('founding (rule 12)', () => {
  it('initial members that start together found one cluster within 2 s', () => {
    const world = new World({ seed: 1, storage: 3, start: false });
    startAllStopped(world);
    expect(world.until(() => world.storage.every(isReady(world)), 5_000)).toBeLessThan(2_000);
    const digests = world.coordinators.map((id) => world.coordinator(id).ring?.digest);
    expect(new Set(digests).size).toBe(1);
  });

  it('a cluster serves nothing until its last initial member has started', () => {
    const world = new World({ seed: 2, storage: 3, start: false });
    for (const id of ['n1', 'n2', 'p', 'q']) world.start(id);
    world.run(60_000);
    expect(['n1', 'n2'].filter(isReady(world))).toEqual([]);
    expect(world.coordinator('p').ring).toBeUndefined();
    world.start('n3');
    expect(world.until(() => world.storage.every(isReady(world)), 5_000)).toBeLessThan(3_000);
    expect(world.until(() => world.usable('p').length === 3, 5_000)).toBeLessThan(3_000);
  });

  it('founding completes after a member crashes right after signing and restarts', () => {
    const world = new World({ seed: 3, storage: 3, start: false });
    world.crashOn('n2', { kind: 'foundingResponse' }, 'afterCommit');
    startAllStopped(world);
    world.until(() => !world.isRunning('n2'), 5_000);
    world.run(2_000);
    world.restart('n2');
    expect(world.until(() => world.storage.every(isReady(world)), 5_000)).toBeLessThan(3_000);
    expect(world.alarms).toEqual([]);
  });

  it("a cluster's only founder that loses its disk after others joined is refilled, and founds no second cluster", () => {
    const story = new Story({ seed: 5, storage: 1 });
    const { world } = story;
    const names = ['n2', 'n3'];
    for (const name of names) {
      world.addStorage(name, name);
      world.start(name);
    }
    world.run(3_000);
    expect(world.operator.change('n1', { verb: 'join', names })).toBeUndefined();
    const areActive = () => world.newest?.members.filter(({ state }) => state === 'active').length === 3;
    expect(world.until(() => areActive() && world.newest?.move === undefined, 60_000)).toBeDefined();
    world.run(5_000);
    story.written(story.put('p', 'X', { w: 3 }));
    world.crash('n1');
    world.wipe('n1');
    world.start('n1');
    expect(world.until(() => story.row('n1') !== undefined, 120_000)).toBeDefined();
    expect(world.node('n1').topology?.members).toHaveLength(3);
  });

  it('two members that lose their disks while the third is down found no second cluster', () => {
    const story = new Story({ seed: 4, storage: 3 });
    const { world, A, B, C } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    for (const id of [A, B, C]) world.crash(id);
    world.wipe(A);
    world.wipe(B);
    world.restart(A);
    world.restart(B);
    world.run(30_000);
    expect([A, B].filter(isReady(world))).toEqual([]);
    expect(story.failed(story.get('p'))).toMatchObject({ code: 'quorum_unavailable' });
    expect(story.failed(story.put('p', 'Y'))).toMatchObject({ outcome: 'none' });

    world.restart(C);
    world.run(5_000);
    expect([A, B, C].filter(isReady(world))).toEqual([C]);
    expect(story.found(story.get('q', { r: 1 })).values).toEqual(['X']);
  });

  it("replaying the third member's old signature does not let two empty members found a second cluster", () => {
    const world = new World({ seed: 5, storage: 3, start: false });
    const signed = ['foundingRequest', 'foundingResponse'] as const;
    const taps = signed.map((kind) => world.tap({ from: 'n3', kind }, 'watch'));
    startAllStopped(world);
    world.until(() => world.storage.every(isReady(world)), 5_000);
    for (const id of world.storage) world.crash(id);
    for (const id of ['n1', 'n2']) {
      world.wipe(id);
      world.restart(id);
    }
    for (let i = 0; i < 20; i++) {
      world.run(100);
      for (const tap of taps) tap.replay();
    }
    world.run(5_000);
    expect(['n1', 'n2'].filter(isReady(world))).toEqual([]);
    expect(world.store('n1').readMeta('topology')).toBeUndefined();
  });
});
