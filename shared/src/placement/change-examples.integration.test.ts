import { isDeepStrictEqual } from 'node:util';
import { describe, expect, it } from 'vitest';
import { cases } from '../../testing/cases.ts';
import { must } from '../assert.ts';
import { DOCUMENT_BYTES_MAX } from '../protocol/node-node/paxos.ts';
import { NODES_MAX, REPLICAS_MAX } from '../protocol/limits.ts';
import {
  throughWire,
  clusterOf,
  runChange,
  disk,
  documentsOf,
  membersOf,
  ownersOf,
  pod,
  transitionReplicasOf,
  everyChangeRun,
} from '../../testing/topology-changes.ts';
import {
  beginChange,
  type Candidate,
  cancelChange,
  type Change,
  ChangeRefused,
  finishChange,
  markRefilled,
  switchReads,
  transfersOf,
  withDisk,
} from './change.ts';
import { VNODES_MAX } from '../ring/position.ts';
import { decodeTopology, encodeTopology, type Topology } from '../ring/topology.ts';

function reasonOf(make: () => unknown): string {
  try {
    make();
  } catch (error) {
    if (!(error instanceof ChangeRefused)) throw error;
    return error.message;
  }
  throw new Error('was not refused');
}

describe('a cluster with fewer members than replicas', () => {
  it('each join adds a slot to an undersized cluster, and the new node is read once it is filled', () => {
    const one = clusterOf(1);
    const two = runChange(one, { kind: 'join', members: [pod('b')] });
    expect(ownersOf(two.filling)).toEqual(Array.from({ length: 16 }, () => ['a']));
    expect(transitionReplicasOf(two.filling)).toEqual(Array.from({ length: 16 }, () => [undefined, 'b']));
    expect(transfersOf(two.filling)[3]).toEqual({ vnode: 3, slot: 1, from: undefined, to: 'b' });
    expect(ownersOf(two.switching)).toEqual(Array.from({ length: 16 }, () => ['a', 'b']));
    expect(transitionReplicasOf(two.switching)).toEqual(
      Array.from({ length: 16 }, () => [undefined, undefined]),
    );

    const three = runChange(two.after, { kind: 'join', members: [pod('c')] });
    expect(transitionReplicasOf(three.filling)[0]).toEqual([undefined, undefined, 'c']);
    expect(ownersOf(three.after)).toEqual(Array.from({ length: 16 }, () => ['a', 'b', 'c']));
    const four = runChange(three.after, { kind: 'join', members: [pod('d')] });
    expect(four.after.owners.every((row) => row.length === 3)).toBe(true);
  });

  it('several nodes can join an undersized cluster at once, through added and transferred slots', () => {
    const { filling, after } = runChange(clusterOf(2), { kind: 'join', members: [pod('c'), pod('d')] });
    const transfers = transfersOf(filling);
    expect(filling.move?.transitionReplicas.every((row) => row.length === 3)).toBe(true);
    expect(transfers.filter(({ from }) => from === undefined)).toHaveLength(16);
    expect(transfers.filter(({ from }) => from !== undefined).length).toBeGreaterThan(0);
    const held = membersOf(after).map((name) => ownersOf(after).filter((row) => row.includes(name)).length);
    expect(held).toEqual([12, 12, 12, 12]);
  });

  it('cancelling a join restores an undersized cluster', () => {
    const two = clusterOf(2);
    const filling = beginChange(two, { kind: 'join', members: [pod('c')] });
    expect(cancelChange(filling)).toEqual({ ...two, epoch: 3 });
  });

  it('no member may leave an undersized cluster', () => {
    expect(reasonOf(() => beginChange(clusterOf(2), { kind: 'leave', names: ['a'] }))).toBe(
      '1 member would be left for 2 copies of each key: add other nodes first, or lower N',
    );
  });
});

describe('weights', () => {
  it('raising a weight gives a member more vnodes, and lowering it takes them back', () => {
    const four = clusterOf(4, { replicas: 1 });
    const heavier = runChange(four, { kind: 'weight', name: 'b', weight: 3 });
    const held = (topology: Topology) => ownersOf(topology).filter(([name]) => name === 'b').length;
    expect(held(heavier.after)).toBe(8);
    const lighter = runChange(heavier.after, { kind: 'weight', name: 'b', weight: 1 });
    expect(held(lighter.after)).toBe(4);
    expect(lighter.after.members).toEqual(four.members);
  });

  it('a weight change that moves nothing takes a single epoch', () => {
    const three = clusterOf(3);
    expect(beginChange(three, { kind: 'weight', name: 'b', weight: 3 })).toEqual({
      ...three,
      epoch: 2,
      members: three.members.map((member) => (member.name === 'b' ? { ...member, weight: 3 } : member)),
    });
  });
});

