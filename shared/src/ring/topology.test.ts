import { describe, expect, it } from 'vitest';
import { must } from '../assert.ts';
import { DecodeError } from '../codec/bytes.ts';
import { bitFlips, truncations, readOrRefusal } from '../../testing/corruption.ts';
import { sipKey } from '../hash/siphash.ts';
import { NODES_MAX } from '../protocol/limits.ts';
import {
  decodeTopology,
  encodeTopology,
  validateTopology,
  NO_NODE,
  Ring,
  type Topology,
} from './topology.ts';

const KEY = sipKey(new Uint8Array(16));
const _ = NO_NODE;

const member = (name: string, i: number, state: Topology['members'][number]['state'] = 'active') => ({
  name,
  disk: i.toString(16).padStart(32, '0'),
  zone: 'z',
  weight: 1,
  state,
});

const OWNED: Topology = {
  cluster: 'circlet',
  generation: 'incarnation-0001',
  epoch: 7,
  replicas: 2,
  members: ['a', 'b', 'c', 'd'].map((name, i) => member(name, i)),
  owners: [
    [0, 1],
    [1, 2],
    [2, 0],
    [3, 1],
  ],
  move: undefined,
  reaping: undefined,
  reaped: undefined,
  lost: [],
};

/** d joins, and takes one slot from a and one from b. */
const FILLING: Topology = {
  ...OWNED,
  members: OWNED.members.with(3, member('d', 3, 'joining')),
  owners: [
    [0, 1],
    [1, 2],
    [2, 0],
    [0, 1],
  ],
  move: {
    phase: 'filling',
    since: 7,
    transitionReplicas: [
      [3, _],
      [_, _],
      [_, _],
      [_, 3],
    ],
    later: [],
    weights: [1, 1, 1, 0],
  },
};
const SWITCHING: Topology = {
  ...FILLING,
  members: OWNED.members,
  owners: [
    [3, 1],
    [1, 2],
    [2, 0],
    [0, 3],
  ],
  move: {
    ...must(FILLING.move, 'a move'),
    phase: 'switching',
    transitionReplicas: [
      [0, _],
      [_, _],
      [_, _],
      [_, 1],
    ],
  },
};
function moving(base: Topology, change: Partial<NonNullable<Topology['move']>>): Topology {
  return { ...base, move: { ...must(base.move, 'a move'), ...change } };
}
const waiting = (vnode: number, indices: readonly number[]) =>
  moving(WAITING, { later: must(WAITING.move, 'a move').later.with(vnode, indices) });
/** Two members become three, so a third replica of each key is added. */
const GROWING: Topology = {
  ...FILLING,
  replicas: 3,
  members: FILLING.members.toSpliced(2, 1),
  owners: [
    [0, 1],
    [1, 0],
  ],
  move: {
    phase: 'filling',
    since: 7,
    transitionReplicas: [
      [_, _, 2],
      [_, _, 2],
    ],
    later: [],
    weights: [1, 1, 0],
  },
};
/** Another slot of the first vnode goes to c in a later wave. */
const WAITING = moving(FILLING, {
  later: [
    [_, 2],
    [_, _],
    [_, _],
    [_, _],
  ],
});
const VALID = { OWNED, FILLING, SWITCHING, GROWING, WAITING };

const row = (base: Topology, vnode: number, indices: readonly number[]) =>
  moving(base, { transitionReplicas: must(base.move, 'a move').transitionReplicas.with(vnode, indices) });
const weighing = (...weights: number[]): Topology => ({
  ...OWNED,
  members: OWNED.members.map((entry, i) => ({ ...entry, weight: weights[i] ?? 1 })),
});

