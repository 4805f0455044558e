// An owner that was away gets the writes that it missed. No scenario here lets the owners compare their trees.
// @rule 60

import { readinessReport } from '../../../../storage/src/health.ts';
import { expect, it } from 'vitest';
import type { World } from '../../world/world.ts';
import { AtomicStory, put } from '../atomic/atomic-story.ts';
import { keyNamed, Story } from '../story.ts';

const repair = { everyMs: 1e12, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100 };
const keys = (count: number, name = 'k') => Array.from({ length: count }, (_, i) => keyNamed(`${name}${i}`));
const MISSED = keys(20);

function storyWhere(leave: (world: World) => void) {
  const story = new Story({ seed: 1, storage: 3, repair });
  for (const key of keys(20, 'old')) story.written(story.put('p', 'v', { key, w: 3 }));
  story.settle(10_000);
  leave(story.world);
  for (const key of MISSED) story.written(story.put('p', 'v', { key }));
  return {
    story,
    world: story.world,
    lacking: () => MISSED.filter((key) => !story.row('n1', 'rows', key)).length,
  };
}

it.each<[string, (world: World) => void, (world: World) => void]>([
  ['a stop', (world) => world.stop('n1'), (world) => world.start('n1')],
  ['a crash', (world) => world.crash('n1'), (world) => world.start('n1')],
  [
    'a full disk',
    (world) => world.leaveRoomFor('n1', 'deletes'),
    (world) => world.leaveRoomFor('n1', 'values'),
  ],
  ['a partition', (world) => world.isolate('n1'), (world) => world.heal()],
])(
  'after %s, each other owner sends the missed rows and no others, and then falls silent',
  (_, leave, comeBack) => {
    const { world, lacking } = storyWhere(leave);
    world.run(120_000);
    const pushes = world.tap({ kind: 'rowsResponse' }, 'watch');
    comeBack(world);
    world.run(15_000);
    expect(lacking()).toBe(0);
    const rows = pushes.frames
      .flatMap(({ messages }) => messages)
      .flatMap((each) => (each.kind === 'rowsResponse' ? each.entries : []));
    expect(rows).toHaveLength(2 * MISSED.length);
    const requests = world.tap({ kind: 'pushRequest' }, 'watch');
    world.run(5_000);
    expect(requests.seen).toBe(0);
  },
);

it('a restart that gossip overlooks is noticed by its boot, and the coordinator knows of the backlog at once', () => {
  const { world, lacking } = storyWhere((each) => each.tap({ kind: 'merge', to: 'n1' }, 'drop'));
  const before = world.coordinator('p').node('n1').boot;
  const changes = world.logCount('member_changed');
  const held = world.tap({ kind: 'rowsResponse' }, 'hold');
  world.restart('n1');
  const view = world.coordinator('p').node('n1');
  world.until(() => view.boot !== before && view.status.lastReport?.ready === true, 5_000);
  world.run(20);
  expect(world.coordinator('p').node('n2').status.lastReport?.backlogs).toEqual([
    { name: 'n1', rows: MISSED.length },
  ]);
  held.release();
  world.run(5_000);
  expect(world.logCount('member_changed')).toBe(changes);
  expect(lacking()).toBe(0);
});

it('one owner is enough if the other has restarted', () => {
  const { world, lacking } = storyWhere((each) => each.stop('n1'));
  world.restart('n2');
  world.start('n1');
  world.run(5_000);
  expect(lacking()).toBe(0);
});

it('rows that were in flight at a second crash are sent again', () => {
  const { world, lacking } = storyWhere((each) => each.stop('n1'));
  world.run(30_000);
  const lost = world.tap({ kind: 'rowsResponse' }, 'drop');
  world.tap({ kind: 'pushGrant', where: () => lost.seen >= 2 && world.deathsOf('n1') < 2 }, 'drop');
  world.start('n1');
  world.until(() => lost.seen >= 2, 5_000);
  world.crash('n1');
  lost.stop();
  world.start('n1');
  world.run(5_000);
  expect(lacking()).toBe(0);
});

it('a full disk holds up the stop guards for only a minute, and catches up once it has room', () => {
  const { world, lacking } = storyWhere((each) => each.stop('n1'));
  const behind = () =>
    readinessReport(world.node('n2'), true)
      .members?.filter((each) => each.isCatchingUp)
      .map(({ name }) => name);
  world.start('n1');
  world.fill('n1', true);
  world.run(10_000);
  expect(behind()).toEqual(['n1']);
  world.run(60_000);
  expect(behind()).toEqual([]);
  expect(lacking()).toBe(MISSED.length);
  const { backlogs, stalledBacklogs } = world.coordinator('p').statusOf('n2').lastReport ?? {};
  expect([backlogs, stalledBacklogs]).toEqual([undefined, [{ name: 'n1', rows: MISSED.length }]]);
  world.fill('n1', false);
  world.run(5_000);
  expect(lacking()).toBe(0);
});

it('rows that arrive at a disk without room are sent again', () => {
  const { story, world, lacking } = storyWhere((each) => each.stop('n1'));
  // With one sender and a long backlog, a row that is sent again could pass for a second copy.
  for (const key of keys(100, 'more')) story.written(story.put('p', 'v', { key }));
  world.restart('n2');
  world.run(10_000);
  const held = world.tap({ kind: 'pushGrant' }, 'hold');
  world.start('n1');
  world.run(3_000);
  world.leaveRoomFor('n1', 'deletes');
  held.release();
  world.run(5_000);
  expect(lacking()).toBe(MISSED.length);
  world.leaveRoomFor('n1', 'values');
  world.run(5_000);
  expect(lacking()).toBe(0);
});