describe('a member without slots', () => {
  // With one vnode and one replica, one of the two members owns nothing.
  const two = clusterOf(2, { vnodes: 1, replicas: 1 });
  const [[owner] = []] = ownersOf(two);
  const idle = must(
    membersOf(two).find((name) => name !== owner),
    'one without',
  );

  it.each<[string, Change]>([
    ['leaves', { kind: 'leave', names: [idle] }],
    ['is replaced', { kind: 'replace', name: idle, by: pod('n'), isDead: false }],
    ['joins', { kind: 'join', members: [pod('n')] }],
  ])('a member without slots %s through the usual phases, so that all nodes learn of it', (_, change) => {
    const { filling, after } = runChange(two, change);
    expect(transfersOf(filling)).toEqual([]);
    expect(ownersOf(after)).toEqual(ownersOf(two));
  });

  it('a dead member without slots can be replaced, since no copy is lost', () => {
    const after = beginChange(two, { kind: 'replace', name: idle, by: pod('n'), isDead: true });
    expect(membersOf(after)).toEqual([must(owner, 'an owner'), 'n']);
  });
});

describe('replacing a dead member while slots move', () => {
  const by = pod('new', { disk: disk(2 ** 31) });
  const renamed = (rows: readonly (readonly (string | undefined)[])[], name: string) =>
    rows.map((row) => row.map((owner) => (owner === name ? by.name : owner)));

  // @rule 10
  it("a dead member's replacement takes over its slots, and the running change continues", async () => {
    let replaced = 0;
    await everyChangeRun(({ waves }) => {
      for (const document of waves.flatMap(({ filling, switching }) => [filling, switching])) {
        for (const { name, state } of document.members) {
          let after: Topology;
          try {
            after = beginChange(document, { kind: 'replace', name, by, isDead: true });
          } catch (error) {
            expect((error as Error).message).toMatch(/has the only copy/);
            continue;
          }
          replaced++;
          expect(after.epoch).toBe(document.epoch + 1);
          expect(ownersOf(after)).toEqual(renamed(ownersOf(document), name));
          expect(transitionReplicasOf(after)).toEqual(renamed(transitionReplicasOf(document), name));
          const isRead =
            state !== 'joining' &&
            // Some coordinators may not know yet that it is no longer read.
            (state !== 'leaving' ||
              [...ownersOf(document), ...transitionReplicasOf(document)].some((row) => row.includes(name)));
          expect(after.members.find((member) => member.name === by.name)).toEqual({
            ...by,
            state: isRead ? 'refilling' : state,
          });
        }
      }
    });
    expect(replaced).toBeGreaterThan(cases(500));
  });

  it("after a cancel, a dead member's replacement is a member only if the dead one would have been", () => {
    const before = clusterOf(4);
    const filling = beginChange(before, { kind: 'join', members: [pod('n')] });
    const after = (name: string) =>
      membersOf(cancelChange(beginChange(filling, { kind: 'replace', name, by, isDead: true })));
    expect(after('n')).toEqual(['a', 'b', 'c', 'd']);
    expect(after('b')).toEqual(['a', 'c', 'd', 'new']);
  });

  it('a dead member can be replaced only if another node, such as the former owner, has a complete copy', () => {
    const filling = beginChange(clusterOf(3, { replicas: 1 }), { kind: 'join', members: [pod('n')] });
    const dead = (name: string): Change => ({ kind: 'replace', name, by, isDead: true });
    expect(reasonOf(() => beginChange(filling, dead('a')))).toMatch(/only copy/);
    expect(membersOf(beginChange(switchReads(filling), dead('n')))).toEqual(['a', 'b', 'c', 'new']);
  });
});

describe('a disk lost while slots move', () => {
  const emptied = (topology: Topology, name: string, state: 'refilling' | 'active'): Topology => ({
    ...topology,
    epoch: topology.epoch + 1,
    members: topology.members.map((member) =>
      member.name === name ? { ...member, disk: disk(77), state } : member,
    ),
  });

  it.each(['refilling', 'active'] as const)(
    'cancelling removes a joining node that lost its disk, even if it is %s by now',
    (state) => {
      for (const count of [1, 2, 5]) {
        const before = clusterOf(count);
        const filling = beginChange(before, { kind: 'join', members: [pod('n')] });
        const { epoch, ...rest } = cancelChange(emptied(filling, 'n', state));
        expect({ ...rest, epoch: 1 }).toEqual(before);
        expect(epoch).toBe(4);
      }
    },
  );
});

