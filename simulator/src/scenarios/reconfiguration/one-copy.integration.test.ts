// Moves with `replicas=1` (rule 10). With more replicas, repair would hide a move that drops or misses a row.
// Here any such mistake loses the key, so these scenarios check that the last copy is never given up.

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
const withWeight = (topology: Topology, weight: number) =>
  finishChange(switchReads(beginChange(topology, { kind: 'weight', name: 'n1', weight })));

/** Sets the weight of n1. */
function setWeight({ world }: Story, weight: number): void {
  expect(world.operator.change('n2', { verb: 'weight', names: ['n1'], weight })).toBeUndefined();
}

function untilMoved({ world }: Story): void {
  expect(world.until(() => world.newest?.move === undefined, MOVE_MS_MAX)).toBeDefined();
  world.run(5_000);
}

/** Writes V to each key, and starts the named nodes as non-members. */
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

// @rule 10
describe('membership changes with one replica (rule 10)', () => {
  // A acknowledges the hint, and then drops its rows when n1 takes over. When A owns the key again, that old
  // acknowledgement must not count.
  // @rule 6
  it('a hint is delivered again to an owner that acknowledged it, gave up the vnode and got it back', () => {
    const story = new Story({ seed: 1, storage: 4, replicas: 1 });
    const { world } = story;
    const before = newest(story);
    const heavy = withWeight(before, 8);
    const key = must(
      keys.find((each) => {
        const A = ownerIn(before, each);
        return A !== 'n1' && ownerIn(heavy, each) === 'n1' && ownerIn(withWeight(heavy, 1), each) === A;
      }),
      'a key that goes to n1 and comes back',
    );
    const A = ownerIn(before, key);
    setWeight(story, 8);
    world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX);
    const moveReports = world.tap({ kind: 'moved' }, 'drop');
    world.run(3_000);
    world.partition(['p', 'q'], 'n1');
    world.run(3_000);
    story.written(story.put('p', 'V', { key }));
    const D = must(
      world.storage.find((node) => story.row(node, 'hints', key) !== undefined),
      'a holder',
    );
    const lostPulls = world.tap({ from: 'n1', to: D, kind: 'hintPull' }, 'drop');
    world.heal();
    moveReports.stop();
    untilMoved(story);
    world.run(5_000);
    expect(story.holds(A, key)).toEqual([]);
    expect(story.holds('n1', key)).toEqual([]);
    expect(story.holds(D, key)).toEqual(['V']);
    setWeight(story, 1);
    untilMoved(story);
    lostPulls.stop();
    story.untilDrained();
    expect(ownerIn(newest(story), key)).toBe(A);
    expect(story.found(story.get('q', { key, ...strict })).values).toEqual(['V']);
  });

  // There is no other owner to refill from, so the new disk could turn active at once and answer "not found".
  it('a new owner that loses its disk during a move is refilled from the old owner before it serves reads', () => {
    const story = new Story({ seed: 2, storage: 3, replicas: 1 });
    const { world } = story;
    for (const key of keys) story.written(story.put('p', 'V', { key }));
    world.addStorage('n4', 'n4');
    world.start('n4');
    world.run(3_000);
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX);
    // A tap drops whole frames, and the reports of n4 share theirs with its refill requests.
    const moveReports = world.tap({ from: 'n2', kind: 'moved' }, 'drop');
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
    expect(world.newest?.move?.phase).toBe('switching');
    expect(story.found(story.get('p', { key, ...strict })).values).toEqual(['V']);
    moveReports.stop();
    untilMoved(story);
  });

  // The only owner has already been tried. If it were not tried again, the write would hang until its
  // deadline.
  it('a write in flight during a topology change is retried on the same owner', () => {
    const story = new Story({ seed: 3, storage: 3, replicas: 1 });
    const { world } = story;
    const lost = world.tap({ to: 'p', kind: 'leadReply' }, 'drop');
    const call = story.put('p', 'V', { sloppy: false });
    world.until(() => lost.seen > 0, 1_000);
    lost.stop();
    setWeight(story, 2);
    story.written(call);
    expect(call.tookMs).toBeLessThan(1_000);
    expect(story.found(story.get('q', strict)).values).toEqual(['V']);
  });

  // n4 has fetched the row, but does not serve reads yet, when the row becomes corrupt on the old owner.
  it.each([
    { who: 'no client reads it', isRead: false, isPartitioned: false },
    { who: 'clients read it', isRead: true, isPartitioned: false },
    { who: 'clients read it and the two nodes are partitioned', isRead: true, isPartitioned: true },
  ])(
    'a row that is corrupt on the old owner and intact on the new one is not lost when $who',
    ({ isRead, isPartitioned }) => {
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
      if (isPartitioned) world.partition([A], ['n4']);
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
      // The delete may fail, but if it succeeds it must have removed the value.
      expect(values).toEqual(deleted.kind === 'failed' ? ['V'] : []);
    },
  );

  it('a replaced disk is not drained, and keeps the only copies, when its successor of the same name leaves', () => {
    const story = new Story({ seed: 2, storage: 3, replicas: 1 });
    const { world } = story;
    world.addStorage('twin', 'n3');
    world.crash('n3');
    world.run(60_000);
    world.start('twin');
    const { disk } = world.store('twin');
    const isTakenIn = () =>
      world.newest?.members.some((member) => member.disk === disk && member.state === 'active');
    expect(world.until(() => isTakenIn() === true, 120_000)).toBeDefined();
    world.start('n3');
    world.run(10_000);
    expect(world.operator.change('n1', { verb: 'leave', names: ['n3'] })).toBeUndefined();
    expect(world.until(() => !world.isRunning('twin'), 60_000)).toBeDefined();
    world.run(30_000);
    expect(world.node('n3').topology?.members).toHaveLength(2);
    expect(world.logCount('drained')).toBe(1);
  });

  // Reads find many corrupt rows on the new owner just before the move would finish.
  it('the old owner keeps its rows while the new owner has corrupt copies of them', () => {
    const many = Array.from({ length: 2_000 }, (_, i) => keyNamed(`k${i}`));
    const story = withNewcomers(many, 'n4');
    const { world } = story;
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    expect(world.until(() => world.newest?.move?.phase === 'switching', MOVE_MS_MAX)).toBeDefined();
    const moveReports = world.tap({ kind: 'moved' }, 'drop');
    world.run(10_000);
    const movedKeys = many.filter((key) => ownerIn(newest(story), key) === 'n4');
    for (const key of movedKeys) story.corrupt('n4', 'rows', key);
    for (const key of movedKeys) story.get('q', { key, ...strict });
    world.run(1_000);
    moveReports.stop();
    untilMoved(story);
    world.run(300_000);
    expect(movedKeys.filter((key) => !story.holds('n4', key).includes('V'))).toEqual([]);
  });

  describe('a member that loses its disk while it is being replaced', () => {
    /**
     * n4 is replacing n3, and has all its keys, when n3 loses its disk in `phase`. `finish` completes the
     * move and checks the keys.
     */
    function lost(phase: 'filling' | 'switching') {
      const story = withNewcomers(keys, 'n4', 'n5');
      const { world } = story;
      const movedKeys = keys.filter((key) => ownerIn(newest(story), key) === 'n3');
      const moveReports = world.tap({ kind: 'moved' }, 'drop');
      expect(world.operator.change('n1', { verb: 'replace', names: ['n3', 'n4'] })).toBeUndefined();
      if (phase === 'switching') moveReports.stop();
      const isThere = () =>
        movedKeys.every((key) => story.holds('n4', key).includes('V')) && world.newest?.move?.phase === phase;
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
      const finish = () => {
        for (const tap of [moveReports, ...taps]) tap.stop();
        untilMoved(story);
        const read = (key: FullKey) => story.found(story.get('q', { key, ...strict })).values;
        expect(movedKeys.map(read)).toEqual(movedKeys.map(() => ['V']));
      };
      return { world, finish };
    }

    it('a replacement cannot be cancelled after the old member lost its disk, since the new node has the only copies', () => {
      const { world, finish } = lost('filling');
      expect(world.operator.change('n1', { verb: 'cancel', names: [] })).toMatch(/lost its disk/);
      finish();
    });

    it('a new node that holds the only copies cannot be replaced while it is down', () => {
      const { world, finish } = lost('switching');
      world.crash('n4');
      world.run(30_000);
      expect(world.operator.change('n1', { verb: 'replace', names: ['n4', 'n5'] })).toMatch(/only copy/);
      world.start('n4');
      finish();
    });
  });

  // The new node no longer has the data, so the old member's disk holds the only copies.
  it('an old member that is down cannot be replaced a second time after its successor lost its disk', () => {
    const story = withNewcomers(keys, 'n4', 'n5');
    const { world } = story;
    const movedKeys = keys.filter((key) => ownerIn(newest(story), key) === 'n3');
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
    expect(movedKeys.map(read)).toEqual(movedKeys.map(() => ['V']));
  });
});
