import { type Context, emptyContext } from '@circlet/shared/causality/context.ts';
import { historyOf } from '@circlet/shared/causality/history.ts';
import { describe, expect, it } from 'vitest';
import { type HeldContext, KeyLedger, type WriteRecord } from './key-ledger.ts';
import { Bits } from './bits.ts';

const ACTOR = 'n1.AAAAAAAAAAA.1';
const NO_CLAIM = { atLeast: undefined, required: undefined, dead: undefined };

/** Returns a ledger for one key, and the violations that it reports. */
function ledgerOfOneKey(lastReapEpoch = 0) {
  const blamed: string[] = [];
  const ledger = new KeyLedger(
    'k',
    (invariant, what) => blamed.push(`${invariant} ${what}`),
    () => lastReapEpoch,
  );
  /** Records a write and gives it the next dot. */
  const write = (name: string, sent?: HeldContext, deleted = false): WriteRecord => {
    const record = ledger.attempt({
      writeId: name.padEnd(16, '-'),
      name,
      deleted,
      isElement: false,
      check: 0,
      sent,
      readsFirst: false,
      deadlineMs: 1_000,
    });
    ledger.recordDot(record, ACTOR, record.index + 1, 10);
    return record;
  };
  return { ledger, blamed, write };
}

/** Returns the context of a client that has seen these writes. */
function held(...seen: readonly WriteRecord[]): HeldContext {
  return { context: covering(...seen), seen: Bits.of(...seen.map(({ index }) => index)) };
}

function covering(...records: readonly WriteRecord[]): Context {
  return {
    ...emptyContext,
    history: historyOf(records.map(({ index }) => ({ actor: ACTOR, counter: index + 1 }))),
  };
}