describe('refused changes', () => {
  const four = clusterOf(4);
  const filling = beginChange(four, { kind: 'join', members: [pod('n')] });
  const refilling = beginChange(four, { kind: 'replace', name: 'd', by: pod('n'), isDead: true });
  const join = (...members: readonly Candidate[]): Change => ({ kind: 'join', members });
  const leave = (...names: readonly string[]): Change => ({ kind: 'leave', names });
  const replace = (name: string, by: Candidate, isDead = false): Change => ({
    kind: 'replace',
    name,
    by,
    isDead,
  });
  const weight = (name: string, to: number): Change => ({ kind: 'weight', name, weight: to });
  const full = crowd(NODES_MAX, 8);
  const [first = ''] = membersOf(full);

  it.each<[string, Topology, Change, string]>([
    ['no node is named to join', four, join(), 'name the nodes that are to join'],
    ['no member is named to leave', four, leave(), 'name the members that are to leave'],
    ['an existing member joins', four, join(pod('n'), pod('b')), 'b is a member already'],
    ['a node joins twice', four, join(pod('n'), pod('n', { disk: disk(9) })), 'n is named twice'],
    [
      'two nodes join with one disk',
      four,
      join(pod('n'), pod('o', { disk: pod('n').disk })),
      'n and o have the same disk',
    ],
    [
      "a node joins with a member's disk",
      four,
      join(pod('n', { disk: disk(2) })),
      'n has the disk of b, which is a member',
    ],
    [
      'a node joins with weight 0',
      four,
      join(pod('n', { weight: 0 })),
      'n cannot have weight 0: it is a whole number of 1 to 64',
    ],
    [
      'a node joins with too high a weight',
      four,
      join(pod('n', { weight: 65 })),
      'n cannot have weight 65: it is a whole number of 1 to 64',
    ],
    [
      'the cluster would have too many members',
      full,
      join(pod('n'), pod('o')),
      'there would be 257 members, and a cluster has at most 255',
    ],
    ['a non-member leaves', four, leave('a', 'n'), 'n is not a member'],
    ['a member leaves twice', four, leave('a', 'a'), 'a is named twice'],
    [
      'too many members leave',
      four,
      leave('a', 'b'),
      '2 members would be left for 3 copies of each key: add other nodes first, or lower N',
    ],
    [
      'all members leave',
      four,
      leave('a', 'b', 'c', 'd'),
      'no members would be left for 3 copies of each key: add other nodes first',
    ],
    [
      'the last member leaves',
      clusterOf(1),
      leave('a'),
      'no members would be left for 1 copy of each key: add other nodes first',
    ],
    ['a non-member is replaced', four, replace('x', pod('n')), 'x is not a member'],
    ['a dead non-member is replaced', four, replace('x', pod('n'), true), 'x is not a member'],
    [
      'a member is replaced by itself',
      four,
      replace('a', pod('a', { disk: disk(9) })),
      'a cannot replace itself',
    ],
    [
      'a dead member is replaced by itself',
      four,
      replace('a', pod('a', { disk: disk(9) }), true),
      'a cannot replace itself',
    ],
    ['a member is replaced by another member', four, replace('a', pod('b')), 'b is a member already'],
    [
      'a dead member is replaced by another member',
      four,
      replace('a', pod('b'), true),
      'b is a member already',
    ],
    [
      'a member is replaced on its own disk',
      four,
      replace('a', pod('n', { disk: disk(1) })),
      'n has the disk of a, which is a member',
    ],
    [
      'a dead member is replaced on its own disk',
      four,
      replace('a', pod('n', { disk: disk(1) }), true),
      'n has the disk of a, which is a member',
    ],
    [
      'a member of a full cluster is replaced',
      full,
      replace(first, pod('n')),
      `a cluster has at most 255 members, and n would be one more until ${first} has left`,
    ],
    [
      'the only member is dead and is replaced',
      clusterOf(1),
      replace('a', pod('n'), true),
      'a has the only copy of some keys, and is down: start it, if need be on a restored or empty disk, and replace it while it is up',
    ],
    [
      'a dead member with the only copy of some keys is replaced',
      clusterOf(3, { replicas: 1 }),
      replace('a', pod('n'), true),
      'a has the only copy of some keys, and is down: start it, if need be on a restored or empty disk, and replace it while it is up',
    ],
    ['a non-member is given a weight', four, weight('n', 2), 'n is not a member'],
    ['a weight is unchanged', four, weight('b', 1), 'b has weight 1 already'],
    ['a weight is 0', four, weight('b', 0), 'b cannot have weight 0: it is a whole number of 1 to 64'],
    [
      'a weight is too large',
      four,
      weight('b', 255),
      'b cannot have weight 255: it is a whole number of 1 to 64',
    ],
    [
      'another change is filling',
      filling,
      leave('a'),
      'another change is under way: wait until it is done, or cancel it',
    ],
    [
      'another change is switching',
      switchReads(filling),
      leave('a'),
      'another change is under way: wait until it is done, and replace any member that is permanently down',
    ],
    [
      'a dead member is replaced while the other owner of its keys is refilling',
      beginChange(clusterOf(2), replace('a', pod('n'), true)),
      replace('b', pod('o'), true),
      'b has the only copy of some keys, and is down: start it, if need be on a restored or empty disk, and replace it while it is up',
    ],
    ['a member is refilling', refilling, join(pod('o')), 'n is being refilled: wait until it is done'],
  ])('a change is refused when %s', (_, topology, change, reason) => {
    expect(reasonOf(() => beginChange(topology, change))).toBe(reason);
    expect(throughWire(reason)).toBe(reason);
  });

  it('a cancel is refused when no change is running or reads have already switched', () => {
    expect(reasonOf(() => cancelChange(four))).toBe('no change is under way');
    const late =
      'the new owners already serve reads: wait until the change is done, and undo it with another change';
    expect(reasonOf(() => cancelChange(switchReads(filling)))).toBe(late);
    expect(throughWire(late)).toBe(late);
  });

  it('refusal reasons fit a changeResponse even with the longest node names', () => {
    const [long, other] = ['x'.repeat(63), 'y'.repeat(63)];
    const config = clusterOf(3);
    const members = config.members.map((member, i) => ({ ...member, name: i === 2 ? long : member.name }));
    const base = { ...config, members };
    const crowded = crowd(NODES_MAX, 8, (i) => `${'v'.repeat(60)}${String(i).padStart(3, '0')}`);
    const reasons = [
      () => beginChange(base, leave(long, long)),
      () => beginChange(base, leave(other)),
      () => beginChange(base, join(pod(long))),
      () => beginChange(base, join(pod(other, { disk: disk(3) }))),
      () => beginChange(base, join(pod(other, { weight: -1.797e308 }))),
      () => beginChange(base, join(pod(other), pod('o', { disk: pod(other).disk }))),
      () => beginChange(base, replace(long, pod(long))),
      () => beginChange(clusterOfOne(long), replace(long, pod(other), true)),
      () => beginChange(base, weight(long, 0)),
      () => beginChange(base, weight(long, 1)),
      () => beginChange(crowded, replace(must(membersOf(crowded)[0], 'one'), pod(other))),
    ].map(reasonOf);
    for (const reason of reasons) expect(throughWire(reason)).toBe(reason);
  });

  it('a phase transition out of order fails an assertion', () => {
    expect(() => switchReads(four)).toThrow('reads switch only from the filling phase');
    expect(() => switchReads(switchReads(filling))).toThrow('reads switch only from the filling phase');
    expect(() => finishChange(filling)).toThrow('a change finishes only from the switching phase');
    expect(() => finishChange(four)).toThrow('a change finishes only from the switching phase');
  });
});

