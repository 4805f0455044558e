import { must } from '@circlet/shared/assert.ts';
import { emptyState } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import { beginChange, finishChange, switchReads } from '@circlet/shared/placement/change.ts';
import { foundTopology } from '@circlet/shared/ring/founding.ts';
import { encodeTopology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed } from '../scenarios/story.ts';
import { Copies, type StoredEntry } from './copies.ts';
import { KeyLedger } from './key-ledger.ts';
import { Losses } from './losses.ts';
import { Placement } from './placement.ts';
import { Refills } from './refills.ts';
import { StateTransfers } from './state-transfers.ts';

const KEY = keyNamed('k');
const NAME = latin1(KEY);
const TWO_COPIES = {
  r: 2,
  withoutOwners: 'degrade' as const,
  w: 2,
  pr: 0,
  pw: 0,
  sloppy: true,
  timeoutMs: 1_000,
};
const WRITE = 'w'.repeat(16);

/**
 * Sets up owners a, b and c of one key, and one write that was acknowledged with two copies and is stored on
 * `pods`.
 */
function written(...pods: readonly string[]) {
  const cluster = stored(pods);
  cluster.ledger.conclude(cluster.record, 'ok', 10, 2, 2);
  return cluster;
}

/** The same, before the write has an outcome. */
function stored(pods: readonly string[], replicas = 3) {
  const blamed: string[] = [];
  const clock = { ms: 0 };
  const ledger = new KeyLedger(
    'k',
    (invariant, what) => blamed.push(`${invariant} ${what}`),
    () => 0,
  );
  const options = {
    ledgerOf: (key: Uint8Array) => (latin1(key) === NAME ? ledger : undefined),
    keys: () => [KEY],
    keyAt: () => KEY,
    blame: (invariant: string, what: string) => void blamed.push(`${invariant} ${what}`),
    nowMs: () => clock.ms,
    bootOf: (pod: string) => pod,
    isOwnActor: () => false,
    leadsUntilMs: () => 0,
    monoMs: () => 0,
    transfers: new StateTransfers(new Map([[0, KEY]])),
    coordinators: () => [],
    onDiskAbandoned: () => undefined,
  };
  const copies = new Copies(options);
  const losses = new Losses(copies, options);
  const members = ['a', 'b', 'c'].map((name) => ({ name, zone: 'z', weight: 1 }));
  const disks = [1, 2, 3].map((n) => n.toString(16).padStart(32, '0'));
  const founding = { cluster: 'sim', vnodes: 2, replicas, members };
  const founded = foundTopology(sipKey(new Uint8Array(16)), founding, disks);
  copies.topologies.recorded('a', encodeTopology(founded));
  const by = { name: 'd', zone: 'z', weight: 1, disk: '9'.repeat(32) };
  const filling = () => beginChange(founded, { kind: 'replace', name: 'c', isDead: false, by });
  const record = ledger.attempt({
    writeId: WRITE,
    name: 'w',
    deleted: false,
    isElement: false,
    check: 0,
    sent: undefined,
    readsFirst: false,
    deadlineMs: 1_000,
  });
  const take = (pod: string) => copies.diskOf(pod).rows.set(NAME, HELD);
  for (const pod of pods) take(pod);
  return {
    ledger,
    owners: copies.ownersOf(KEY),
    record,
    blamed,
    take,
    /** Moves the slot of c to d. */
    move: (phase: 'filling' | 'switching') =>
      copies.topologies.recorded(
        'a',
        encodeTopology(phase === 'filling' ? filling() : switchReads(filling())),
      ),
    hint: (pod: string, hintSlots: number) => copies.diskOf(pod).hints.set(NAME, { ...HELD, hintSlots }),
    placement: new Placement(copies, losses, options),
    refills: new Refills(copies, losses, options),
    losses,
    clock,
    /** Removes a row without any fault that would explain it. */
    vanish: (pod: string) => copies.diskOf(pod).rows.delete(NAME),
    putBack: (pod: string) => {
      losses.loseDisk(pod, () => void copies.diskOf(pod).rows.delete(NAME));
      losses.onServedUnaware(pod);
    },
    /**
     * Acknowledges the write at a coordinator that still has the founding topology. `isKnownToC`: c knows
     * that its slot has moved to d.
     */
    acknowledge: (isKnownToC: boolean) => {
      const ring = must(copies.topologies.newest, 'the cluster is founded');
      if (isKnownToC) copies.topologies.recorded('c', encodeTopology(finishChange(switchReads(filling()))));
      new Placement(copies, losses, options).checkAcknowledged(KEY, record, TWO_COPIES, 0, [ring]);
    },
    lose: (pod: string) => losses.loseDisk(pod, () => void copies.diskOf(pod).rows.delete(NAME)),
  };
}