describe('violations', () => {
  it('the ledger reports an acknowledged write that is neither stored nor superseded at the end (I1)', () => {
    const { ledger, blamed, write } = ledgerOfOneKey();
    const a = write('a');
    ledger.conclude(a, 'ok', 20, 2, 2);
    const b = write('b', held(a));
    ledger.checkFinalState([b.writeId]);
    expect(blamed).toEqual([]);
    ledger.checkFinalState([]);
    expect(blamed).toEqual(['I1 k: a was acknowledged and is lost']);
  });

  it('the ledger reports a strict read that returns a superseded write (I2) or misses an acknowledged one (I6)', () => {
    const { ledger, blamed, write } = ledgerOfOneKey();
    const a = write('a');
    const b = write('b', held(a));
    ledger.conclude(b, 'ok', 20, 2, 2);
    const claim = ledger.claim(undefined, 2, 3);
    ledger.afterGet([b.writeId], covering(a, b), claim, 'a get');
    // A read from one owner may reach any of the three, so it has no guarantee.
    ledger.afterGet([a.writeId], covering(a), ledger.claim(undefined, 1, 3), 'a get');
    expect(blamed).toEqual([]);
    ledger.afterGet([a.writeId], covering(a), claim, 'a get');
    expect(blamed).toEqual([
      'I2 k: a get returned a, which had been superseded',
      'I6 k: a get, a strict read, lacks b, which was acknowledged earlier',
    ]);
  });

  it('the ledger reports a deleted value that returns after its tombstone was reaped (I2)', () => {
    const { ledger, blamed, write } = ledgerOfOneKey();
    const a = write('a');
    ledger.conclude(a, 'ok', 20, 2, 2);
    const before = ledger.claim(undefined, undefined, 3);
    const gone = write('gone', held(a), true);
    ledger.conclude(gone, 'ok', 30, 2, 2);
    ledger.reaped.addAll(Bits.of(a.index, gone.index));
    ledger.checkFinalState([]);
    ledger.afterGet([a.writeId], covering(a), before, 'an earlier get');
    ledger.afterGet([gone.writeId], covering(a, gone), ledger.claim(undefined, undefined, 3), 'a get');
    expect(blamed).toEqual([]);
    ledger.afterGet([a.writeId], covering(a), ledger.claim(undefined, undefined, 3), 'a get');
    ledger.checkFinalState([a.writeId]);
    expect(blamed).toEqual([
      'I2 k: a get returned a, whose tombstone has been reaped',
      'I2 k: a is in the final state, but had been superseded',
    ]);
  });

  it('the ledger reports one write that appears as two siblings (I4)', () => {
    const { ledger, blamed, write } = ledgerOfOneKey();
    const a = write('a');
    ledger.afterGet([a.writeId, a.writeId], covering(a), NO_CLAIM, 'a get');
    expect(blamed).toEqual(['I4 k: a get has one write as two siblings']);
  });

  it('the ledger reports a false sibling, and a context that covers unseen writes (I4)', () => {
    const { ledger, blamed, write } = ledgerOfOneKey();
    const a = write('a');
    const b = write('b', held(a));
    const c = write('c');
    ledger.afterGet([a.writeId, b.writeId], covering(a, b), NO_CLAIM, 'a get');
    ledger.afterGet([b.writeId], covering(a, b, c), NO_CLAIM, 'a get');
    ledger.afterPut(c, { ...emptyContext, history: historyOf([{ actor: ACTOR, counter: 9 }]) }, undefined);
    expect(blamed).toEqual([
      'I4 k: a get has a beside b, which supersedes it',
      'I4 k: a get covers c, which the client has not seen',
      'I4 k: the response to c covers 1 dots that were never issued',
    ]);
  });

  it('the ledger reports a context that supersedes the id of an unseen write (I4)', () => {
    const { ledger, blamed, write } = ledgerOfOneKey();
    const [a, b] = [write('a'), write('b')];
    const superseding = (...records: readonly WriteRecord[]) => ({
      ...covering(a),
      writes: records.map(({ writeId }) => ({ writeId, singleAttempt: false })),
    });
    ledger.afterGet([a.writeId], superseding(a), NO_CLAIM, 'a get');
    expect(blamed).toEqual([]);
    ledger.afterGet([a.writeId], superseding(a, b), NO_CLAIM, 'a get');
    expect(blamed).toEqual(['I4 k: a get supersedes b, which the client has not seen']);
  });

  it('the ledger reports a read older than its session, and a context that shrank (I5)', () => {
    const { ledger, blamed, write } = ledgerOfOneKey();
    const a = write('a');
    const b = write('b');
    ledger.afterGet([b.writeId], covering(b), { ...NO_CLAIM, atLeast: held(a) }, 'a get');
    expect(blamed).toEqual([
      'I5 k: a get covers less than the context it was sent with',
      'I5 k: a get lacks a, which its session had seen',
    ]);
  });

  it('the ledger reports a dot shared by two writes (I9), and a dot minted after the deadline (I11)', () => {
    const { ledger, blamed, write } = ledgerOfOneKey();
    const a = write('a');
    const b = write('b');
    ledger.recordDot(b, ACTOR, a.index + 1, 10);
    ledger.recordDot(a, ACTOR, 3, 1_500);
    expect(blamed).toEqual([
      `I9 k: dot ${ACTOR}@1 identifies both b and a`,
      'I11 k: a got a dot 500 ms after its deadline',
    ]);
  });

  it('the ledger reports a write with outcome "none" that is stored or read (I12)', () => {
    const { ledger, blamed, write } = ledgerOfOneKey();
    const a = write('a');
    ledger.conclude(a, 'none', 20);
    ledger.afterGet([a.writeId], covering(a), NO_CLAIM, 'a get');
    expect(blamed).toEqual([
      'I12 k: a got outcome "none", but is on a disk',
      'I12 k: a get returned a, which got outcome "none"',
    ]);
  });

  it('the ledger reports a value that no client wrote (I14)', () => {
    const { ledger, blamed } = ledgerOfOneKey();
    ledger.checkFinalState(['?'.repeat(16)]);
    expect(blamed).toEqual(['I14 k: the final state has 3f3f3f3f, which no client wrote']);
  });
});