it('a member that owns nothing and loses its disk during a join is active after its refill, not leaving', () => {
  const before = clusterOf(6, { vnodes: 4, replicas: 1 });
  const idle = must(
    before.members.find((_, i) => !before.owners.some((row) => row.includes(i))),
    'six members for four vnodes',
  ).name;
  const joining = beginChange(before, { kind: 'join', members: [pod('x', { weight: 4 })] });
  const after = markRefilled(withDisk(joining, idle, disk(77)), idle);
  expect(after.members.find(({ name }) => name === idle)?.state).toBe('active');
});

it('a zone change moves only the replicas that would share a zone', () => {
  const before = clusterOf(6);
  expect(new Set(before.members.map(({ zone }) => zone)).size).toBe(1);
  const members = before.members.map(({ name }, i) => ({ name, zone: ['x', 'y', 'z'][i % 3] ?? '' }));
  const { after, waves } = runChange(before, { kind: 'zones', members });
  expect(after.members.map(({ name, zone }) => ({ name, zone }))).toEqual(members);
  const zonesOf = (row: readonly number[]) => new Set(row.map((i) => after.members[i]?.zone)).size;
  expect(after.owners.map(zonesOf)).toEqual(after.owners.map(() => 3));
  const shared = before.owners.map((row) => 3 - zonesOf(row)).reduce((sum, n) => sum + n, 0);
  const moved = waves.flatMap(({ filling }) => transfersOf(filling).filter(({ from }) => from !== undefined));
  expect(shared).toBeGreaterThan(0);
  expect(moved).toHaveLength(shared);
  // The placement is stable; otherwise the change would be requested again.
  expect(beginChange(after, { kind: 'zones', members }).move).toBeUndefined();
  expect(
    reasonOf(() => beginChange(after, { kind: 'zones', members: [{ name: 'stranger', zone: 'x' }] })),
  ).toMatch(/not a member/);
});

