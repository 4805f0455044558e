import { must } from '@circlet/shared/assert.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Context } from '@circlet/shared/causality/context.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const strict = { sloppy: false };
const keys = Array.from({ length: 60 }, (_, i) => keyNamed(`k${i}`));
const MOVE_MS_MAX = 120_000;

/** Pods with empty disks that are in no topology. */
function newPods(story: Story, ...names: readonly string[]): void {
  for (const name of names) {
    story.world.addStorage(name, name);
    story.world.start(name);
  }
  story.world.run(3_000);
}

/** Runs until no vnode moves, and asks something every now and then meanwhile. */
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

/** The names of those who own the key now. */
function ownersNow({ world }: Story, key: Uint8Array): readonly string[] {
  const ring = must(world.coordinator('p').ring, 'p knows the cluster');
  return ring.owners(vnodeOf(positionOf(key), ring.vnodes));
}

const names = (story: Story) => story.world.newest?.members.map(({ name, state }) => `${name} ${state}`);

/** Reads and writes each key in turn, through two coordinators, and remembers what is to be there. */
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
    this.demand(key, values);
    this.put(key, `during ${this.n}`, context);
  }

  /** Every owner of every key has the last value, and nobody else has a row. */
  check(): void {
    const { story } = this;
    const { world } = story;
    for (const key of keys) {
      this.demand(key, story.found(story.get('q', { key, r: 3, ...strict })).values);
    }
    story.settle(5_000);
    const members = world.newest?.members.map(({ name }) => name) ?? [];
    for (const key of keys) {
      const holders = members.filter((node) => story.row(node, 'rows', key) !== undefined);
      const owners = ownersNow(story, key).toSorted();
      if (holders.join() !== owners.join())
        throw new Error(`${holders.join()} hold a key of ${owners.join()}`);
    }
  }

  private demand(key: FullKey, values: readonly string[]): void {
    const wanted = this.values.get(key);
    if (values.join() !== wanted) throw new Error(`${values.join()} is there, and ${wanted} was written`);
  }

  private put(key: FullKey, value: string, context: Context | undefined): void {
    const { story } = this;
    story.written(story.put('p', value, { key, ...(context && { context }), ...strict }));
    this.values.set(key, value);
  }
}

