import { must } from '@circlet/shared/assert.ts';
import { beginChange, finishChange, switchReads } from '@circlet/shared/placement/change.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const strict = { sloppy: false, timeoutMs: 1_000 };
const keys = Array.from({ length: 60 }, (_, i) => keyNamed(`k${i}`));
const MOVE_MS_MAX = 120_000;
const repair = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100 };

function ownerIn({ owners, members }: Topology, key: FullKey): string {
  const [first = 0] = must(owners[vnodeOf(positionOf(key), owners.length)], 'a vnode');
  return must(members[first], 'a member').name;
}

const newest = ({ world }: Story) => must(world.newest, 'a topology');
const weighed = (topology: Topology, weight: number) =>
  finishChange(switchReads(beginChange(topology, { kind: 'weight', name: 'n1', weight })));

/** n1 is given more, and less again. */
function weigh({ world }: Story, weight: number): void {
  expect(world.operator.change('n2', { verb: 'weight', names: ['n1'], weight })).toBeUndefined();
}

function untilMoved({ world }: Story): void {
  expect(world.until(() => world.newest?.move === undefined, MOVE_MS_MAX)).toBeDefined();
  world.run(5_000);
}

/** Each key is V, and these are up and no members yet. */
function withNewcomers(written: readonly FullKey[], ...names: readonly string[]): Story {
  const story = new Story({ seed: 2, storage: 3, replicas: 1, repair });
  const { world } = story;
  for (const key of written) story.written(story.put('p', 'V', { key }));
  for (const name of names) {
    world.addStorage(name, name);
    world.start(name);
  }
  world.run(3_000);
  return story;
}

