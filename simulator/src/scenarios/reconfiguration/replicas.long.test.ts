import { describe, expect, it } from 'vitest';
import { intact, PHASES, ResizeStory } from './resize-story.ts';

const CHANGES = [
  [1, 3],
  [3, 5],
  [5, 3],
  [3, 1],
] as const;

const NODES = ['n1', 'n2', 'n3', 'n4', 'n5'];
const VICTIMS = {
  'the member that leads the wave': ['n1'],
  'another member': ['n4'],
  'the coordinators': ['p', 'q'],
  'all processes': [...NODES, 'p', 'q'],
};

// @rule 38
describe.each(CHANGES)('crashes while N goes from %i to %i', (from, to) => {
  const cases = Object.entries(VICTIMS).flatMap(([who, pods]) =>
    PHASES.map((phase) => ({ who, pods, phase })),
  );

  it.each(cases)(
    'the change ends with all data after a crash of $who in the $phase phase',
    ({ pods, phase }) => {
      const cluster = new ResizeStory({ storage: NODES.length, replicas: from });
      const { world } = cluster;
      cluster.writeAll('before');
      const reports = cluster.holdIn(phase, to);
      cluster.writeAll('during');
      for (const pod of pods) world.crash(pod);
      reports.stop();
      world.run(10_000);
      world.startAll();
      cluster.finish();
      expect(cluster.topology.replicas).toEqual(to);
      expect(cluster.misplaced()).toEqual([]);
      expect(cluster.readAll()).toEqual(intact('during'));
    },
  );

  const steps = [1, 2, 3].flatMap((epoch) =>
    (['beforeCommit', 'afterCommit'] as const).map((point) => ({ epoch, point })),
  );

  it.each(steps)(
    'the change ends with all data if a member dies $point of its epoch $epoch',
    ({ epoch, point }) => {
      const cluster = new ResizeStory({ storage: NODES.length, replicas: from });
      const { world } = cluster;
      cluster.writeAll('before');
      const previous = cluster.topology.epoch + epoch - 1;
      const isDue = () => cluster.topology.epoch > previous;
      world.crashOn('n4', { kind: 'epochChosen', where: isDue }, point);
      cluster.begin(to);
      expect(world.until(() => !world.isRunning('n4'), 60_000)).toBeDefined();
      world.startAll();
      cluster.finish();
      expect(cluster.topology.replicas).toEqual(to);
      expect(cluster.misplaced()).toEqual([]);
      expect(cluster.readAll()).toEqual(intact('before'));
    },
  );
});