// @rule 10
describe('members that come and go (rule 10)', () => {
  it('two join three: every key is where it is to be, nothing is lost, and writes go on', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world } = story;
    const load = new Load(story);
    newPods(story, 'n4', 'n5');
    expect(world.operator.change('n1', { verb: 'join', names: ['n4', 'n5'] })).toBeUndefined();
    untilMoved(story, () => load.step());
    expect(names(story)).toEqual(['n1', 'n2', 'n3', 'n4', 'n5'].map((name) => `${name} active`));
    load.check();
  });

  it('two of five leave: what they had is with the others before they go', () => {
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

  it('one that dies right after it has left keeps its rows, and ends when it is drained', () => {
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

  it('two of five are drained at once, and one of them dies in the middle: they go one after the other, and end', () => {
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
    // It has forgotten that it was told, and ends with the change all the same.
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

  it('one that is drained while there are as many as copies says why it cannot go, and serves until there is another', () => {
    const story = new Story({ seed: 22, storage: 3 });
    const { world } = story;
    const load = new Load(story);
    world.drain('n2');
    world.run(10_000);
    load.step();
    expect(world.node('n2').draining).toMatch(/^cannot leave yet: .*3/);
    newPods(story, 'n4');
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    expect(world.until(() => !world.isRunning('n2'), MOVE_MS_MAX)).toBeDefined();
    world.run(5_000);
    expect(names(story)).toEqual(['n1', 'n3', 'n4'].map((name) => `${name} active`));
    load.check();
  });

  it('one that is drained ends only when others know that it has left: those who stay could not decide it without it', () => {
    const story = new Story({ seed: 24, storage: 2, replicas: 1 });
    const { world } = story;
    world.drain('n1');
    expect(world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX)).toBeDefined();
    world.run(100);
    const deaf = world.tap({ from: 'n1', to: 'n2', kind: ['epochChosen', 'topologyResponse'] }, 'drop');
    expect(world.until(() => world.newest?.members.length === 1, MOVE_MS_MAX)).toBeDefined();
    world.run(5_000);
    expect(world.isRunning('n1')).toBe(true);
    expect(world.node('n1').draining).toBe('has left, and waits until most members know');
    deaf.stop();
    expect(world.until(() => !world.isRunning('n1'), 30_000)).toBeDefined();
    expect(world.node('n2').readiness.ready).toBe(true);
    story.written(story.put('p', 'v', { key: keyNamed('alone'), w: 1, ...strict }));
  });

  it('one that is drained says whom it waits for', () => {
    const story = new Story({ seed: 25, storage: 4 });
    const { world } = story;
    const { newest } = world;
    for (const name of ['n3', 'n4']) world.crash(name);
    world.run(30_000);
    world.drain('n1');
    world.run(3_000);
    expect(world.node('n1').draining).toBe('2 of 4 members are down, and most have to agree: start them');
    expect(world.newest).toEqual(newest);
    world.start('n3');
    world.run(30_000);
    expect(world.node('n1').draining).toBe('waits for n4: start what is down');
    world.start('n4');
    expect(world.until(() => !world.isRunning('n1'), MOVE_MS_MAX)).toBeDefined();
  });

  it('one that has left with hints that nobody fetched does not end by itself', () => {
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
    newPods(story, 'n5');
    world.start(owner);
    world.run(30_000);
    const asked = world.operator.change(owner, { verb: 'replace', names: [holder, 'n5'] });
    expect(asked).toBeUndefined();
    world.run(30_000);
    world.start(holder);
    world.run(3_000);
    world.drain(holder);
    world.run(30_000);
    expect(world.isRunning(holder)).toBe(true);
    expect(world.node(holder).draining).toMatch(/nobody fetched its hints \(1\)/);
  });

  it('one that is only stopped is a member still', () => {
    const story = new Story({ seed: 23, storage: 4 });
    const { world } = story;
    const { newest } = world;
    world.stop('n2');
    world.run(30_000);
    expect(world.newest).toEqual(newest);
    // Nor does a drain that was under way keep it from stopping.
    world.start('n2');
    world.run(3_000);
    world.drain('n2');
    world.stop('n2');
    expect(world.isRunning('n2')).toBe(false);
  });

  it('one takes the place of another', () => {
    const story = new Story({ seed: 3, storage: 4 });
    const { world } = story;
    const load = new Load(story);
    newPods(story, 'n9');
    expect(world.operator.change('n1', { verb: 'replace', names: ['n2', 'n9'] })).toBeUndefined();
    untilMoved(story, () => load.step());
    expect(names(story)).toEqual(['n1', 'n3', 'n4', 'n9'].map((name) => `${name} active`));
    load.check();
  });

  it('one takes the place of a dead one, whose disk counts for nothing from then on', () => {
    const story = new Story({ seed: 4, storage: 4 });
    const { world } = story;
    const load = new Load(story);
    newPods(story, 'n9');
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

  // A dead one held every change up for ever: nothing could be begun, and what is read from the new cannot be cancelled.
  it.each(['filling', 'switching'] as const)(
    'one that dies for good while the others are %s is replaced, and the change goes on',
    (phase) => {
      const story = new Story({ seed: 17, storage: 4 });
      const { world } = story;
      const load = new Load(story);
      newPods(story, 'n5', 'n9');
      const still = world.tap({ kind: 'moved' }, 'drop');
      expect(world.operator.change('n1', { verb: 'join', names: ['n5'] })).toBeUndefined();
      if (phase === 'switching') still.stop();
      world.until(() => world.newest?.move?.phase === phase, MOVE_MS_MAX);
      world.crash('n3');
      still.stop();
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

  it('one is given more weight, and takes what that comes to', () => {
    const story = new Story({ seed: 5, storage: 4 });
    const { world } = story;
    const load = new Load(story);
    expect(world.operator.change('n1', { verb: 'weight', names: ['n3'], weight: 2 })).toBeUndefined();
    untilMoved(story, () => load.step());
    load.check();
    const { members = [], owners = [] } = world.newest ?? {};
    const at = members.findIndex(({ name }) => name === 'n3');
    expect(owners.filter((of) => of.includes(at))).toHaveLength(16);
  });

  it('a second change is refused until the first is done, and one that is cancelled leaves all as it was', () => {
    const story = new Story({ seed: 6, storage: 4 });
    const { world } = story;
    const load = new Load(story);
    const before = world.newest;
    newPods(story, 'n5');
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

  it('goes on when each of those who have a part in it dies in the middle', () => {
    const story = new Story({
      seed: 7,
      storage: 4,
      repair: { everyMs: 5_000, bytesPerSecond: 20_000, scrubRowsPerSecond: 100 },
    });
    const { world } = story;
    const load = new Load(story);
    newPods(story, 'n5', 'n6');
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

  it('waits for one that is away, and takes writes all the same', () => {
    const story = new Story({ seed: 8, storage: 5 });
    const { world } = story;
    const load = new Load(story);
    newPods(story, 'n6');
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
  it('one that leaves hands over the hints it holds before it goes', () => {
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

  // Seed 3028 of 8b4db7f: it was never free of a hint that nobody could be given.
  it('one that leaves does not wait for ever for a hint that has gone bad', () => {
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
    expect([world.newest?.members.length, world.logCount('hint_lost')]).toEqual([4, 1]);
  });

  // Seed 1344 of the first campaign with moves: it had said that it holds none, and took one before it was gone.
  it('one that is about to go takes no hints any more', () => {
    const story = new Story({ seed: 12, storage: 4 });
    const { world, A, B, C, D } = story;
    const asked = A === 'n1' ? 'n2' : 'n1';
    expect(world.operator.change(asked, { verb: 'leave', names: [D] })).toBeUndefined();
    world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX);
    // The last step is not chosen for a while.
    const silent = world.tap({ kind: 'moved' }, 'drop');
    world.run(1_000);
    world.isolate(C);
    const quorum = { w: 3, timeoutMs: 1_000 };
    expect(story.failed(story.put('p', 'X', quorum))).toMatchObject({ need: 3, got: 2 });
    expect([story.row(D, 'hints'), story.holds(A).length + story.holds(B).length]).toEqual([undefined, 2]);
    // Seed 903979 of its day: nobody is overloaded when it is all that can be reached.
    for (const owner of [A, B]) world.isolate(owner);
    world.run(3_000);
    expect(story.failed(story.put('p', 'Y', { ...quorum, w: 1 }))).toMatchObject({
      code: 'quorum_unavailable',
      outcome: 'none',
    });
    silent.stop();
    world.heal();
    untilMoved(story);
    expect([world.newest?.members.length, story.hints()]).toEqual([3, 0]);
  });

  it('nor for a key whose hint has gone bad there, which it does not wait for', () => {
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

  // Seed 4459 of a27ae0b: the change was cancelled, and the hint was gone with the pod.
  it('one that is on its way in takes no hints, which would go with it when that is cancelled', () => {
    const story = new Story({ seed: 16, storage: 3 });
    const { world, A, B } = story;
    newPods(story, 'n4');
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

  it('one whose disk is lost meanwhile is refilled first', () => {
    const story = new Story({ seed: 10, storage: 4 });
    const { world } = story;
    const load = new Load(story);
    newPods(story, 'n5');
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
    'one that leaves, and loses its disk while the others are %s, leaves all the same',
    (phase) => {
      const story = new Story({ seed: 13, storage: 4 });
      const { world } = story;
      const load = new Load(story);
      const slow = world.tap({ kind: phase === 'filling' ? 'refillResponse' : 'moved' }, 'drop');
      if (phase === 'switching') slow.stop();
      expect(world.operator.change('n1', { verb: 'leave', names: ['n3'] })).toBeUndefined();
      world.until(() => world.newest?.move?.phase === phase, MOVE_MS_MAX);
      const still = world.tap({ kind: 'moved' }, 'drop');
      world.crash('n3');
      world.wipe('n3');
      world.start('n3');
      world.run(20_000);
      slow.stop();
      still.stop();
      untilMoved(story, () => load.step());
      expect(names(story)).toEqual(['n1', 'n2', 'n4'].map((name) => `${name} active`));
      load.check();
    },
  );

  // Seed 204 of the first campaign with moves: the question that was open named one who would never answer it.
  it('a damaged row does not wait for the answer of an owner that has left', () => {
    const repair = { everyMs: 5_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100 };
    const story = new Story({ seed: 14, storage: 5, repair });
    const { world, A, B } = story;
    story.written(story.put('p', 'V', { w: 3 }));
    story.settle();
    const unheard = world.tap({ from: B, to: A, kind: 'rowsResponse' }, 'drop');
    story.corrupt(A);
    story.response(story.get('p', { r: 3, timeoutMs: 1_000 }));
    world.until(() => unheard.seen > 0, 10_000);
    expect(unheard.seen).toBeGreaterThan(0);
    expect(world.operator.change(A, { verb: 'leave', names: [B] })).toBeUndefined();
    untilMoved(story);
    unheard.stop();
    expect(ownersNow(story, story.key)).toContain(A);
    world.until(() => !story.isSuspect(A), 300_000);
    expect(story.isSuspect(A)).toBe(false);
  });

  // Seed 1114 of its day.
  it('rows that were damaged where they are kept no more are asked about no more, which would keep others waiting', () => {
    const repair = { everyMs: 5_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100 };
    const story = new Story({ seed: 15, storage: 3, repair });
    const { world, A } = story;
    for (const key of keys) story.written(story.put('p', 'V', { key, w: 3 }));
    story.settle();
    for (const key of keys) story.corrupt(A, 'rows', key);
    const asked = world.tap({ from: A, kind: 'rowsRequest' }, 'watch');
    world.until(() => asked.seen >= keys.length, 60_000);
    newPods(story, 'n4', 'n5');
    expect(world.operator.change(A, { verb: 'join', names: ['n4', 'n5'] })).toBeUndefined();
    untilMoved(story);
    const kept = keys.filter((key) => ownersNow(story, key).includes(A));
    expect(kept.length).toBeLessThan(keys.length);
    expect(world.until(() => !kept.some((key) => story.isSuspect(A, key)), 400_000)).toBeDefined();
    const before = asked.seen;
    world.run(30_000);
    expect(asked.seen).toBe(before);
  });

  it('a newcomer that was down while it was filled has what was written meanwhile before it is read', () => {
    const story = new Story({ seed: 16, storage: 3 });
    const { world } = story;
    for (const key of keys) story.written(story.put('p', 'before', { key, w: 3 }));
    newPods(story, 'n4');
    const told = world.tap({ to: 'n4', kind: 'refillResponse' }, 'watch');
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    // It has most of what it is to have.
    world.until(() => world.store('n4').count('rows') > 35, 60_000);
    expect(told.seen).toBeGreaterThan(0);
    world.crash('n4');
    world.run(5_000);
    for (const key of keys) story.written(story.put('q', 'meanwhile', { key, w: 2 }));
    world.start('n4');
    expect(world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX)).toBeDefined();
    const has = keys.filter((key) => story.holds('n4', key).includes('meanwhile'));
    world.run(1_000);
    expect(has).toEqual(keys.filter((key) => ownersNow(story, key).includes('n4')));
    expect(has.length).toBeGreaterThan(20);
  });

  it.each([
    { verb: 'join', names: ['n6', 'n7'] },
    { verb: 'leave', names: ['n2'] },
    { verb: 'replace', names: ['n3', 'n6'] },
    { verb: 'weight', names: ['n4'], weight: 3 },
  ] as const)('moves what it has to and hardly more: $verb', (change) => {
    const story = new Story({ seed: 11, storage: 5 });
    const { world } = story;
    for (const key of keys) story.written(story.put('p', 'v'.repeat(2_000), { key, w: 3 }));
    story.settle();
    newPods(story, 'n6', 'n7');
    const before = keys.map((key) => ownersNow(story, key));
    const told = world.tap({ kind: 'refillResponse' }, 'watch');
    expect(world.operator.change('n1', change)).toBeUndefined();
    untilMoved(story);
    const sent = told.frames.flatMap(({ messages }) =>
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