/** With one copy of each key nothing else makes good what a move does wrong. */
// @rule 10
describe('members that come and go while there is one copy of each key (rule 10)', () => {
  // A covered it once, dropped its rows, and was taken to cover it still when it was the owner again.
  // @rule 6
  it('a hint is owed to an owner that comes back, though it covered it before it went', () => {
    const story = new Story({ seed: 1, storage: 4, replicas: 1 });
    const { world } = story;
    const before = newest(story);
    const heavy = weighed(before, 8);
    const key = must(
      keys.find((each) => {
        const A = ownerIn(before, each);
        return A !== 'n1' && ownerIn(heavy, each) === 'n1' && ownerIn(weighed(heavy, 1), each) === A;
      }),
      'a key that goes to n1 and comes back',
    );
    const A = ownerIn(before, key);
    weigh(story, 8);
    world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX);
    const still = world.tap({ kind: 'moved' }, 'drop');
    world.run(3_000);
    world.partition(['p', 'q'], 'n1');
    world.run(3_000);
    story.written(story.put('p', 'V', { key }));
    const D = must(
      world.storage.find((node) => story.row(node, 'hints', key) !== undefined),
      'a holder',
    );
    const unasked = world.tap({ from: 'n1', to: D, kind: 'hintPull' }, 'drop');
    world.heal();
    still.stop();
    untilMoved(story);
    world.run(5_000);
    expect([story.holds(A, key), story.holds('n1', key), story.holds(D, key)]).toEqual([[], [], ['V']]);
    weigh(story, 1);
    untilMoved(story);
    unasked.stop();
    story.untilDrained();
    expect(ownerIn(newest(story), key)).toBe(A);
    expect(story.found(story.get('q', { key, ...strict })).values).toEqual(['V']);
  });

  // It was active again at once, there being no other owner to ask, and answered "not found".
  it('a new owner that loses its disk has everything from the old one before it is read again', () => {
    const story = new Story({ seed: 2, storage: 3, replicas: 1 });
    const { world } = story;
    for (const key of keys) story.written(story.put('p', 'V', { key }));
    world.addStorage('n4', 'n4');
    world.start('n4');
    world.run(3_000);
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX);
    const still = world.tap({ kind: 'moved' }, 'drop');
    const key = must(
      keys.find((each) => ownerIn(newest(story), each) === 'n4'),
      'a key of n4',
    );
    world.crash('n4');
    world.wipe('n4');
    const slow = world.tap({ to: 'n4', kind: 'refillResponse' }, 'drop');
    world.start('n4');
    world.until(() => world.memberState('n4') === 'refilling', 60_000);
    world.run(5_000);
    expect(story.failed(story.get('p', { key, ...strict }))).toMatchObject({ need: 1, got: 0 });
    slow.stop();
    world.until(() => world.memberState('n4') === 'active', 60_000);
    world.run(1_000);
    expect(story.found(story.get('p', { key, ...strict })).values).toEqual(['V']);
    still.stop();
    untilMoved(story);
  });

  // Its only owner had been asked, and was not asked again: such writes hung until their deadline at each step of a move.
  it('a write that was under way when the topology changed is led by the same owner', () => {
    const story = new Story({ seed: 3, storage: 3, replicas: 1 });
    const { world } = story;
    const lost = world.tap({ to: 'p', kind: 'leadReply' }, 'drop');
    const call = story.put('p', 'V', { sloppy: false });
    world.until(() => lost.seen > 0, 1_000);
    lost.stop();
    weigh(story, 2);
    story.written(call);
    expect(call.tookMs).toBeLessThan(1_000);
    expect(story.found(story.get('q', strict)).values).toEqual(['V']);
  });

  // n4 has been given the row before it goes bad where it is read, and n4 is not read yet.
  it.each([
    { who: 'nobody reads it', isRead: false, isCut: false },
    { who: 'it is read', isRead: true, isCut: false },
    { who: 'it is read, and its two nodes are apart', isRead: true, isCut: true },
  ])('a row that went bad while its next owner has it is not given up when $who', ({ isRead, isCut }) => {
    const story = withNewcomers(keys, 'n4');
    const { world } = story;
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    expect(world.until(() => world.newest?.move?.phase === 'filling', 60_000)).toBeDefined();
    const given = () => keys.find((key) => story.holds('n4', key).includes('V'));
    expect(world.until(() => given() !== undefined, 60_000)).toBeDefined();
    const rest = world.tap({ to: 'n4', kind: 'refillResponse' }, 'drop');
    const key = must(given(), 'a key that n4 has');
    const A = ownerIn(newest(story), key);
    story.corrupt(A, 'rows', key);
    if (isCut) world.partition([A], ['n4']);
    for (let i = 0; i < 60; i++) {
      if (isRead) story.response(story.get('q', { key, ...strict }));
      world.run(5_000);
    }
    expect(newest(story).move?.phase).toBe('filling');
    const deleted = story.response(story.remove('p', { key, sloppy: false }));
    rest.stop();
    world.heal();
    untilMoved(story);
    const { values } = story.found(story.get('q', { key, ...strict }));
    // A delete that is acknowledged has deleted something.
    expect(values).toEqual(deleted.kind === 'failed' ? ['V'] : []);
  });

  it('a disk that was fenced keeps the only copies when another one of its name leaves', () => {
    const story = new Story({ seed: 2, storage: 3, replicas: 1 });
    const { world } = story;
    world.addStorage('twin', 'n3');
    world.crash('n3');
    world.run(60_000);
    world.start('twin');
    const { disk } = world.store('twin');
    const isTakenIn = () => world.newest?.members.some((of) => of.disk === disk && of.state === 'active');
    expect(world.until(() => isTakenIn() === true, 120_000)).toBeDefined();
    world.start('n3');
    world.run(10_000);
    expect(world.operator.change('n1', { verb: 'leave', names: ['n3'] })).toBeUndefined();
    expect(world.until(() => !world.isRunning('twin'), 60_000)).toBeDefined();
    world.run(30_000);
    expect(world.node('n3').topology?.members).toHaveLength(2);
    expect(world.logCount('drained')).toBe(1);
  });

  // A bad stretch of the new disk, found by reads, when the old one is about to go.
  it('the old owner does not drop rows that the new one is known to lack', () => {
    const many = Array.from({ length: 2_000 }, (_, i) => keyNamed(`k${i}`));
    const story = withNewcomers(many, 'n4');
    const { world } = story;
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    expect(world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX)).toBeDefined();
    const still = world.tap({ kind: 'moved' }, 'drop');
    world.run(10_000);
    const mine = many.filter((key) => ownerIn(newest(story), key) === 'n4');
    for (const key of mine) story.corrupt('n4', 'rows', key);
    for (const key of mine) story.get('q', { key, ...strict });
    world.run(1_000);
    still.stop();
    untilMoved(story);
    world.run(300_000);
    expect(mine.filter((key) => !story.holds('n4', key).includes('V'))).toEqual([]);
  });

  describe('and one that is to be replaced comes back on an empty disk', () => {
    /** n3 hands its keys to n4, and loses its disk in this phase. */
    function lost(phase: 'filling' | 'switching') {
      const story = withNewcomers(keys, 'n4', 'n5');
      const { world } = story;
      const mine = keys.filter((key) => ownerIn(newest(story), key) === 'n3');
      const still = world.tap({ kind: 'moved' }, 'drop');
      expect(world.operator.change('n1', { verb: 'replace', names: ['n3', 'n4'] })).toBeUndefined();
      if (phase === 'switching') still.stop();
      const isThere = () =>
        mine.every((key) => story.holds('n4', key).includes('V')) && world.newest?.move?.phase === phase;
      expect(world.until(isThere, MOVE_MS_MAX)).toBeDefined();
      const taps = [
        world.tap({ kind: 'moved' }, 'drop'),
        world.tap({ to: 'n3', kind: 'refillResponse' }, 'drop'),
      ];
      world.run(3_000);
      world.crash('n3');
      world.wipe('n3');
      world.start('n3');
      expect(world.until(() => world.memberState('n3') === 'refilling', 120_000)).toBeDefined();
      const goOn = () => {
        for (const tap of [still, ...taps]) tap.stop();
        untilMoved(story);
        const read = (key: FullKey) => story.found(story.get('q', { key, ...strict })).values;
        expect(mine.map(read)).toEqual(mine.map(() => ['V']));
      };
      return { world, goOn };
    }

    it('the change is not cancelled: its heir has all that is left', () => {
      const { world, goOn } = lost('filling');
      expect(world.operator.change('n1', { verb: 'cancel', names: [] })).toMatch(/lost its disk/);
      goOn();
    });

    it('its heir is not replaced while it is down: that has all that is left', () => {
      const { world, goOn } = lost('switching');
      world.crash('n4');
      world.run(30_000);
      expect(world.operator.change('n1', { verb: 'replace', names: ['n4', 'n5'] })).toMatch(/only copy/);
      world.start('n4');
      goOn();
    });
  });

  // It was found dead and replaced, as if its heir had everything still.
  it('one that was replaced is not replaced again while it is down, and its heir has lost its disk', () => {
    const story = withNewcomers(keys, 'n4', 'n5');
    const { world } = story;
    const mine = keys.filter((key) => ownerIn(newest(story), key) === 'n3');
    expect(world.operator.change('n1', { verb: 'replace', names: ['n3', 'n4'] })).toBeUndefined();
    expect(world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX)).toBeDefined();
    const taps = [
      world.tap({ kind: 'moved' }, 'drop'),
      world.tap({ to: 'n4', kind: 'refillResponse' }, 'drop'),
    ];
    world.run(3_000);
    world.crash('n4');
    world.wipe('n4');
    world.start('n4');
    expect(world.until(() => world.memberState('n4') === 'refilling', 120_000)).toBeDefined();
    world.crash('n3');
    world.run(30_000);
    expect(world.operator.change('n1', { verb: 'replace', names: ['n3', 'n5'] })).toMatch(/only copy/);
    for (const tap of taps) tap.stop();
    world.start('n3');
    untilMoved(story);
    const read = (key: FullKey) => story.found(story.get('q', { key, ...strict })).values;
    expect(mine.map(read)).toEqual(mine.map(() => ['V']));
  });
});