const SIBLING = {
  writeId: WRITE,
  dots: [],
  deleted: false,
  writtenAtMs: 0,
  check: 0,
  body: new Uint8Array(),
};
const HELD: StoredEntry = {
  state: { ...emptyState, siblings: [SIBLING] },
  changedIn: 0,
  digest: '',
  hintSlots: 0,
  stamp: 0,
  covered: [],
  isSuspect: false,
  bytes: new Uint8Array(),
};

describe('the rule "destroyed copy"', () => {
  it('excuses each copy that a fault destroys, and the write with its last one', () => {
    const { record, lose } = written('a', 'b');
    lose('a');
    expect(record).toMatchObject({ copies: 1, isLost: false });
    lose('b');
    expect(record).toMatchObject({ copies: 0, isLost: true });
  });

  it('does not excuse a copy that a spare one replaces', () => {
    const { record, lose } = written('a', 'b', 'c');
    lose('a');
    expect(record).toMatchObject({ copies: 2, isLost: false });
  });

  it('does not excuse a copy that has been repaired since its loss', () => {
    const { record, lose, take } = written('a', 'b');
    lose('a');
    take('a');
    take('c');
    lose('b');
    expect(record).toMatchObject({ copies: 2, isLost: false });
  });
});

describe('the rule "damaged slot"', () => {
  it.each([
    { does: 'excuses', lost: 'd', whose: 'has lost its disk', copies: 1 },
    { does: 'does not excuse', lost: 'b', whose: 'is only not filled yet', copies: 2 },
  ])('$does the copy of a moving slot whose transition replica $whose', ({ lost, copies }) => {
    const { record, move, lose } = written('a', 'c');
    move('filling');
    lose(lost);
    expect(record.copies).toBe(copies);
  });
});

describe('the rule "unfilled slot"', () => {
  it('excuses a destroyed copy although the old owner of a filling slot has a spare one', () => {
    const { record, move, lose } = written('a', 'b', 'c');
    move('filling');
    lose('a');
    expect(record.copies).toBe(1);
  });

  it.each([
    {
      what: 'a copy if the new owner has the spare one too',
      phase: 'filling',
      with: ['c', 'd'],
      lost: ['a'],
      copies: 2,
    },
    { what: 'a copy once reads have switched', phase: 'switching', with: ['d'], lost: ['a'], copies: 2 },
    { what: 'the last copy', phase: 'filling', with: ['c'], lost: ['a', 'b'], copies: 1 },
  ] as const)('does not excuse $what', (each) => {
    const { record, move, lose } = written('a', 'b', ...each.with);
    move(each.phase);
    for (const pod of each.lost) lose(pod);
    expect(record).toMatchObject({ copies: each.copies, outcome: 'ok' });
  });
});

describe('the rule "forgetful owner"', () => {
  it('excuses an owner that was rolled back, even if a hint for it has the write', () => {
    const { record, hint, putBack: rollBack } = written('a', 'b');
    hint('c', 0b111);
    rollBack('a');
    expect(record).toMatchObject({ okOwners: 1, copies: 2 });
  });

  it.each([
    { what: 'the same owner twice', with: ['a', 'b'], owners: 1 },
    { what: 'an owner that a spare one replaces', with: ['a', 'b', 'c'], owners: 2 },
  ])('does not excuse $what', (each) => {
    const { record, putBack: rollBack } = written(...each.with);
    rollBack('a');
    rollBack('a');
    expect(record.okOwners).toBe(each.owners);
  });

  it('does not excuse a node that detects its loss, never had the write, or is no owner', () => {
    const { record, lose, putBack: rollBack } = written('a', 'b', 'd');
    lose('a');
    rollBack('c');
    rollBack('d');
    expect(record.okOwners).toBe(2);
  });
});

describe('the rule "only a hint left"', () => {
  it.each([
    { does: 'excuses', replicas: 1, okOwners: 0 },
    { does: 'does not excuse', replicas: 2, okOwners: 1 },
  ])('$does the one owner that had the write when N is $replicas', ({ replicas, okOwners }) => {
    const { ledger, record, owners, take, hint, lose } = stored([], replicas);
    const owner = must(owners[0], 'an owner');
    take(owner);
    hint(
      must(
        ['a', 'b', 'c'].find((pod) => !owners.includes(pod)),
        'a fallback',
      ),
      0b1,
    );
    ledger.conclude(record, 'ok', 10, 1, 1);
    lose(owner);
    expect(record).toMatchObject({ okOwners, copies: 1 });
  });
});

