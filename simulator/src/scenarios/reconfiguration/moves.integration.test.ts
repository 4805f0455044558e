// Joins, leaves, replacements and weight changes (rule 10). A move first fills the new owners while the old
// ones serve reads (`filling`), then reads from the new owners while both receive writes (`switching`), and
// only then drops the old copies.
//
// Most scenarios run strict reads and writes throughout, and end by checking that exactly the owners hold
// each key's last value. Dropping `moved` messages holds a move in its current phase.

import { must } from '@circlet/shared/assert.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Context } from '@circlet/shared/causality/context.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const strict = { sloppy: false };
const keys = Array.from({ length: 60 }, (_, i) => keyNamed(`k${i}`));
const MOVE_MS_MAX = 120_000;

/** Starts nodes with empty disks that are not members yet. */
function startSpareNodes(story: Story, ...names: readonly string[]): void {
  for (const name of names) {
    story.world.addStorage(name, name);
    story.world.start(name);
  }
  story.world.run(3_000);
}

/** Runs until the move is complete, and calls `meanwhile` every 100 ms. */
function untilMoved(story: Story, meanwhile: (i: number) => void = () => undefined): void {
  const { world } = story;
  const endMs = world.nowMs + MOVE_MS_MAX;
  for (let i = 0; world.newest?.move !== undefined; i++) {
    meanwhile(i);
    world.run(100);
    if (world.nowMs > endMs) throw new Error('the move never ended');
  }
  world.run(5_000);
}

/** Returns the key's owners in coordinator p's current topology. */
function ownersNow({ world }: Story, key: Uint8Array): readonly string[] {
  const ring = must(world.coordinator('p').ring, 'p knows the cluster');
  return ring.owners(vnodeOf(positionOf(key), ring.vnodes));
}

const names = (story: Story) => story.world.newest?.members.map(({ name, state }) => `${name} ${state}`);

/**
 * A client that reads and overwrites the keys in turn with strict quorums, and checks every value that it
 * reads.
 */
class Load {
  private readonly story: Story;
  private readonly values = new Map<FullKey, string>();
  private n = 0;

  constructor(story: Story) {
    this.story = story;
    for (const key of keys) this.put(key, 'before', undefined);
  }

  step(): void {
    const { story } = this;
    const key = keys[this.n++ % keys.length] ?? keyNamed('k0');
    const { context, values } = story.found(story.get('q', { key, ...strict }));
    this.expectLastWritten(key, values);
    this.put(key, `during ${this.n}`, context);
  }

  /** Checks that every key has its last value, and that exactly its owners have a row. */
  check(): void {
    const { story } = this;
    const { world } = story;
    for (const key of keys) {
      this.expectLastWritten(key, story.found(story.get('q', { key, r: 3, ...strict })).values);
    }
    story.settle(5_000);
    const members = world.newest?.members.map(({ name }) => name) ?? [];
    for (const key of keys) {
      const withRow = members.filter((node) => story.row(node, 'rows', key) !== undefined);
      const owners = ownersNow(story, key).toSorted();
      if (withRow.join() !== owners.join())
        throw new Error(`the key is on ${withRow.join()}, but its owners are ${owners.join()}`);
    }
  }

  private expectLastWritten(key: FullKey, values: readonly string[]): void {
    const wanted = this.values.get(key);
    if (values.join() !== wanted) throw new Error(`read ${values.join()}, but the last write was ${wanted}`);
  }

  private put(key: FullKey, value: string, context: Context | undefined): void {
    const { story } = this;
    story.written(story.put('p', value, { key, ...(context && { context }), ...strict }));
    this.values.set(key, value);
  }
}

