import { must } from '@circlet/shared/assert.ts';
import { emptyState } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import { beginChange, finishChange, switchReads } from '@circlet/shared/placement/change.ts';
import { foundTopology } from '@circlet/shared/ring/founding.ts';
import { encodeTopology } from '@circlet/shared/ring/topology.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed } from '../scenarios/story.ts';
import { Copies, type Held } from './copies.ts';
import { KeyLedger } from './key-ledger.ts';
import { Losses } from './losses.ts';
import { Placement } from './placement.ts';
import { Refills } from './refills.ts';
import { Tellings } from './tellings.ts';

const KEY = keyNamed('k');
const NAME = latin1(KEY);
const WRITE = 'w'.repeat(16);

/** Owners a, b and c of one key, and one write, acknowledged with two copies, that `holders` have. */
function written(...holders: readonly string[]) {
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
    lifeOf: (pod: string) => pod,
    leadsUntilMs: () => 0,
    monoMs: () => 0,
    tellings: new Tellings(new Map([[0, KEY]])),
    coordinators: () => [],
    gaveUpDisk: () => undefined,
  };
  const copies = new Copies(options);
  const losses = new Losses(copies, options);
  const members = ['a', 'b', 'c'].map((name) => ({ name, zone: 'z', weight: 1 }));
  const disks = [1, 2, 3].map((n) => n.toString(16).padStart(32, '0'));
  const whole = { cluster: 'sim', vnodes: 2, replicas: 3, members };
  const founded = foundTopology(sipKey(new Uint8Array(16)), whole, disks);
  copies.topologies.recorded('a', encodeTopology(founded));
  const by = { name: 'd', zone: 'z', weight: 1, disk: '9'.repeat(32) };
  const filling = beginChange(founded, { kind: 'replace', name: 'c', isDead: false, by });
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
  for (const pod of holders) take(pod);
  ledger.conclude(record, 'ok', 10, 2, 2);
  return {
    record,
    blamed,
    take,
    /** The slot of c, to d. */
    move: (phase: 'filling' | 'switching') =>
      copies.topologies.recorded('a', encodeTopology(phase === 'filling' ? filling : switchReads(filling))),
    hint: (pod: string, owed: number) => copies.diskOf(pod).hints.set(NAME, { ...HELD, owed }),
    placement: new Placement(copies, losses, options),
    refills: new Refills(copies, losses, options),
    losses,
    clock,
    /** By no fault that anybody knows of. */
    vanish: (pod: string) => copies.diskOf(pod).rows.delete(NAME),
    putBack: (pod: string) => losses.ofDisk(pod, () => void copies.diskOf(pod).rows.delete(NAME), true),
    /** Of a coordinator that knows only of the founding, when c knows that d has its slot for good, or does not. */
    acknowledge: (isKnownToC: boolean) => {
      const ring = must(copies.topologies.newest, 'it is founded');
      if (isKnownToC) copies.topologies.recorded('c', encodeTopology(finishChange(switchReads(filling))));
      new Placement(copies, losses, options).acknowledged(KEY, record, { any: 2, owners: 0 }, 0, [ring]);
    },
    lose: (pod: string) => losses.ofDisk(pod, () => void copies.diskOf(pod).rows.delete(NAME), false),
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
const HELD: Held = {
  state: { ...emptyState, siblings: [SIBLING] },
  changedIn: 0,
  digest: '',
  owed: 0,
  covered: [],
  isSuspect: false,
  bytes: new Uint8Array(),
};

describe('a disk that is lost', () => {
  it('takes its own copy of a write, and excuses nobody who has another', () => {
    const { record, lose } = written('a', 'b', 'c');
    lose('a');
    expect(record).toMatchObject({ copies: 2, isLost: false });
    lose('b');
    expect(record).toMatchObject({ copies: 1, isLost: false });
    lose('c');
    expect(record).toMatchObject({ copies: 0, isLost: true });
  });

  it('takes no more than there was when another had been repaired before', () => {
    const { record, lose, take } = written('a', 'b');
    lose('a');
    take('a');
    lose('b');
    expect(record).toMatchObject({ copies: 1, isLost: false });
  });

  it('leaves one copy where one hint is left, for however many owners that is (seed 906705)', () => {
    const { record, hint, lose, placement, blamed } = written('a');
    hint('b', 0b111);
    lose('a');
    placement.changedOwners();
    expect([record.copies, blamed]).toEqual([1, []]);
  });

  it('excuses nobody who had made one copy of two, when it had none itself', () => {
    const { hint, lose, placement, blamed } = written();
    hint('b', 0b111);
    lose('a');
    placement.changedOwners();
    expect(blamed).toEqual(['I10 w is on 1 disks now, and 2 acknowledged it']);
  });

  it.each([
    { phase: 'filling', with: ['c'], lost: ['a'], copies: 1 },
    { phase: 'filling', with: ['c', 'd'], lost: ['a'], copies: 2 },
    { phase: 'filling', with: ['c'], lost: ['a', 'b'], copies: 1 },
    { phase: 'switching', with: ['d'], lost: ['a'], copies: 2 },
    { phase: 'switching', with: ['d'], lost: ['a', 'b'], copies: 1 },
  ] as const)(
    'leaves $copies owed when $lost go, and of a pair that is $phase $with have it (seed 928394)',
    (each) => {
      const { record, move, lose } = written('a', 'b', ...each.with);
      move(each.phase);
      for (const pod of each.lost) lose(pod);
      expect(record).toMatchObject({ copies: each.copies, outcome: 'ok' });
    },
  );

  it('leaves others to blame for what they have no more when owners change, or who drops the last copy (I10)', () => {
    const { lose, vanish, placement, blamed } = written('a', 'b', 'c');
    lose('a');
    placement.changedOwners();
    placement.dropped('d', KEY, HELD);
    expect(blamed).toEqual([]);
    vanish('b');
    placement.changedOwners();
    expect(blamed).toEqual(['I10 w is read from 1 slots now, and 2 acknowledged it']);
    vanish('c');
    placement.dropped('d', KEY, HELD);
    expect(blamed.slice(1)).toEqual(['I10 d drops w, which no owner has']);
  });
});

describe('a disk that is put back to before a write', () => {
  it('is one owner less that shows it, though a hint for it has the write (seed 1016119)', () => {
    const { record, hint, putBack } = written('a', 'b');
    hint('c', 0b111);
    putBack('a');
    expect(record).toMatchObject({ okOwners: 1, copies: 2 });
  });

  it.each([
    { with: ['a', 'b'], owners: 1 },
    { with: ['a', 'b', 'c'], owners: 2 },
  ])('leaves $owners that have to show it when $with had it, however often that happens', (each) => {
    const { record, putBack } = written(...each.with);
    putBack('a');
    putBack('a');
    expect(record.okOwners).toBe(each.owners);
  });

  it('excuses no strict read when it never had it, is no owner, or is found out', () => {
    const { record, lose, putBack } = written('a', 'b', 'd');
    putBack('c');
    putBack('d');
    lose('a');
    expect(record.okOwners).toBe(2);
  });
});

describe('a write that two owners are to have when it is acknowledged (seed 1006577)', () => {
  const short = ['I6 w is acknowledged with 1 copies of 2'];
  it.each([
    { how: 'may be with the heir of one that has dropped it', with: ['a', 'd'], isKnown: true, blames: [] },
    { how: 'has to be with that heir', with: ['a'], isKnown: true, blames: short },
    { how: 'has to be with one that knows of no heir', with: ['a', 'd'], isKnown: false, blames: short },
  ])('$how', (each) => {
    const { acknowledge, blamed } = written(...each.with);
    acknowledge(each.isKnown);
    expect(blamed).toEqual(each.blames);
  });
});

describe('a pod that is refilled without what others had', () => {
  it.each([
    { what: 'that key', key: KEY, blames: [] },
    {
      what: 'another key',
      key: keyNamed('other'),
      blames: ['I14 a is refilled without w, which others had'],
    },
  ])('is excused only by a later loss of the same key: $what', ({ key, blames }) => {
    const { blamed, clock, losses, refills } = written('b', 'c');
    refills.isWiped('a');
    clock.ms++;
    losses.ofRow('b', key, () => undefined);
    refills.refilled('a');
    expect(blamed).toEqual(blames);
  });
});