describe('topology validation', () => {
  it.each(Object.entries(VALID))('the topology %s is valid and survives encoding', (__, topology) => {
    expect(validateTopology(topology)).toBeUndefined();
    expect(decodeTopology(encodeTopology(topology))).toEqual(topology);
  });

  // Each breaks one rule and no other.
  it.each<[string, Topology, string]>([
    ['epoch 0', { ...OWNED, epoch: 0 }, 'epochs start at 1'],
    ['no members', { ...OWNED, members: [] }, 'no members'],
    ['a member twice', { ...OWNED, members: OWNED.members.with(1, member('a', 9)) }, 'members out of order'],
    [
      'members that are not in order',
      { ...OWNED, members: OWNED.members.toReversed() },
      'members out of order',
    ],
    ['a weight of 0', weighing(1, 0), 'weight out of range'],
    ['a weight of 65', weighing(65), 'weight out of range'],
    ['no copies', { ...OWNED, replicas: 0 }, 'replicas out of range'],
    ['eight copies', { ...OWNED, replicas: 8 }, 'replicas out of range'],
    ['no vnodes', { ...OWNED, owners: [] }, 'vnodes not a power of two'],
    ['three vnodes', { ...OWNED, owners: OWNED.owners.slice(1) }, 'vnodes not a power of two'],
    ['fewer owners than N', { ...OWNED, replicas: 3 }, 'not N distinct owners'],
    ['more owners than N', { ...OWNED, replicas: 1 }, 'not N distinct owners'],
    ['no owners', { ...FILLING, owners: FILLING.owners.map(() => []) }, 'not N distinct owners'],
    ['an owner too few', { ...OWNED, owners: OWNED.owners.with(2, [2]) }, 'not N distinct owners'],
    [
      'an owner too few during a move',
      { ...FILLING, owners: FILLING.owners.with(2, [2]) },
      'not N distinct owners',
    ],
    ['an owner too many', { ...OWNED, owners: OWNED.owners.with(2, [2, 0, 1]) }, 'not N distinct owners'],
    [
      'an extra, duplicate owner',
      { ...OWNED, owners: OWNED.owners.with(2, [2, 0, 0]) },
      'not N distinct owners',
    ],
    ['an owner twice', { ...OWNED, owners: OWNED.owners.with(2, [2, 2]) }, 'not N distinct owners'],
    [
      'an owner index past the last member',
      { ...OWNED, owners: OWNED.owners.with(2, [2, 4]) },
      'owner outside the members',
    ],
    ['NO_NODE as an owner', { ...OWNED, owners: OWNED.owners.with(2, [2, _]) }, 'owner outside the members'],
    ['a move since epoch 0', moving(FILLING, { since: 0 }), "the move's start epoch is out of range"],
    ['a move of the next epoch', moving(FILLING, { since: 8 }), "the move's start epoch is out of range"],
    ['a weight too few', moving(FILLING, { weights: [1, 1, 1] }), 'the move lacks a weight for some member'],
    [
      'a weight too many',
      moving(FILLING, { weights: [1, 1, 1, 0, 1] }),
      'the move lacks a weight for some member',
    ],
    ['no weights', moving(FILLING, { weights: [] }), 'the move lacks a weight for some member'],
    [
      'a previous weight of 65',
      moving(FILLING, { weights: [1, 65, 1, 0] }),
      'the move lacks a weight for some member',
    ],
    [
      'an owner that a cancel would remove',
      moving(FILLING, { weights: [1, 0, 1, 0] }),
      'an owner was not a member before the move',
    ],
    [
      'a vnode without a row of transition replicas',
      moving(FILLING, { transitionReplicas: FILLING.owners.slice(1) }),
      'transition replicas are not listed for every vnode',
    ],
    [
      'transition replicas for a vnode that does not exist',
      moving(FILLING, {
        transitionReplicas: [...must(FILLING.move, 'a move').transitionReplicas, [_, _]],
      }),
      'transition replicas are not listed for every vnode',
    ],
    [
      'fewer transition slots than owners',
      moving(FILLING, { transitionReplicas: [[_], [_], [_], [_]] }),
      'wrong number of transition replicas',
    ],
    [
      'more transition slots than N',
      moving(FILLING, {
        transitionReplicas: [
          [_, _, 3],
          [_, _, 3],
          [_, _, 3],
          [_, _, 3],
        ],
      }),
      'wrong number of transition replicas',
    ],
    [
      'a row of transition replicas that is too short',
      row(GROWING, 1, [_, _]),
      'wrong number of transition replicas',
    ],
    [
      'a row of transition replicas that is too long',
      row({ ...GROWING, replicas: 4 }, 1, [_, _, 2, _]),
      'wrong number of transition replicas',
    ],
    [
      'a transition replica past the last member',
      row(FILLING, 0, [4, _]),
      'transition replica outside the members',
    ],
    [
      'a transition replica just below NO_NODE',
      row(FILLING, 0, [_ - 1, _]),
      'transition replica outside the members',
    ],
    ['a transition replica that owns its slot', row(FILLING, 0, [0, _]), 'a node has two slots of a vnode'],
    [
      'a transition replica that owns another slot',
      row(FILLING, 0, [1, _]),
      'a node has two slots of a vnode',
    ],
    ['one transition replica for two slots', row(FILLING, 0, [3, 3]), 'a node has two slots of a vnode'],
    [
      'later owners for only some vnodes',
      moving(WAITING, { later: [[_, 2]] }),
      'wrong number of owners for later waves',
    ],
    ['later owners for only some slots', waiting(1, [_]), 'wrong number of owners for later waves'],
    ['a later owner of a slot that moves', waiting(0, [2, _]), 'a slot that moves twice'],
    ['a later owner past the last member', waiting(0, [_, 4]), 'transition replica outside the members'],
    ['a later owner that owns a slot', waiting(1, [_, 1]), 'a node has two slots of a vnode'],
    ['a later owner that is a transition replica', waiting(0, [_, 3]), 'a node has two slots of a vnode'],
    ['an added slot without a node', row(GROWING, 1, [_, _, _]), 'a slot without an owner'],
    [
      'a slot added in the switching phase',
      moving(GROWING, { phase: 'switching' }),
      'a slot without an owner',
    ],
  ])('a topology with %s is refused by validation, decoding and Ring', (__, topology, error) => {
    expect(validateTopology(topology)).toBe(error);
    expect(() => decodeTopology(encodeTopology(topology))).toThrow(new DecodeError(`topology: ${error}`));
    expect(() => new Ring(topology, KEY)).toThrow(error);
  });

  it('a topology has at most 255 members, so that every index fits a byte beside NO_NODE', () => {
    const crowd = (count: number): Topology => ({
      ...OWNED,
      members: Array.from({ length: count }, (__, i) => member(`n${String(i).padStart(3, '0')}`, i)),
      owners: [[NODES_MAX - 1, 0]],
    });
    expect(validateTopology(crowd(NODES_MAX))).toBeUndefined();
    expect(decodeTopology(encodeTopology(crowd(NODES_MAX)))).toEqual(crowd(NODES_MAX));
    expect(validateTopology(crowd(NODES_MAX + 1))).toBe('too many members');
  });

  it('corrupt topology bytes are refused or decode to another valid topology', () => {
    for (const topology of Object.values(VALID)) {
      const bytes = encodeTopology(topology);
      for (const prefix of truncations(bytes))
        expect(readOrRefusal(() => decodeTopology(prefix))).toBeInstanceOf(DecodeError);
      for (const flipped of bitFlips(bytes)) {
        const read = readOrRefusal(() => decodeTopology(flipped));
        if (read instanceof DecodeError) continue;
        expect(read).not.toEqual(topology);
        expect(validateTopology(read)).toBeUndefined();
        expect(encodeTopology(read)).toEqual(flipped);
      }
    }
  });
});