// @rule 10
describe('membership changes (rule 10)', () => {
  it('two nodes join three under load, and every key ends up on exactly its owners', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world } = story;
    const load = new Load(story);
    startSpareNodes(story, 'n4', 'n5');
    expect(world.operator.change('n1', { verb: 'join', names: ['n4', 'n5'] })).toBeUndefined();
    untilMoved(story, () => load.step());
    expect(names(story)).toEqual(['n1', 'n2', 'n3', 'n4', 'n5'].map((name) => `${name} active`));
    load.check();
  });

  it('two of five nodes leave under load, and hand over their data first', () => {
    const story = new Story({ seed: 2, storage: 5 });
    const { world } = story;
    const load = new Load(story);
    world.run(5_000);
    expect(world.operator.change('n2', { verb: 'leave', names: ['n1', 'n5'] })).toBeUndefined();
    untilMoved(story, () => load.step());
    expect(names(story)).toEqual(['n2', 'n3', 'n4'].map((name) => `${name} active`));
    expect(world.until(() => world.logCount('drained') === 2, 10_000)).toBeDefined();
    load.check();
  });

  it('a node that crashes right after it has left keeps its rows, and exits when it is drained', () => {
    const story = new Story({ seed: 2, storage: 4 });
    const { world } = story;
    for (const key of keys) story.written(story.put('p', 'V', { key }));
    world.run(5_000);
    expect(world.operator.change('n1', { verb: 'leave', names: ['n4'] })).toBeUndefined();
    expect(world.until(() => world.node('n4').topology?.members.length === 3, MOVE_MS_MAX)).toBeDefined();
    world.run(50);
    world.crash('n4');
    world.start('n4');
    world.run(60_000);
    expect(world.isRunning('n4')).toBe(true);
    expect(world.store('n4').count('rows')).toBeGreaterThan(0);
    world.drain('n4');
    expect(world.until(() => !world.isRunning('n4'), 10_000)).toBeDefined();
  });

  it('two nodes that are drained at once both leave and exit, although one crashes midway', () => {
    const story = new Story({ seed: 21, storage: 5 });
    const { world } = story;
    const load = new Load(story);
    for (const name of ['n1', 'n5']) world.drain(name);
    const isLeaving = () => world.newest?.members.find(({ state }) => state === 'leaving')?.name;
    expect(world.until(() => isLeaving() !== undefined, 10_000)).toBeDefined();
    const first = isLeaving() ?? '';
    world.crash(first);
    world.run(5_000);
    expect(world.newest?.members).toHaveLength(5);
    // The restarted node has forgotten the drain, but still exits when the change completes.
    world.start(first);
    const areGone = () => !world.isRunning('n1') && !world.isRunning('n5');
    for (let i = 0; !areGone(); i++) {
      load.step();
      world.run(100);
      if (i > MOVE_MS_MAX / 100) throw new Error(`${world.node(first).draining}`);
    }
    world.run(5_000);
    expect(names(story)).toEqual(['n2', 'n3', 'n4'].map((name) => `${name} active`));
    expect(world.logCount('drained')).toBe(2);
    load.check();
  });

  it('a node that is drained in a cluster of N members reports why it cannot leave, and serves until another node joins', () => {
    const story = new Story({ seed: 22, storage: 3 });
    const { world } = story;
    const load = new Load(story);
    world.drain('n2');
    world.run(10_000);
    load.step();
    expect(world.node('n2').draining).toMatch(/^cannot leave yet: .*3/);
    expect(world.node('n2').drainRefusal).toMatchObject({ isFinal: true });
    startSpareNodes(story, 'n4');
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    expect(world.until(() => world.node('n2').drainRefusal?.isFinal !== true, 5_000)).toBeDefined();
    expect(world.until(() => !world.isRunning('n2'), MOVE_MS_MAX)).toBeDefined();
    world.run(5_000);
    expect(names(story)).toEqual(['n1', 'n3', 'n4'].map((name) => `${name} active`));
    load.check();
  });

  it('a drained node exits only when the remaining members know that it has left, since they could not decide that without it', () => {
    const story = new Story({ seed: 24, storage: 2, replicas: 1 });
    const { world } = story;
    world.drain('n1');
    expect(world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX)).toBeDefined();
    world.run(100);
    const lostTopology = world.tap(
      { from: 'n1', to: 'n2', kind: ['epochChosen', 'topologyResponse'] },
      'drop',
    );
    expect(world.until(() => world.newest?.members.length === 1, MOVE_MS_MAX)).toBeDefined();
    world.run(5_000);
    expect(world.isRunning('n1')).toBe(true);
    expect(world.node('n1').draining).toBe('has left, and waits until a majority has the new topology');
    lostTopology.stop();
    expect(world.until(() => !world.isRunning('n1'), 30_000)).toBeDefined();
    expect(world.node('n2').readiness.ready).toBe(true);
    story.written(story.put('p', 'v', { key: keyNamed('alone'), w: 1, ...strict }));
  });

  it('a draining node reports which members it is waiting for', () => {
    const story = new Story({ seed: 25, storage: 4 });
    const { world } = story;
    const { newest } = world;
    for (const name of ['n3', 'n4']) world.crash(name);
    world.run(30_000);
    world.drain('n1');
    world.run(3_000);
    expect(world.node('n1').draining).toBe('2 of 4 members are down, and a majority must agree: start them');
    expect(world.newest).toEqual(newest);
    world.start('n3');
    world.run(30_000);
    expect(world.node('n1').draining).toBe('waits for n4: start or remove the members that are down');
    world.start('n4');
    expect(world.until(() => !world.isRunning('n1'), MOVE_MS_MAX)).toBeDefined();
  });

  it('a replaced node with undelivered hints does not exit when it is drained', () => {
    const story = new Story({ seed: 26, storage: 4, spares: 0 });
    const { world } = story;
    const key = keyNamed('k');
    const [owner = ''] = ownersNow(story, key);
    const holder = world.storage.find((name) => !ownersNow(story, key).includes(name)) ?? '';
    world.crash(owner);
    world.run(5_000);
    story.written(story.put('p', 'v', { key, w: 3 }));
    expect(story.row(holder, 'hints', key)).toBeDefined();
    world.crash(holder);
    startSpareNodes(story, 'n5');
    world.start(owner);
    world.run(30_000);
    const refusal = world.operator.change(owner, { verb: 'replace', names: [holder, 'n5'] });
    expect(refusal).toBeUndefined();
    world.run(30_000);
    world.start(holder);
    world.run(3_000);
    world.drain(holder);
    world.run(30_000);
    expect(world.isRunning(holder)).toBe(true);
    expect(world.node(holder).draining).toMatch(/its hints \(1\) were not delivered/);
  });

  it('a node that is stopped without a drain remains a member', () => {
    const story = new Story({ seed: 23, storage: 4 });
    const { world } = story;
    const { newest } = world;
    world.stop('n2');
    world.run(30_000);
    expect(world.newest).toEqual(newest);
    // A drain in progress does not keep the node from stopping either.
    world.start('n2');
    world.run(3_000);
    world.drain('n2');
    world.stop('n2');
    expect(world.isRunning('n2')).toBe(false);
  });

  it('a new node replaces a live member under load', () => {
    const story = new Story({ seed: 3, storage: 4 });
    const { world } = story;
    const load = new Load(story);
    startSpareNodes(story, 'n9');
    expect(world.operator.change('n1', { verb: 'replace', names: ['n2', 'n9'] })).toBeUndefined();
    untilMoved(story, () => load.step());
    expect(names(story)).toEqual(['n1', 'n3', 'n4', 'n9'].map((name) => `${name} active`));
    load.check();
  });

  it('a new node replaces a dead member, and the old disk is ignored when it returns', () => {
    const story = new Story({ seed: 4, storage: 4 });
    const { world } = story;
    const load = new Load(story);
    startSpareNodes(story, 'n9');
    world.crash('n2');
    world.run(60_000);
    expect(world.operator.change('n1', { verb: 'replace', names: ['n2', 'n9'] })).toBeUndefined();
    world.until(() => names(story)?.includes('n9 active') === true, MOVE_MS_MAX);
    world.run(5_000);
    expect(names(story)).toEqual(['n1', 'n3', 'n4', 'n9'].map((name) => `${name} active`));
    load.check();
    world.start('n2');
    world.run(20_000);
    expect(names(story)).toHaveLength(4);
    load.step();
  });

  // Otherwise the dead member would block the move forever: no other change can start, and a move cannot be
  // cancelled once reads have switched.
  it.each(['filling', 'switching'] as const)(
    'a member that dies for good in phase %s can be replaced, and the move then completes',
    (phase) => {
      const story = new Story({ seed: 17, storage: 4 });
      const { world } = story;
      const load = new Load(story);
      startSpareNodes(story, 'n5', 'n9');
      const moveReports = world.tap({ kind: 'moved' }, 'drop');
      expect(world.operator.change('n1', { verb: 'join', names: ['n5'] })).toBeUndefined();
      if (phase === 'switching') moveReports.stop();
      world.until(() => world.newest?.move?.phase === phase, MOVE_MS_MAX);
      world.crash('n3');
      moveReports.stop();
      for (let i = 0; i < 60; i++) {
        world.run(1_000);
        load.step();
      }
      expect(world.newest?.move?.phase).toBe(phase);
      expect(world.operator.change('n1', { verb: 'replace', names: ['n3', 'n9'] })).toBeUndefined();
      untilMoved(story, () => load.step());
      expect(names(story)).toEqual(['n1', 'n2', 'n4', 'n5', 'n9'].map((name) => `${name} active`));
      load.check();
    },
  );

  it('a member whose weight is raised takes over more vnodes', () => {
    const story = new Story({ seed: 5, storage: 4 });
    const { world } = story;
    const load = new Load(story);
    expect(world.operator.change('n1', { verb: 'weight', names: ['n3'], weight: 2 })).toBeUndefined();
    untilMoved(story, () => load.step());
    load.check();
    const { members = [], owners = [] } = world.newest ?? {};
    const at = members.findIndex(({ name }) => name === 'n3');
    expect(owners.filter((slots) => slots.includes(at))).toHaveLength(16);
  });

  it('a second change is refused while one is under way, and a cancel restores the previous topology', () => {
    const story = new Story({ seed: 6, storage: 4 });
    const { world } = story;
    const load = new Load(story);
    const before = world.newest;
    startSpareNodes(story, 'n5');
    const slow = world.tap({ to: 'n5', kind: 'refillResponse' }, 'drop');
    expect(world.operator.change('n1', { verb: 'join', names: ['n5'] })).toBeUndefined();
    expect(world.operator.change('n1', { verb: 'leave', names: ['n2'] })).toMatch(
      /another change is under way/,
    );
    for (let i = 0; i < 20; i++) load.step();
    expect(world.operator.change('n3', { verb: 'cancel', names: [] })).toBeUndefined();
    slow.stop();
    world.run(10_000);
    expect({ ...world.newest, epoch: 1 }).toEqual({ ...before, epoch: 1 });
    load.check();
  });

  it('a join completes although its old and new owners crash in turn', () => {
    const story = new Story({
      seed: 7,
      storage: 4,
      repair: { everyMs: 5_000, bytesPerSecond: 20_000, scrubRowsPerSecond: 100 },
    });
    const { world } = story;
    const load = new Load(story);
    startSpareNodes(story, 'n5', 'n6');
    expect(world.operator.change('n1', { verb: 'join', names: ['n5', 'n6'] })).toBeUndefined();
    const epochs = new Set<number>();
    let next = 0;
    untilMoved(story, () => {
      const pod = ['n1', 'n5', 'n2', 'n6', 'n3', 'n4'][next++ % 6] ?? 'n1';
      epochs.add(world.newest?.epoch ?? 0);
      world.crash(pod);
      world.run(300);
      world.start(pod);
      world.run(3_000);
      load.step();
    });
    expect(epochs.size).toBeGreaterThan(1);
    load.check();
  });

  it('a move waits for a member that is down, and writes continue meanwhile', () => {
    const story = new Story({ seed: 8, storage: 5 });
    const { world } = story;
    const load = new Load(story);
    startSpareNodes(story, 'n6');
    world.crash('n2');
    world.run(30_000);
    expect(world.operator.change('n1', { verb: 'join', names: ['n6'] })).toBeUndefined();
    for (let i = 0; i < 60; i++) {
      world.run(500);
      load.step();
    }
    expect(world.newest?.move?.phase).toBe('filling');
    world.start('n2');
    untilMoved(story, () => load.step());
    load.check();
  });

  // @rule 6
  it('a leaving node delivers its hints before it leaves', () => {
    const story = new Story({ seed: 9, storage: 5 });
    const { world, A, D } = story;
    world.crash(A);
    world.run(20_000);
    story.written(story.put('p', 'V', { w: 3 }));
    expect(story.row(D, 'hints')).toBeDefined();
    expect(world.operator.change(A === 'n1' ? 'n2' : 'n1', { verb: 'leave', names: [D] })).toBeUndefined();
    world.run(30_000);
    expect(world.newest?.move).toBeDefined();
    world.start(A);
    untilMoved(story);
    expect(world.newest?.members).toHaveLength(4);
    expect(story.holds(A)).toEqual(['V']);
  });

  // A corrupt hint can never be delivered.
  it('a leaving node does not wait forever for a corrupt hint', () => {
    const story = new Story({ seed: 15, storage: 5 });
    const { world, A, D } = story;
    world.crash(A);
    world.run(20_000);
    story.written(story.put('p', 'V', { w: 3 }));
    story.corrupt(D, 'hints');
    world.start(A);
    world.run(5_000);
    expect(world.operator.change(A, { verb: 'leave', names: [D] })).toBeUndefined();
    untilMoved(story);
    expect(world.newest?.members.length).toBe(4);
    expect(world.logCount('hint_lost')).toBe(1);
  });

  // The node has already reported that it holds no hints, so a hint that it accepted now would leave with it.
  it('a leaving node accepts no new hints in the last phase of the move', () => {
    const story = new Story({ seed: 12, storage: 4 });
    const { world, A, B, C, D } = story;
    const via = A === 'n1' ? 'n2' : 'n1';
    expect(world.operator.change(via, { verb: 'leave', names: [D] })).toBeUndefined();
    world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX);
    // Hold the move in its last phase.
    const silent = world.tap({ kind: 'moved' }, 'drop');
    world.run(1_000);
    world.isolate(C);
    const quorum = { w: 3, timeoutMs: 1_000 };
    expect(story.failed(story.put('p', 'X', quorum))).toMatchObject({ need: 3, got: 2 });
    expect(story.row(D, 'hints')).toBeUndefined();
    expect(story.holds(A).length + story.holds(B).length).toBe(2);
    // With only the leaving node reachable, the error must be quorum_unavailable, not overloaded.
    for (const owner of [A, B]) world.isolate(owner);
    world.run(3_000);
    expect(story.failed(story.put('p', 'Y', { ...quorum, w: 1 }))).toMatchObject({
      code: 'quorum_unavailable',
      outcome: 'none',
    });
    silent.stop();
    world.heal();
    untilMoved(story);
    expect(world.newest?.members.length).toBe(3);
    expect(story.hints()).toBe(0);
  });

  it('a leaving node accepts no new hint for a key whose earlier hint was corrupt', () => {
    const story = new Story({ seed: 12, storage: 4 });
    const { world, A, C, D } = story;
    const quorum = { w: 3, timeoutMs: 1_000 };
    world.isolate(C);
    world.run(3_000);
    story.written(story.put('p', 'V', quorum));
    story.corrupt(D, 'hints');
    world.heal();
    world.run(5_000);
    expect(world.operator.change(A, { verb: 'leave', names: [D] })).toBeUndefined();
    world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX);
    world.tap({ kind: 'moved' }, 'drop');
    world.isolate(C);
    world.run(3_000);
    expect(story.failed(story.put('p', 'X', quorum))).toMatchObject({ need: 3 });
    expect(story.row(D, 'hints')).toBeUndefined();
  });

  it('a joining node serves no reads before it is filled', () => {
    const story = new Story({ seed: 16, storage: 3 });
    const { world } = story;
    for (const key of keys) story.written(story.put('p', 'before', { key, w: 3 }));
    startSpareNodes(story, 'n4');
    world.tap({ to: 'n4', kind: 'refillResponse' }, 'drop');
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    world.run(3_000);
    world.tap({ to: ['n1', 'n2', 'n3'], kind: 'read' }, { delayMs: 200 });
    for (const key of keys)
      expect(story.found(story.get('q', { key, r: 1, ...strict })).values).toEqual(['before']);
  });

  it('a joining node accepts no hints, which would be lost if the join were cancelled', () => {
    const story = new Story({ seed: 16, storage: 3 });
    const { world, A, B } = story;
    startSpareNodes(story, 'n4');
    const slow = world.tap({ to: 'n4', kind: 'refillResponse' }, 'drop');
    expect(world.operator.change(B, { verb: 'join', names: ['n4'] })).toBeUndefined();
    world.run(3_000);
    world.crash(A);
    for (const key of keys) story.response(story.put('p', 'V', { key, w: 1, timeoutMs: 1_000 }));
    expect(world.store('n4').count('hints')).toBe(0);
    expect(world.operator.change(B, { verb: 'cancel', names: [] })).toBeUndefined();
    slow.stop();
    world.start(A);
    world.run(5_000);
    expect(story.hints()).toBe(0);
  });

  it('a join completes although a member loses its disk during the move', () => {
    const story = new Story({ seed: 10, storage: 4 });
    const { world } = story;
    const load = new Load(story);
    startSpareNodes(story, 'n5');
    const slow = world.tap({ to: 'n5', kind: 'refillResponse' }, 'drop');
    expect(world.operator.change('n1', { verb: 'join', names: ['n5'] })).toBeUndefined();
    world.crash('n3');
    world.wipe('n3');
    world.start('n3');
    world.run(20_000);
    slow.stop();
    untilMoved(story, () => load.step());
    expect(names(story)).toEqual(['n1', 'n2', 'n3', 'n4', 'n5'].map((name) => `${name} active`));
    load.check();
  });

  it.each(['filling', 'switching'] as const)(
    'a leaving member that loses its disk in phase %s still leaves',
    (phase) => {
      const story = new Story({ seed: 13, storage: 4 });
      const { world } = story;
      const load = new Load(story);
      const slow = world.tap({ kind: phase === 'filling' ? 'refillResponse' : 'moved' }, 'drop');
      if (phase === 'switching') slow.stop();
      expect(world.operator.change('n1', { verb: 'leave', names: ['n3'] })).toBeUndefined();
      world.until(() => world.newest?.move?.phase === phase, MOVE_MS_MAX);
      const moveReports = world.tap({ kind: 'moved' }, 'drop');
      world.crash('n3');
      world.wipe('n3');
      world.start('n3');
      world.run(20_000);
      slow.stop();
      moveReports.stop();
      untilMoved(story, () => load.step());
      expect(names(story)).toEqual(['n1', 'n2', 'n4'].map((name) => `${name} active`));
      load.check();
    },
  );

  // The repair has a request open to B when B leaves.
  it('the repair of a corrupt row does not wait for a response from an owner that has left', () => {
    const repair = { everyMs: 5_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100 };
    const story = new Story({ seed: 14, storage: 5, repair });
    const { world, A, B } = story;
    story.written(story.put('p', 'V', { w: 3 }));
    story.settle();
    const lostResponses = world.tap({ from: B, to: A, kind: 'rowsResponse' }, 'drop');
    story.corrupt(A);
    story.response(story.get('p', { r: 3, timeoutMs: 1_000 }));
    world.until(() => lostResponses.seen > 0, 10_000);
    expect(lostResponses.seen).toBeGreaterThan(0);
    expect(world.operator.change(A, { verb: 'leave', names: [B] })).toBeUndefined();
    untilMoved(story);
    lostResponses.stop();
    expect(ownersNow(story, story.key)).toContain(A);
    world.until(() => !story.isSuspect(A), 300_000);
    expect(story.isSuspect(A)).toBe(false);
  });

  // Such requests would go on forever, and their responses would delay other repairs.
  it('a node stops repairing corrupt rows of vnodes that it no longer owns', () => {
    const repair = { everyMs: 5_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100 };
    const story = new Story({ seed: 15, storage: 3, repair });
    const { world, A } = story;
    for (const key of keys) story.written(story.put('p', 'V', { key, w: 3 }));
    story.settle();
    for (const key of keys) story.corrupt(A, 'rows', key);
    const requests = world.tap({ from: A, kind: 'rowsRequest' }, 'watch');
    world.until(() => requests.seen >= keys.length, 60_000);
    startSpareNodes(story, 'n4', 'n5');
    expect(world.operator.change(A, { verb: 'join', names: ['n4', 'n5'] })).toBeUndefined();
    untilMoved(story);
    const kept = keys.filter((key) => ownersNow(story, key).includes(A));
    expect(kept.length).toBeLessThan(keys.length);
    expect(world.until(() => !kept.some((key) => story.isSuspect(A, key)), 400_000)).toBeDefined();
    const before = requests.seen;
    world.run(30_000);
    expect(requests.seen).toBe(before);
  });

  it('a joining node that was down while it was filled has the writes it missed before it serves reads', () => {
    const story = new Story({ seed: 16, storage: 3 });
    const { world } = story;
    for (const key of keys) story.written(story.put('p', 'before', { key, w: 3 }));
    startSpareNodes(story, 'n4');
    const responses = world.tap({ to: 'n4', kind: 'refillResponse' }, 'watch');
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    // n4 has fetched most of its rows by now.
    world.until(() => world.store('n4').count('rows') > 35, 60_000);
    expect(responses.seen).toBeGreaterThan(0);
    world.crash('n4');
    world.run(5_000);
    for (const key of keys) story.written(story.put('q', 'meanwhile', { key, w: 2 }));
    world.start('n4');
    expect(world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX)).toBeDefined();
    const filled = keys.filter((key) => story.holds('n4', key).includes('meanwhile'));
    world.run(1_000);
    expect(filled).toEqual(keys.filter((key) => ownersNow(story, key).includes('n4')));
    expect(filled.length).toBeGreaterThan(20);
  });

  it.each([
    { verb: 'join', names: ['n6', 'n7'] },
    { verb: 'leave', names: ['n2'] },
    { verb: 'replace', names: ['n3', 'n6'] },
    { verb: 'weight', names: ['n4'], weight: 3 },
  ] as const)('a $verb transfers under 1.05 times the data that the new owners need', (change) => {
    const story = new Story({ seed: 11, storage: 5 });
    const { world } = story;
    for (const key of keys) story.written(story.put('p', 'v'.repeat(2_000), { key, w: 3 }));
    story.settle();
    startSpareNodes(story, 'n6', 'n7');
    const before = keys.map((key) => ownersNow(story, key));
    const responses = world.tap({ kind: 'refillResponse' }, 'watch');
    expect(world.operator.change('n1', change)).toBeUndefined();
    untilMoved(story);
    const sent = responses.frames.flatMap(({ messages }) =>
      messages.flatMap((message) => (message.kind === 'refillResponse' ? message.entries : [])),
    );
    const wanted = keys.flatMap((key, i) =>
      ownersNow(story, key)
        .filter((node) => before[i]?.includes(node) !== true)
        .flatMap((node) => story.row(node, 'rows', key) ?? []),
    );
    const bytesOf = (states: readonly { readonly state: Uint8Array }[]) =>
      states.reduce((sum, { state }) => sum + state.length, 0);
    expect(wanted.length).toBeGreaterThan(10);
    expect(bytesOf(sent)).toBeGreaterThanOrEqual(bytesOf(wanted));
    expect(bytesOf(sent)).toBeLessThan(1.05 * bytesOf(wanted));
  });
});