describe('node n replaces member a', () => {
  const filling = (replicas: number) =>
    beginChange(clusterOf(3, { replicas }), { kind: 'replace', name: 'a', by: pod('n'), isDead: false });
  const lost = ({ lost: epochs }: Topology) => epochs.filter((epoch) => epoch > 0);

  it.each([1, 2, 3])(
    'a former owner cannot be replaced as dead when all other owners have lost their disks (N=%i)',
    (N) => {
      const gone = ['n', 'b', 'c'].slice(0, N);
      const after = gone.reduce(
        (topology, name, i) => withDisk(topology, name, disk(77 + i)),
        switchReads(filling(N)),
      );
      expect(lost(after)).toEqual([]);
      const by = pod('x', { disk: disk(99) });
      expect(() => beginChange(after, { kind: 'replace', name: 'a', by, isDead: true })).toThrow(/only copy/);
    },
  );

  it('a vnode is marked lost in the epoch in which its future owner, which has the last copy, loses its disk', () => {
    const first = withDisk(filling(1), 'a', disk(77));
    const second = withDisk(first, 'n', disk(78));
    expect(new Set(lost(second))).toEqual(new Set([second.epoch]));
  });
});

it('a weight change that would leave a member owning nothing is refused', () => {
  const few = clusterOf(4, { vnodes: 4, replicas: 1 });
  expect(reasonOf(() => beginChange(few, { kind: 'weight', name: 'a', weight: 64 }))).toMatch(/own nothing/);
});

function clusterOfOne(name: string): Topology {
  const one = clusterOf(1);
  return { ...one, members: one.members.map((member) => ({ ...member, name })) };
}

/** Builds a large cluster with a round-robin placement, to avoid the cost of planning. */
function crowd(count: number, vnodes: number, nameOf = (i: number) => `node-${String(i).padStart(3, '0')}`) {
  const topology: Topology = {
    cluster: 'c'.repeat(32),
    generation: 'incarnation-0001',
    epoch: 2 ** 40,
    replicas: REPLICAS_MAX,
    members: Array.from({ length: count }, (_, i) => ({
      name: nameOf(i),
      disk: disk(i + 1),
      zone: 'z'.repeat(63),
      weight: 1,
      state: 'active' as const,
    })),
    owners: Array.from({ length: vnodes }, (_, vnode) =>
      Array.from({ length: REPLICAS_MAX }, (__, slot) => (vnode * REPLICAS_MAX + slot) % count),
    ),
    move: undefined,
    reaping: undefined,
    reaped: undefined,
    lost: [],
  };
  return topology;
}

describe('the largest cluster', () => {
  const longName = (i: number) => `${'v'.repeat(60)}${String(i).padStart(3, '0')}`;

  it('every topology fits a message while a cluster grows to the maximum size and then halves', () => {
    const before = crowd(NODES_MAX - 32, VNODES_MAX, longName);
    const newcomers = Array.from({ length: 32 }, (_, i) =>
      pod(longName(NODES_MAX - 32 + i), { disk: disk(5000 + i), zone: 'z'.repeat(63) }),
    );
    const grown = runChange(before, { kind: 'join', members: newcomers });
    expect(grown.after.members).toHaveLength(NODES_MAX);
    const names = membersOf(grown.after).filter((_, i) => i % 2 === 0);
    const halved = runChange(grown.after, { kind: 'leave', names });
    expect(halved.after.members).toHaveLength(127);
    for (const run of [grown, halved]) {
      for (const document of documentsOf(run)) {
        const bytes = encodeTopology(document);
        expect(bytes.length).toBeLessThan(DOCUMENT_BYTES_MAX);
        expect(isDeepStrictEqual(decodeTopology(bytes), document)).toBe(true);
      }
    }
  });
});