describe('the rule "forgetful owner under the other N"', () => {
  it.each([
    { does: 'excuses', fault: 'putBack', how: 'serves unaware of its loss', owners: 1 },
    { does: 'does not excuse', fault: 'lose', how: 'detects its loss', owners: 2 },
  ] as const)('$does a node that $how', ({ fault, owners }) => {
    const cluster = stored(['a', 'b', 'd']);
    cluster.ledger.conclude(cluster.record, 'ok', 10, 2, 2, { owners: 2, copies: 2 });
    cluster[fault]('d');
    expect(cluster.record).toMatchObject({ okOwners: 2, otherSide: { owners } });
  });
});

describe('the rule "acknowledgement in flight"', () => {
  it.each([
    { does: 'excuses the copy and the owner', fault: 'putBack', pod: 'a', copies: 1, okOwners: 1 },
    {
      does: 'does not excuse the owner if it detects the loss',
      fault: 'lose',
      pod: 'a',
      copies: 1,
      okOwners: 2,
    },
    { does: 'does not excuse a node without the write', fault: 'putBack', pod: 'c', copies: 2, okOwners: 2 },
  ] as const)('after a fault before the response, it $does', ({ fault, pod, copies, okOwners }) => {
    const cluster = stored(['a', 'b']);
    cluster[fault](pod);
    cluster.ledger.conclude(cluster.record, 'ok', 10, 2, 2);
    expect(cluster.record).toMatchObject({ copies, okOwners });
  });
});

describe('the rule "unacknowledged write"', () => {
  it.each([
    { does: 'excuses a write whose last copy is destroyed', on: ['a'], isLost: true },
    { does: 'does not excuse a write that has another copy', on: ['a', 'b'], isLost: false },
  ])('$does', ({ on, isLost }) => {
    const { record, lose } = stored(on);
    lose('a');
    expect(record.isLost).toBe(isLost);
  });
});

describe('lost disks', () => {
  it('one remaining hint counts as one copy, however many slots it is for', () => {
    const { record, hint, lose, placement, blamed } = written('a');
    hint('b', 0b111);
    lose('a');
    placement.checkOwnerChange();
    expect(record.copies).toBe(1);
    expect(blamed).toEqual([]);
  });

  it('losing a disk that had no copy does not excuse two copies on one disk', () => {
    const { hint, lose, placement, blamed } = written();
    hint('b', 0b111);
    lose('a');
    placement.checkOwnerChange();
    expect(blamed).toEqual(['I10 w is now on 1 disks, but 2 copies were acknowledged']);
  });

  it('after a disk loss, other missing copies and dropping the last copy are still violations (I10)', () => {
    const { lose, vanish, placement, blamed } = written('a', 'b', 'c');
    lose('a');
    placement.checkOwnerChange();
    placement.checkDropped('d', KEY, HELD);
    expect(blamed).toEqual([]);
    vanish('b');
    placement.checkOwnerChange();
    expect(blamed).toEqual(['I10 w is now on 1 slots, but 2 copies were acknowledged']);
    vanish('c');
    placement.checkDropped('d', KEY, HELD);
    expect(blamed.slice(1)).toEqual(['I10 d dropped w, which no owner has']);
  });
});

describe('acknowledgements during a move', () => {
  const short = ['I6 w was acknowledged with 1 of 2 copies'];
  it.each([
    {
      how: 'the new owner counts when the old owner has dropped the write',
      with: ['a', 'd'],
      isKnown: true,
      blames: [],
    },
    {
      how: 'the new owner must have the write that the old owner dropped',
      with: ['a'],
      isKnown: true,
      blames: short,
    },
    {
      how: 'the new owner does not count while the old owner is unaware of the move',
      with: ['a', 'd'],
      isKnown: false,
      blames: short,
    },
  ])('$how', (each) => {
    const { acknowledge, blamed } = written(...each.with);
    acknowledge(each.isKnown);
    expect(blamed).toEqual(each.blames);
  });
});

describe('incomplete refills', () => {
  it.each([
    { what: 'that key', key: KEY, blames: [] },
    {
      what: 'another key',
      key: keyNamed('other'),
      blames: ['I14 a was refilled without w, which other owners had'],
    },
  ])('an incomplete refill is excused only by a later loss of the same key: $what', ({ key, blames }) => {
    const { blamed, clock, losses, refills } = written('b', 'c');
    refills.onWiped('a');
    clock.ms++;
    losses.loseRow('b', key, () => undefined);
    refills.onRefilled('a');
    expect(blamed).toEqual(blames);
  });
});
