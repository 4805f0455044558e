// A coordinator never returns to an older topology of its cluster (rule 11). It would otherwise send requests
// to owners that have since been replaced.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

const epochAt = ({ world }: Story, coordinator: string) =>
  world.coordinator(coordinator).ring?.topology.epoch ?? 0;

// @rule 11
describe('epochs only increase (rule 11)', () => {
  // The cluster moves to a new epoch while E is partitioned. p learns that epoch, and then can reach only E.
  it('a coordinator keeps its epoch when it can reach only a node with an older topology', () => {
    const story = new Story({ seed: 1, storage: 5 });
    const { world, A, E } = story;
    world.isolate(E);
    world.crash(A);
    world.wipe(A);
    world.start(A);
    world.until(() => world.memberState(A) === 'active', 60_000);
    world.run(5_000);
    const epoch = epochAt(story, 'p');
    expect(epoch).toBeGreaterThan(1);
    world.heal();
    const others = world.storage.filter((name) => name !== E);
    world.partition(['p', E], [...others, 'q']);
    const responses = world.tap({ from: E, to: 'p', kind: 'topologyResponse' }, 'watch');
    // Drop p's topology, or E would catch up from it.
    const silent = world.tap({ from: 'p', to: E, kind: 'topologyResponse' }, 'drop');
    world.run(30_000);
    expect(responses.seen).toBeGreaterThan(0);
    expect(epochAt(story, 'p')).toBe(epoch);
    silent.stop();
    world.heal();
    world.run(10_000);
    expect(epochAt(story, 'p')).toBe(epochAt(story, 'q'));
    expect(world.usable('p')).toHaveLength(5);
    story.written(story.put('p', 'X', { w: 3, sloppy: false }));
  });
});