it.each([5, 30])(
  'among %i nodes, owners send an atomic key, and leave an ordinary one to its hint',
  (storage) => {
    const atomic = new AtomicStory({ storage, coordinators: 1, repair });
    const { story, world, C } = atomic;
    const key = keys(500).find((each) => story.ownersOf(each).includes(C)) ?? story.key;
    world.run(2_000);
    world.isolate(C);
    atomic.written('p', put(7));
    story.written(story.put('p', 'v', { key }));
    world.run(10_000);
    const pushes = world.tap({ kind: 'rowsResponse' }, 'watch');
    world.heal();
    world.run(20_000);
    expect(atomic.holds(C)).toBe(7);
    expect(story.holds(C, key)).toEqual(['v']);
    const rows = pushes.frames
      .flatMap(({ messages }) => messages)
      .flatMap((each) => (each.kind === 'rowsResponse' ? each.entries : []));
    expect(rows.map((row) => [...row.key])).toEqual([[...atomic.key], [...atomic.key]]);
  },
);

it.each([3, 4])(
  'among %i nodes, the owners agree after the lead of a value has missed its overwrite',
  (storage) => {
    const story = new Story({ seed: 1, storage, repair });
    const { lead } = story.preferences(story.key);
    const context = story.written(story.put('p', 'old', { w: 3 }));
    story.world.stop(lead);
    story.written(story.put('p', 'new', { context }));
    story.settle(5_000);
    story.world.start(lead);
    story.settle(10_000);
    expect(story.stateAt(lead)?.supersededIds).toHaveLength(1);
    expect(story.ownersAgree()).toBe(true);
  },
);

it.each([
  ['the receiver changes its', ['n1']],
  ['the senders change their', ['n2', 'n3']],
])('rows that are lost when %s NATS server are sent again', (_, nodes) => {
  const { world, lacking } = storyWhere((each) => each.stop('n1'));
  const lost = world.tap({ kind: 'rowsResponse' }, 'drop');
  const requests = world.tap(
    { kind: 'pushRequest', where: (each) => 'pushed' in each && each.pushed > 0 },
    'drop',
  );
  world.start('n1');
  world.run(5_000);
  for (const node of nodes) world.bus.failOver(node, 1);
  world.run(10);
  lost.stop();
  requests.stop();
  world.run(5_000);
  expect(lacking()).toBe(0);
});

it('a node gets the writes that it missed in a change of NATS server, which gossip overlooks', () => {
  const { world, lacking } = storyWhere((each) => each.bus.failOver('n1', 200));
  const changes = world.logCount('member_changed');
  expect(lacking()).toBe(MISSED.length);
  world.run(5_000);
  expect(world.logCount('member_changed')).toBe(changes);
  expect(lacking()).toBe(0);
});

it('a node gets the writes that a coordinator has stopped sending to it, although gossip calls it alive', () => {
  const story = new Story({ seed: 1, storage: 3, repair });
  const { world } = story;
  const changes = world.logCount('member_changed');
  world.partition('p', 'n1');
  story.written(story.put('p', 'v', { key: keyNamed('first') }));
  expect(world.until(() => world.coordinator('p').node('n1').wasSkipped, 2_000)).toBeDefined();
  for (const key of MISSED) story.written(story.put('p', 'v', { key }));
  world.heal();
  const lacking = () => MISSED.filter((key) => !story.row('n1', 'rows', key)).length;
  world.run(10);
  expect(lacking()).toBe(MISSED.length);
  world.run(5_000);
  expect(world.logCount('member_changed')).toBe(changes);
  expect(lacking()).toBe(0);
  const requests = world.tap({ kind: 'pushRequest' }, 'watch');
  world.run(10_000);
  expect(requests.seen).toBeLessThan(10);
});

it('a node that is full only between two ticks gets the writes that it has refused', () => {
  const { world, lacking } = storyWhere((each) => each.leaveRoomFor('n1', 'deletes'));
  world.run(10);
  world.leaveRoomFor('n1', 'values');
  expect(lacking()).toBe(MISSED.length);
  world.run(5_000);
  expect(lacking()).toBe(0);
});

it('a node gets the write that it was to lead in a pause, although the request has expired', () => {
  const story = new Story({ seed: 1, storage: 3, repair });
  const { world, A } = story;
  for (const key of keys(200, 'warm-up')) story.written(story.put('p', 'v', { key }));
  const held = world.tap({ kind: 'lead', to: A }, 'hold');
  story.written(story.put('p', 'v', { timeoutMs: 500 }));
  world.run(1_000);
  held.release();
  world.run(5_000);
  expect(story.holds(A)).toEqual(['v']);
});

it('a pause of a coordinator makes no node send rows', () => {
  const { world } = storyWhere(() => undefined);
  const pushes = world.tap({ kind: 'rowsResponse' }, 'watch');
  world.freeze('p');
  world.run(2_600);
  world.thaw('p');
  world.run(5_000);
  expect(pushes.seen).toBe(0);
});

it('a holder that has restarted still reports its hints as a backlog', () => {
  const story = new Story({ seed: 1, storage: 4, repair });
  const { world, A, D } = story;
  world.stop(A);
  story.written(story.put('p', 'v', { w: 3 }));
  world.stop(D);
  world.tap({ kind: 'hintPull' }, 'drop');
  world.start(A);
  world.run(5_000);
  world.start(D);
  world.run(20);
  world.until(() => world.node(D).readiness.ready, 5_000);
  expect(world.node(D).isCatchingUp(A)).toBe(true);
});