describe('Ring', () => {
  const ring = (topology: Topology) => new Ring(topology, KEY);
  const vnodes = [0, 1, 2, 3];

  it('a ring without a move has no transition replicas', () => {
    const owned = ring(OWNED);
    expect(owned.isMoving).toBe(false);
    expect(vnodes.map((vnode) => owned.transitionReplicas(vnode))).toEqual([[], [], [], []]);
    expect(vnodes.map((vnode) => owned.writeReplicas(vnode))).toEqual(
      vnodes.map((vnode) => owned.owners(vnode)),
    );
    expect(owned.slots).toBe(2);
  });

  it('a moving ring has a transition replica for each moving slot', () => {
    const filling = ring(FILLING);
    expect(filling.isMoving).toBe(true);
    expect(filling.transitionReplicas(0)).toEqual(['d', undefined]);
    expect(filling.transitionReplicas(1)).toEqual([undefined, undefined]);
    expect(filling.transitionReplicas(3)).toEqual([undefined, 'd']);
    expect(filling.owners(0)).toEqual(['a', 'b']);
    expect(ring(SWITCHING).owners(0)).toEqual(['d', 'b']);
    expect(ring(SWITCHING).transitionReplicas(0)).toEqual(['a', undefined]);
  });

  it('the write replicas are the owners and transition replicas, and are the same in both phases', () => {
    expect(vnodes.map((vnode) => ring(FILLING).writeReplicas(vnode))).toEqual([
      ['a', 'b', 'd'],
      ['b', 'c'],
      ['c', 'a'],
      ['a', 'b', 'd'],
    ]);
    for (const vnode of vnodes) {
      expect(ring(SWITCHING).writeReplicas(vnode).toSorted()).toEqual(
        ring(FILLING).writeReplicas(vnode).toSorted(),
      );
    }
  });

  it('a node has the same slot as owner and as transition replica, and other nodes have none', () => {
    const slots = (topology: Topology) =>
      vnodes.map((vnode) => ['a', 'b', 'c', 'd', 'e'].map((name) => ring(topology).slotOf(vnode, name)));
    expect(slots(FILLING)).toEqual([
      [0, 1, -1, 0, -1],
      [-1, 0, 1, -1, -1],
      [1, -1, 0, -1, -1],
      [0, 1, -1, 1, -1],
    ]);
    expect(slots(SWITCHING)).toEqual(slots(FILLING));
    expect(ring(FILLING).slotOf(4, 'a')).toBe(-1);
  });

  it('isOwner is true for the nodes that are read, not for transition replicas', () => {
    expect(ring(FILLING).isOwner(0, 'a')).toBe(true);
    expect(ring(FILLING).isOwner(0, 'd')).toBe(false);
    expect(ring(SWITCHING).isOwner(0, 'a')).toBe(false);
    expect(ring(SWITCHING).isOwner(0, 'd')).toBe(true);
    expect(ring(FILLING).isOwner(0, 'e')).toBe(false);
    expect(ring(FILLING).isOwner(4, 'a')).toBe(false);
  });

  it('a ring counts a slot that is being added and has no owner yet', () => {
    const growing = ring(GROWING);
    expect(growing.slots).toBe(3);
    expect(growing.owners(0)).toEqual(['a', 'b']);
    expect(growing.transitionReplicas(0)).toEqual([undefined, undefined, 'd']);
    expect(growing.slotOf(0, 'd')).toBe(2);
    expect(growing.writeReplicas(1)).toEqual(['b', 'a', 'd']);
    expect(ring(OWNED).slots).toBe(2);
    expect(ring(FILLING).slots).toBe(2);
    expect(ring(SWITCHING).slots).toBe(2);
  });

  it('a topology digest changes with the phase and with the key', () => {
    const digests = [
      ring(OWNED),
      ring(FILLING),
      ring(SWITCHING),
      new Ring(OWNED, sipKey(new Uint8Array(16).fill(1))),
    ];
    expect(new Set(digests.map(({ digest }) => digest)).size).toBe(4);
    expect(ring(decodeTopology(ring(FILLING).bytes)).digest).toBe(ring(FILLING).digest);
  });
});
