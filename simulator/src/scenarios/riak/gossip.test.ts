// Riak's cases about gossip: every node learns of a failure and of a return, and a node that was wrongly
// declared down refutes it.

import { describe, expect, it } from 'vitest';
import { World } from '../../world/world.ts';

/** Returns the status that `observer` reported for `about` in its last heartbeat acknowledgement. */
function statusSeenBy(world: World, observer: string, about: string): string | undefined {
  const report = world.coordinator('p').statusOf(observer).lastReport;
  return report?.members.find(({ name }) => name === about)?.status;
}

const running = (world: World) => world.storage.filter((id) => world.isRunning(id));
const allReport = (world: World, about: string, status: string) =>
  running(world)
    .filter((id) => id !== about)
    .every((id) => statusSeenBy(world, id, about) === status);

describe('membership gossip', () => {
  // cluster_meta_rmr: nodes fail one after another, and each broadcast still reaches all remaining nodes.
  it('gossip reports each of five successive failures to all remaining nodes, and then their return', () => {
    const world = new World({ seed: 1, storage: 9 });
    world.tap({ kind: 'swim', where: () => world.random.next() < 0.1 }, 'drop');
    world.run(3_000);
    const dead = world.storage.slice(4);
    for (const id of dead) {
      world.crash(id);
      // Without gossip each node would need 15 s: a round of probes and the longest suspicion.
      const tookMs = world.until(() => allReport(world, id, 'down'), 60_000) ?? Number.POSITIVE_INFINITY;
      expect(tookMs).toBeLessThan(12_000);
    }
    for (const id of dead) world.restart(id);
    const areAlive = () => world.storage.every((id) => allReport(world, id, 'alive'));
    expect(world.until(areAlive, 10_000)).toBeDefined();
  });

  // verify_down: every node learns that a node is down, and accepts it when it returns.
  it('a node that was declared down during a one-way partition refutes that when the partition heals', () => {
    const world = new World({ seed: 2, storage: 5 });
    world.run(3_000);
    // No node hears n3, but n3 hears them all.
    for (const id of world.storage) if (id !== 'n3') world.partitionOneWay('n3', id);
    expect(world.until(() => statusSeenBy(world, 'n1', 'n3') === 'down', 60_000)).toBeDefined();
    world.heal();
    expect(world.until(() => allReport(world, 'n3', 'alive'), 10_000)).toBeDefined();
    world.run(60_000);
    for (const id of world.storage) expect(allReport(world, id, 'alive')).toBe(true);
  });
});