describe('exemptions', () => {
  it('the ledger accepts the loss of a write only when all of its promised copies were lost', () => {
    const { ledger, blamed, write } = ledgerOfOneKey();
    const a = write('a');
    ledger.conclude(a, 'ok', 20, 2, 2);
    ledger.weaken(a, { copies: 1, owners: 2, lost: false });
    ledger.checkFinalState([]);
    expect(blamed).toHaveLength(1);
    ledger.weaken(a, { copies: 0, owners: 1, lost: true });
    ledger.checkFinalState([]);
    expect(blamed).toHaveLength(1);
  });

  it('the ledger deducts copies lost during an attempt, and requires them again after a successful retry', () => {
    const { ledger, write } = ledgerOfOneKey();
    const a = write('a');
    Object.assign(a.lostSince, { copies: 1, owners: 1 });
    ledger.conclude(a, 'ok', 20, 2, 2);
    expect(a).toMatchObject({ copies: 1, okOwners: 1 });
    write('a');
    ledger.conclude(a, 'ok', 30, 2, 2);
    expect(a).toMatchObject({ copies: 2, okOwners: 2, promised: 2 });
    const b = write('b');
    Object.assign(b.lostSince, { copies: 2, owners: 0 });
    ledger.conclude(b, 'ok', 20, 2, 2);
    expect(b).toMatchObject({ copies: 0, outcome: 'unknown', isLost: true });
    write('b');
    ledger.conclude(b, 'ok', 30, 2, 2);
    expect(b).toMatchObject({ copies: 2, outcome: 'ok', isLost: false });
  });

  it('the ledger accepts the absence of a write with unknown outcome', () => {
    const { ledger, blamed, write } = ledgerOfOneKey();
    ledger.conclude(write('a'), 'unknown', 20);
    ledger.checkFinalState([]);
    expect(blamed).toEqual([]);
  });

  it('the ledger accepts and counts a write that only a write of unknown outcome superseded', () => {
    const { ledger, blamed, write } = ledgerOfOneKey();
    const a = write('a');
    const b = write('b', held(a));
    ledger.conclude(a, 'ok', 20, 2, 2);
    ledger.conclude(b, 'unknown', 20);
    ledger.checkFinalState([b.writeId]);
    expect(ledger.excusedByUnknown).toBe(1);
    expect(blamed).toEqual([]);
    ledger.conclude(b, 'ok', 30, 2, 2);
    ledger.checkFinalState([b.writeId]);
    expect(ledger.excusedByUnknown).toBe(0);
    expect(blamed).toEqual([]);
  });

  it('the ledger accepts a write both beside and superseded by one whose retry had read more', () => {
    const { ledger, blamed, write } = ledgerOfOneKey();
    const a = write('a');
    const b = ledger.attempt({
      writeId: 'b'.padEnd(16, '-'),
      name: 'b',
      deleted: true,
      isElement: false,
      check: 0,
      sent: undefined,
      readsFirst: true,
      deadlineMs: 1_000,
    });
    ledger.resolve(b, emptyContext);
    ledger.resolve(b, covering(a));
    ledger.checkFinalState([a.writeId, b.writeId]);
    const successor = write('c', ledger.afterPut(b, emptyContext, undefined));
    ledger.checkFinalState([a.writeId, successor.writeId]);
    ledger.conclude(a, 'ok', 20, 2, 2);
    ledger.checkFinalState([b.writeId]);
    expect(blamed).toEqual([]);
  });
});

describe('session reads in a later epoch (I5)', () => {
  it.each([
    { why: 'it saw the lost write and a reap round followed', isSeen: true, lastReapEpoch: 2, blames: 0 },
    { why: 'there was no reap round', isSeen: true, lastReapEpoch: 0, blames: 1 },
    {
      why: 'the last reap round was before it saw the lost write',
      isSeen: true,
      lastReapEpoch: 1,
      blames: 1,
    },
    { why: 'it saw only the write that the lost one superseded', isSeen: false, lastReapEpoch: 2, blames: 1 },
  ])(
    'a session read that misses a write counts as $blames violations when $why',
    ({ isSeen, lastReapEpoch, blames }) => {
      const { ledger, blamed, write } = ledgerOfOneKey(lastReapEpoch);
      const a = write('a');
      ledger.conclude(a, 'ok', 10, 3, 3);
      const b = write('b', held(a));
      ledger.conclude(b, 'unknown', 20);
      b.isLost = true;
      const { context, seen } = isSeen ? held(a, b) : held(a);
      const atLeast = { context: { ...context, epoch: 1 }, seen };
      ledger.afterGet([], { ...emptyContext, epoch: 2 }, { ...NO_CLAIM, atLeast }, 'a get');
      expect(blamed.filter((each) => each.includes('which its session had seen'))).toHaveLength(blames);
    },
  );
});
