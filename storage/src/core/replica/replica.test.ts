import { assert } from '@circlet/shared/assert.ts';
import { contextWith, emptyContext } from '@circlet/shared/causality/context.ts';
import { type Dot, makeActor } from '@circlet/shared/causality/dot.ts';
import { historyOf, lastCounter } from '@circlet/shared/causality/history.ts';
import { emptyState, type KeyState } from '@circlet/shared/causality/key-state.ts';
import { partsOf } from '@circlet/shared/causality/parts.ts';
import { sipKey } from '@circlet/shared/hash/siphash.ts';
import {
  CLOCK_ERROR_MS,
  SUPERSEDED_IDS_MAX,
  SUPERSEDED_IDS_RESERVE,
  TIMEOUT_MS_MAX,
} from '@circlet/shared/protocol/limits.ts';
import { describe, expect, it } from 'vitest';
import {
  type Copy,
  copyOf,
  DIGEST_KEY,
  exchange,
  joined,
  leadOf,
  put,
  Replica,
  seen,
  writeIdOf,
  writes,
} from '../../../testing/one-key.ts';
import { lead, mergeInto } from './replica.ts';
import { decodeRow, encodeRow, stateFields, stateOf } from '../store/row.ts';

const [X, Y, Z] = [copyOf(1), copyOf(2), copyOf(3)];
const tombstone = (n: number) => copyOf(n, { deleted: true, body: new Uint8Array(0) });
const actors = (replica: Replica) => replica.state.history.actors;

describe('minting dots', () => {
  it('a lead counts up within one actor while it keeps the row', () => {
    const a = new Replica('a');
    const dots = [X, Y, Z].map((copy) => put(a, copy).dots);
    const actor = makeActor('a', a.boot, 1);
    expect(dots).toEqual([[{ actor, counter: 1 }], [{ actor, counter: 2 }], [{ actor, counter: 3 }]]);
    expect(a.row.own).toEqual({ actor, last: 3 });
    expect(writes(a.state)).toEqual([1, 2, 3]);
  });

  // @rule 4
  it('a lead starts a new actor for each new row, so that no dot names two writes', () => {
    const a = new Replica('a');
    put(a, X);
    a.bytes = undefined;
    put(a, Y);
    expect(actors(a)).toEqual([makeActor('a', a.boot, 2)]);
  });

  it('a put supersedes only the writes that its context has seen', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    const x = put(a, X);
    put(a, Y, x.returned);
    const z = put(b, Z, x.returned);
    b.merge(a.state);
    expect(writes(b.state)).toEqual([2, 3]);
    expect(z.delta.supersededIds).toEqual([X.writeId]);
  });
});

describe('design principle 3: no dot is issued twice', () => {
  // A leads X and loses its row (a bad checksum, a truncated WAL). B still has X. If A counted from 1 again,
  // Y would get X's dot, and a replica that had seen one write would treat the other as superseded.
  it('an owner that lost its row mints with a new actor, so no write on another replica is superseded', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    b.merge(put(a, X).delta);
    a.bytes = undefined;
    const y = put(a, Y);
    b.merge(y.delta);
    exchange(a, b);
    expect(writes(a.state)).toEqual([1, 2]);
    expect(writes(b.state)).toEqual([1, 2]);
    expect(y.dots).toEqual([{ actor: makeActor('a', a.boot, 2), counter: 1 }]);
  });

  it('an owner with a corrupt row mints a new dot, and the lost write returns from a peer as a sibling', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    const x = put(a, X);
    b.merge(x.delta);
    a.bytes = 'corrupt';
    const y = put(a, Y);
    b.merge(y.delta);
    exchange(a, b);
    expect(writes(a.state)).toEqual([1, 2]);
    expect(y.dots).not.toEqual(x.dots);
  });

  // F leads X for the absent A, hands it off, gets the ack and deletes the row, which is routine. F then
  // leads Y.
  it('the next write of a fallback survives after it has led, handed off and deleted the row', () => {
    const [a, f] = [new Replica('a'), new Replica('f')];
    const x = put(f, X);
    a.merge(f.state, f.singleAttempt);
    f.bytes = undefined;
    const y = put(f, Y);
    a.merge(y.delta);
    expect(writes(a.state)).toEqual([1, 2]);
    expect(y.dots).not.toEqual(x.dots);
  });

  // X is deleted with its context, leaving tombstone T everywhere. A loses the row and leads Z. If A started
  // again at its first dot, B, which has seen that dot superseded, would discard Z for ever (Riak's
  // "doomstone").
  it('a tombstone lost on one replica does not supersede the next write of that replica', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    const x = put(a, X);
    const t = put(a, tombstone(2), x.returned);
    for (const message of [x, t]) b.merge(message.delta);
    a.bytes = undefined;
    b.merge(put(a, Z).delta);
    exchange(a, b);
    expect(writes(a.state)).toEqual([2, 3]);
    expect(writes(b.state)).toEqual([2, 3]);
  });

  // Yesterday's file is restored under a node that has since issued dots 2 and 3.
  it('a replica restored to an older row does not mint old dots again', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    put(a, X);
    const yesterday = a.bytes;
    const since = [put(a, Y), put(a, Z)];
    for (const { delta } of since) b.merge(delta);
    a.bytes = yesterday;
    a.restart();
    const next = put(a, copyOf(4));
    expect(since.flatMap(({ dots }) => dots)).not.toContainEqual(next.dots[0]);
    exchange(a, b);
    expect(writes(a.state)).toEqual([1, 2, 3, 4]);
  });

  // @rule 4
  it('a restarted replica does not continue the actor of its previous boot', () => {
    const a = new Replica('a');
    put(a, X);
    a.restart();
    put(a, Y);
    expect(a.row.own).toEqual({ actor: makeActor('a', a.boot, 1), last: 1 });
    expect(actors(a)).toHaveLength(2);
  });

  it('two processes with one name never issue the same dot, even if one runs on a copy of the disk of the other', () => {
    const [first, second] = [new Replica('a'), new Replica('a')];
    put(first, X);
    second.bytes = first.bytes;
    const dots = [put(first, Y), put(second, Z)].flatMap((each) => each.dots);
    expect(dots[0]).not.toEqual(dots[1]);
    exchange(first, second);
    expect(writes(first.state)).toEqual([1, 2, 3]);
  });

  // Rule 4: the row records dot 1 as the last issued, yet its history contains dot 3. It looks intact and is
  // not.
  // @rule 4
  it('a lead starts a new actor if the history of its row is ahead of the last counter it issued', () => {
    const a = new Replica('a');
    put(a, X);
    const { actor } = a.row.own ?? { actor: '' };
    const ahead = { ...a.state, history: historyOf([1, 2, 3].map((counter) => ({ actor, counter }))) };
    a.bytes = encodeRow({ ...a.row, ...stateFields(DIGEST_KEY, ahead, new Set()) });
    expect(put(a, Y).dots).toEqual([{ actor: makeActor('a', a.boot, 2), counter: 1 }]);
  });

  // The same, but here the client's context shows how far the actor had counted.
  // @rule 4
  it('a lead starts a new actor if the context of the client is ahead of the last counter it issued', () => {
    const a = new Replica('a');
    const x = put(a, X);
    const stale = a.bytes;
    const y = put(a, Y, x.returned);
    a.bytes = stale;
    expect(put(a, Z, y.returned).dots).toEqual([{ actor: makeActor('a', a.boot, 2), counter: 1 }]);
  });

  // Only a reap round removes an actor. Other replicas or clients may still know dots of it that this row
  // does not.
  // @rule 4
  it('a lead never continues an actor that has left the history', () => {
    const a = new Replica('a');
    put(a, X);
    a.bytes = encodeRow({ ...a.row, ...stateFields(DIGEST_KEY, emptyState, new Set()) });
    expect(put(a, Y).dots).toEqual([{ actor: makeActor('a', a.boot, 2), counter: 1 }]);
  });

  // @rule 4
  it('a lead never continues the actor of a corrupt row, even after a merge brings its dots back', () => {
    for (const isRepaired of [false, true]) {
      const a = new Replica('a');
      const x = put(a, X);
      a.bytes = 'corrupt';
      if (isRepaired) a.merge(x.delta);
      const dots = [put(a, Y), put(a, Z)].flatMap((each) => each.dots);
      // The replacement row starts one actor and continues it; otherwise every write until the repair would
      // add an actor.
      const actor = makeActor('a', a.boot, 2);
      expect(dots).toEqual([
        { actor, counter: 1 },
        { actor, counter: 2 },
      ]);
      expect(isSuspect(a)).toBe(true);
    }
  });

  it('a lead does not continue the actor of a suspect row that is corrupted again', () => {
    const a = new Replica('a');
    const dots = [X, Y, Z].flatMap((copy) => {
      const { dots: minted } = put(a, copy);
      a.bytes = 'corrupt';
      return minted;
    });
    expect(new Set(dots.map(({ actor }) => actor)).size).toBe(3);
  });
});

describe('design principle 4: a context covers exactly what its client saw', () => {
  // The second client never saw X. If its put returned "everything of a up to 2", its next put would delete
  // X.
  it('a put with the context of a previous put keeps a sibling that the client never saw', () => {
    const a = new Replica('a');
    put(a, X);
    const mine = put(a, Y);
    put(a, Z, mine.returned);
    expect(writes(a.state)).toEqual([1, 3]);
    expect(lastCounter(mine.returned.history, makeActor('a', a.boot, 1))).toBe(2);
  });

  it('a put with the context of a get supersedes everything that the get returned', () => {
    const a = new Replica('a');
    put(a, X);
    put(a, Y);
    put(a, Z, seen(a));
    expect(writes(a.state)).toEqual([3]);
  });
});

describe('design principle 5: a sibling is a write, not a dot', () => {
  // A coordinator leads X through A, whose reply is lost, and then through B. Both dots reach every replica.
  it('a retry through another lead collapses into one write', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    const first = put(a, X);
    const second = put(b, X);
    exchange(a, b);
    for (const replica of [a, b]) {
      expect(replica.state.siblings).toHaveLength(1);
      expect(replica.state.siblings[0]?.dots).toEqual([...first.dots, ...second.dots]);
    }
  });

  // The duplicate attempt at A is partitioned while X is read at B and deleted. Nothing on B names A's dot.
  it('a duplicate attempt that appears after its write was deleted stays deleted', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    put(a, X);
    put(b, X);
    put(b, tombstone(2), seen(b));
    exchange(a, b);
    expect(writes(a.state)).toEqual([2]);
    expect(a.state.supersededIds).toEqual([X.writeId]);
  });

  // @rule 1
  it('a lead that already holds a write mints nothing and returns the existing dots', () => {
    const a = new Replica('a');
    const { dots } = put(a, X);
    const before = a.bytes;
    const again = a.lead(leadOf({ ...X, writtenAtMs: 9999 }));
    expect(again).toMatchObject({ kind: 'led', outcome: 'held', dots, writtenAtMs: X.writtenAtMs });
    expect(a.bytes).toBe(before);
    expect(again).not.toHaveProperty('row');
  });

  // @rule 1
  it('a lead that knows a write as superseded mints nothing and returns no dots', () => {
    const a = new Replica('a');
    put(a, X);
    put(a, Y, seen(a));
    const before = a.bytes;
    expect(a.lead(leadOf(X))).toMatchObject({ kind: 'led', outcome: 'closed', dots: [] });
    expect(a.bytes).toBe(before);
  });
});

describe('rule 8: reconfirming a write that was in flight when a reap round began', () => {
  const again = (a: Replica, reconfirms: readonly Dot[]) => a.lead(leadOf(X, emptyContext, { reconfirms }));
  /** Puts X and returns its dots. */
  const led = (a: Replica) => put(a, X).dots;

  it('an owner that no longer holds a write it led reconfirms it as superseded, and records its id', () => {
    const a = new Replica('a');
    const dots = led(a);
    put(a, Y, { ...seen(a), writes: [{ writeId: X.writeId, singleAttempt: true }] });
    expect(a.state.supersededIds).toEqual([]);
    expect(again(a, dots)).toMatchObject({ kind: 'led', outcome: 'closed', dots: [] });
    expect(a.state.supersededIds).toEqual([X.writeId]);
  });

  it('a row that replaces a corrupt one refuses to reconfirm a write', () => {
    const a = new Replica('a');
    const dots = led(a);
    a.bytes = 'corrupt';
    put(a, Y);
    expect(again(a, dots)).toEqual({ kind: 'refused', reason: 'not_owner' });
  });

  it('a row that never saw a write refuses to reconfirm it, as on a replaced or restored disk', () => {
    const dots = led(new Replica('a'));
    const refilled = new Replica('a');
    put(refilled, Y);
    expect(again(refilled, dots)).toEqual({ kind: 'refused', reason: 'not_owner' });
  });

  it('a fallback refuses to reconfirm a write that its hint no longer holds', () => {
    const d = new Replica('d');
    d.lead(leadOf(Y), 0b010);
    const request = leadOf(X, emptyContext, { reconfirms: led(new Replica('d')) });
    expect(d.lead(request, 0b001)).toEqual({ kind: 'refused', reason: 'not_owner' });
  });
});

/** The first half of the id stands for the client's key, the second for the content sent under it. */
const keyed = (key: string, content: string) =>
  copyOf(0, { writeId: key.padEnd(8, '-') + content.padEnd(8, '-') });

const attempt = (a: Replica, key: string, content: string, isKeyed = true) =>
  a.lead(leadOf(keyed(key, content), emptyContext, { keyed: isKeyed }));

describe('rule 2: idempotency keys', () => {
  it('an Idempotency-Key sent twice with the same content makes one write', () => {
    const a = new Replica('a');
    expect(attempt(a, '1', 'v1')).toMatchObject({ outcome: 'minted' });
    expect(attempt(a, '1', 'v1')).toMatchObject({ outcome: 'held' });
    expect(a.state.siblings).toHaveLength(1);
  });

  it('an Idempotency-Key reused with other content is a mismatch, and mints nothing', () => {
    const a = new Replica('a');
    attempt(a, '1', 'v1');
    const before = a.bytes;
    expect(attempt(a, '1', 'v2')).toEqual({ kind: 'refused', reason: 'idempotency_mismatch' });
    expect(a.bytes).toEqual(before);
    expect(a.serial).toBe(1);
  });

  // @rule 2
  it('an Idempotency-Key is still recognised after its write was overwritten', () => {
    const a = new Replica('a');
    attempt(a, '1', 'v1');
    put(a, Y, seen(a));
    expect(attempt(a, '1', 'v2')).toEqual({ kind: 'refused', reason: 'idempotency_mismatch' });
    expect(attempt(a, '1', 'v1')).toMatchObject({ outcome: 'closed' });
  });

  it('writes with different Idempotency-Keys, or with none, never collapse and never mismatch', () => {
    const a = new Replica('a');
    attempt(a, '1', 'v1');
    expect(attempt(a, '2', 'v2')).toMatchObject({ outcome: 'minted' });
    // Without the header, ids are random, so a shared first half means nothing.
    expect(attempt(a, '1', 'random', false)).toMatchObject({ outcome: 'minted' });
    expect(a.state.siblings).toHaveLength(3);
  });
});

describe('rule 19: the sibling limit', () => {
  const capped = { siblingsMax: 2 };

  it('the sibling limit refuses a put that adds a sibling, and no dot is used up', () => {
    const a = new Replica('a');
    for (const copy of [X, Y]) put(a, copy);
    const before = a.bytes;
    expect(a.lead(leadOf(Z, emptyContext, capped))).toEqual({ kind: 'refused', reason: 'too_many_siblings' });
    expect(a.bytes).toBe(before);
    expect(put(a, Z).dots[0]?.counter).toBe(3);
  });

  // @rule 19
  it('the sibling limit allows a put that resolves as many siblings as it adds, even far above the limit', () => {
    const a = new Replica('a');
    for (let n = 1; n <= 9; n++) put(a, copyOf(n));
    const one = contextWith(
      emptyContext,
      writeIdOf(1),
      a.state.siblings.find((s) => s.writeId === writeIdOf(1))?.dots ?? [],
      false,
    );
    expect(a.lead(leadOf(copyOf(10), one, capped))).toMatchObject({ outcome: 'minted' });
    expect(a.state.siblings).toHaveLength(9);
    expect(a.lead(leadOf(copyOf(11), seen(a), capped))).toMatchObject({ outcome: 'minted' });
    expect(writes(a.state)).toEqual([11]);
  });

  // @rule 19
  it('the sibling limit never refuses a merge', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    for (let n = 1; n <= 5; n++) put(a, copyOf(n));
    for (let n = 6; n <= 10; n++) put(b, copyOf(n));
    expect(a.merge(b.state)).toMatchObject({ kind: 'merged' });
    expect(a.state.siblings).toHaveLength(10);
  });
});

/** Returns a state with this many superseded ids. */
function withSupersededIds(count: number, first = 0): KeyState {
  const supersededIds = Array.from({ length: count }, (_, i) => String(first + i).padStart(16, '#'));
  return { ...emptyState, supersededIds };
}

it('a lead stores a write that was delayed past its own TTL', () => {
  const a = new Replica('a');
  const leads = (copy: Copy, more: object) => {
    const result = lead(a.before, leadOf(copy, emptyContext, more), a.minter, {
      hintSlots: 0,
      wallMs: 60_000,
    });
    assert(result.kind === 'led' && result.row !== undefined, 'the lead mints the write');
    [a.bytes, a.serial] = [encodeRow(result.row), result.serial];
    return writes(a.state);
  };
  leads(X, { writtenAtMs: 50_000 });
  expect(leads(Y, { writtenAtMs: 40_000, ttlSeconds: 1 })).toEqual([1, 2]);
});

describe('the limit on superseded ids', () => {
  const full = () => {
    const a = new Replica('a');
    a.merge(withSupersededIds(SUPERSEDED_IDS_MAX));
    return a;
  };

  const plainKey = { keyed: true };

  it('a full history refuses a put under a plain Idempotency-Key that supersedes one more id, and mints nothing', () => {
    const a = full();
    put(a, X);
    const [before, serial] = [a.bytes, a.serial];
    expect(a.lead(leadOf(Y, seen(a), plainKey))).toEqual({ kind: 'refused', reason: 'history_full' });
    expect(a.bytes).toEqual(before);
    expect(a.serial).toEqual(serial);
    expect(put(a, Z).dots[0]?.counter).toBe(2);
  });

  it('a full history accepts other puts up to three quarters of the reserve, so that a writer can stop using plain keys', () => {
    const a = full();
    put(a, X);
    expect(a.lead(leadOf(Y, seen(a)))).toMatchObject({ outcome: 'minted' });
    a.merge(withSupersededIds(SUPERSEDED_IDS_RESERVE * 0.75 - 1, SUPERSEDED_IDS_MAX));
    expect(a.lead(leadOf(Z, seen(a)))).toEqual({ kind: 'refused', reason: 'history_full' });
    expect(a.lead(leadOf(tombstone(4), seen(a)))).toMatchObject({ outcome: 'minted' });
  });

  it('deletes and blind puts under plain Idempotency-Keys leave room for other writers', () => {
    const a = new Replica('a');
    a.merge(withSupersededIds(SUPERSEDED_IDS_MAX + 1_023));
    put(a, X);
    const refused = { kind: 'refused', reason: 'history_full' };
    expect(a.lead(leadOf(tombstone(4), seen(a), plainKey))).toMatchObject({ outcome: 'minted' });
    expect(a.lead(leadOf(tombstone(5), seen(a), plainKey))).toEqual(refused);
    expect(a.lead(leadOf(Y, seen(a)))).toMatchObject({ outcome: 'minted' });
    expect(a.lead({ ...leadOf(Z), ...plainKey })).toEqual(refused);
  });

  it('a full history accepts deletes up to the whole reserve, so that a value can still be removed', () => {
    const a = full();
    put(a, X);
    expect(a.lead(leadOf(tombstone(2), seen(a)))).toMatchObject({ outcome: 'minted' });
    expect(writes(a.state)).toEqual([2]);
    expect(a.state.supersededIds.length).toEqual(SUPERSEDED_IDS_MAX + 1);
    // A single-attempt tombstone leaves no superseded id when the next put replaces it.
    const { history } = seen(a);
    const singleAttempt = { history, writes: [{ writeId: tombstone(2).writeId, singleAttempt: true }] };
    expect(a.lead(leadOf(Z, singleAttempt))).toMatchObject({ outcome: 'minted' });
    a.merge(withSupersededIds(SUPERSEDED_IDS_RESERVE, SUPERSEDED_IDS_MAX));
    expect(a.lead(leadOf(tombstone(4), seen(a)))).toEqual({ kind: 'refused', reason: 'history_full' });
  });

  it('a history with room for one id accepts a put that supersedes one write, and refuses one that supersedes two', () => {
    const a = new Replica('a');
    a.merge(withSupersededIds(SUPERSEDED_IDS_MAX - 1));
    put(a, X);
    const one = seen(a);
    put(a, Y);
    const both = seen(a);
    expect(a.lead(leadOf(Z, both, plainKey))).toEqual({ kind: 'refused', reason: 'history_full' });
    expect(a.lead(leadOf(Z, one, plainKey))).toMatchObject({ outcome: 'minted' });
    expect(writes(a.state)).toEqual([2, 3]);
    expect(a.state.supersededIds.length).toEqual(SUPERSEDED_IDS_MAX);
  });

  it('a full history accepts a put that adds no id: a blind one, or one over single-attempt or superseded writes', () => {
    const a = full();
    const x = put(a, X);
    expect(a.lead(leadOf(Y))).toMatchObject({ outcome: 'minted' });
    const singleAttempt = { ...x.returned, writes: [{ writeId: X.writeId, singleAttempt: true }] };
    expect(a.lead(leadOf(Z, singleAttempt))).toMatchObject({ outcome: 'minted' });
    const known = a.state.supersededIds.slice(0, 50).map((writeId) => ({ writeId, singleAttempt: false }));
    expect(a.lead(leadOf(copyOf(4), { ...emptyContext, writes: known }))).toMatchObject({
      outcome: 'minted',
    });
    expect(writes(a.state)).toEqual([2, 3, 4]);
    expect(a.state.supersededIds.length).toEqual(SUPERSEDED_IDS_MAX);
  });

  it('single-attempt writes do not fill the history, however many are superseded at once', () => {
    const a = new Replica('a');
    const copies = Array.from({ length: 100 }, (_, i) => copyOf(i));
    for (const copy of copies) {
      const { delta } = put(new Replica('b'), copy);
      a.merge(delta, [copy.writeId]);
    }
    expect(a.lead(leadOf(copyOf(200), seen(a)))).toMatchObject({ outcome: 'minted' });
    expect(writes(a.state)).toEqual([200]);
    expect(a.state.supersededIds).toEqual([]);
  });

  it('a lead with a full history still reports a write that it holds or knows as superseded', () => {
    const a = full();
    const x = put(a, X);
    expect(a.lead(leadOf(X, seen(a)))).toMatchObject({ outcome: 'held', dots: x.dots });
    expect(a.lead(leadOf(copyOf(0, { writeId: a.state.supersededIds[7] ?? '' })))).toMatchObject({
      outcome: 'closed',
    });
  });

  // @rule 1
  it('a full history never refuses a merge, and an overfull one still accepts puts that add no id', () => {
    const a = full();
    const b = new Replica('b');
    put(b, X);
    put(b, Y, seen(b));
    expect(a.merge(joined(withSupersededIds(SUPERSEDED_IDS_MAX, SUPERSEDED_IDS_MAX), b.state))).toMatchObject(
      {
        kind: 'merged',
      },
    );
    expect(a.state.supersededIds).toHaveLength(2 * SUPERSEDED_IDS_MAX + 1);
    expect(a.lead(leadOf(Z))).toMatchObject({ outcome: 'minted' });
    expect(a.lead(leadOf(copyOf(4), seen(a)))).toEqual({ kind: 'refused', reason: 'history_full' });
    expect(writes(a.state)).toEqual([2, 3]);
  });
});

const isSuspect = (replica: Replica) => replica.row.suspectSince !== undefined;

const suspect = () => {
  const [a, b] = [new Replica('a'), new Replica('b')];
  b.merge(put(a, X).delta);
  a.bytes = 'corrupt';
  return { a, b };
};

describe('suspect rows', () => {
  it('a row stays suspect through leads, partial merges and restarts', () => {
    const { a, b } = suspect();
    put(a, Y);
    expect(isSuspect(a)).toBe(true);
    a.merge(b.state);
    expect(isSuspect(a)).toBe(true);
    a.restart();
    put(a, Z);
    expect(isSuspect(a)).toBe(true);
  });

  it('a merge turns a corrupt row into a suspect one, and does not repair it', () => {
    const { a, b } = suspect();
    a.merge(b.state);
    expect(isSuspect(a)).toBe(true);
    expect(writes(a.state)).toEqual([1]);
    expect(a.row.suspectSince).toEqual({ boot: a.boot, monoMs: a.monoMs });
  });

  it('a suspect row is repaired by the states of all other owners, read after every earlier write has ended', () => {
    const { a, b } = suspect();
    const afterMs = a.monoMs + TIMEOUT_MS_MAX + CLOCK_ERROR_MS;
    a.merge(b.state, [], Number.POSITIVE_INFINITY);
    expect(isSuspect(a)).toBe(true);
    a.monoMs += 1_000_000;
    put(a, Y);
    a.merge(b.state, [], afterMs);
    expect(isSuspect(a)).toBe(true);
    a.merge(b.state, [], afterMs + 1);
    expect(isSuspect(a)).toBe(false);
    expect(writes(a.state)).toEqual([1, 2]);
  });

  it('the wait of a suspect row starts again after a restart, and after another corruption', () => {
    const { a, b } = suspect();
    a.merge(b.state);
    a.restart();
    a.monoMs = 70;
    a.merge(b.state, [], Number.POSITIVE_INFINITY);
    expect(a.row.suspectSince).toEqual({ boot: a.boot, monoMs: 70 });
    a.bytes = 'corrupt';
    a.monoMs = 80.5;
    a.merge(b.state, [], Number.POSITIVE_INFINITY);
    expect(a.row.suspectSince).toEqual({ boot: a.boot, monoMs: 80 });
  });

  it('a repairing merge does not make an intact or absent row suspect', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    a.merge(put(b, X).delta, [], Number.POSITIVE_INFINITY);
    expect(isSuspect(a)).toBe(false);
    a.merge(put(b, Y).delta);
    expect(isSuspect(a)).toBe(false);
  });

  it('an empty suspect row is kept until it is repaired, and then deleted', () => {
    const { a } = suspect();
    expect(a.merge(emptyState, [], Number.POSITIVE_INFINITY)).toHaveProperty('row');
    expect(isSuspect(a)).toBe(true);
    expect(writes(a.state)).toEqual([]);
    expect(a.merge(emptyState)).not.toHaveProperty('row');
    expect(a.merge(emptyState, [], Number.POSITIVE_INFINITY)).toEqual({ kind: 'vacant' });
    expect(a.merge(emptyState)).toEqual({ kind: 'vacant' });
    a.merge(emptyState);
    expect(a.before).toBeUndefined();
  });

  it('a merge that changes nothing but clears the suspect mark still writes the row', () => {
    const { a, b } = suspect();
    a.merge(b.state);
    expect(a.merge(b.state, [], Number.POSITIVE_INFINITY)).toHaveProperty('row');
    expect(a.merge(b.state, [], Number.POSITIVE_INFINITY)).not.toHaveProperty('row');
  });
});

const foreign = (actor: string, counter: number): KeyState => ({
  ...emptyState,
  history: historyOf([{ actor, counter }]),
});

describe('the clone alarm', () => {
  // @rule 4
  it('a merge detects a clone by a counter or serial of this boot that was never issued', () => {
    const a = new Replica('a');
    put(a, X);
    const before = a.bytes;
    expect(a.merge(foreign(makeActor('a', a.boot, 1), 2))).toEqual({ kind: 'clone' });
    expect(a.merge(foreign(makeActor('a', a.boot, 2), 1))).toEqual({ kind: 'clone' });
    expect(new Replica('a').merge(foreign(makeActor('a', a.boot, 1), 1))).toMatchObject({ kind: 'merged' });
    expect(a.bytes).toBe(before);
  });

  // @rule 4
  it('a merge does not report a clone for dots of an earlier boot, of another node, or issued in this boot', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    const old = a.boot;
    const x = put(a, X);
    a.restart();
    const y = put(a, Y);
    const fine = [
      foreign(makeActor('a', old, 9), 99),
      foreign(makeActor('ab', a.boot, 99), 1),
      x.delta,
      y.delta,
    ];
    for (const state of fine) expect(a.merge(state)).toMatchObject({ kind: 'merged' });
    // The dot was issued and the row then lost: the serial can still be checked, but the counter cannot.
    a.bytes = undefined;
    expect(a.merge(y.delta)).toMatchObject({ kind: 'merged' });
    expect(b.merge(y.delta)).toMatchObject({ kind: 'merged' });
  });
});

const big = (n: number) => copyOf(n, { body: new Uint8Array(1000).fill(n) });

describe('parts of a state', () => {
  it('a replica merges the last part of a state only after the other parts have arrived', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    for (const n of [1, 2, 3]) put(a, big(n));
    const parts = partsOf(a.state, 1500);
    const deliver = (i: number) => {
      const part = parts[i] ?? { state: emptyState, requires: [] };
      const result = mergeInto(b.before, part, [], undefined, b.minter, { hintSlots: 0, wallMs: 0 });
      if (result.kind === 'merged' && result.row !== undefined) b.bytes = encodeRow(result.row);
      return result.kind;
    };
    expect(parts).toHaveLength(3);
    expect(deliver(2)).toBe('incomplete');
    expect(b.bytes).toBeUndefined();
    expect(deliver(0)).toBe('merged');
    expect(deliver(2)).toBe('incomplete');
    expect(deliver(1)).toBe('merged');
    expect(deliver(2)).toBe('merged');
    expect(b.row.digest).toBe(a.row.digest);
  });
});

describe('rows', () => {
  it('a merge that changes nothing does not rewrite the row', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    const { delta } = put(a, X);
    expect(b.merge(delta)).toHaveProperty('row');
    expect(b.merge(delta)).not.toHaveProperty('row');
    expect(a.merge(b.state)).not.toHaveProperty('row');
  });

  it('a row keeps its own actor through merges, so that the next put continues it', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    put(a, X);
    a.merge(put(b, Y).delta);
    expect(put(a, Z).dots).toEqual([{ actor: makeActor('a', a.boot, 1), counter: 2 }]);
  });

  // @rule 1
  it('a row keeps its single-attempt flags through leads and merges, outside its digest', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    const x = put(a, X);
    a.merge(x.delta, [X.writeId]);
    b.merge(x.delta);
    expect([...a.singleAttempt]).toEqual([X.writeId]);
    expect(a.row.digest).toBe(b.row.digest);
    put(a, Y);
    a.merge(put(b, Z).delta);
    expect([...a.singleAttempt]).toEqual([X.writeId]);
    // X is single-attempt, so no duplicate can appear, and its id is not kept when it is superseded.
    put(a, copyOf(4), seen(a));
    expect(a.state.supersededIds).not.toContain(X.writeId);
    expect(a.state.supersededIds).toContain(Y.writeId);
  });

  it('a merge that only marks a write as single-attempt still updates the row', () => {
    const a = new Replica('a');
    const { delta } = put(a, X);
    expect(a.merge(delta, [X.writeId])).toHaveProperty('row');
    expect([...a.singleAttempt]).toEqual([X.writeId]);
  });

  it('equal states have equal digests, which depend on the cluster key', () => {
    const [a, b] = [new Replica('a'), new Replica('b')];
    b.merge(put(a, X).delta);
    expect(b.row.digest).toBe(a.row.digest);
    expect(stateFields(sipKey(new Uint8Array(16).fill(8)), a.state, new Set()).digest).not.toBe(a.row.digest);
    put(b, Y);
    expect(b.row.digest).not.toBe(a.row.digest);
  });

  it('a row survives encoding and decoding', () => {
    const a = new Replica('a');
    put(a, X);
    const suspectSince = { boot: a.boot, monoMs: 2 ** 50 };
    const full = {
      ...a.row,
      suspectSince,
      hintSlots: 5,
      hintedAtMs: 1_700_000_000_000,
      singleAttempt: '\x01\0\0\0\x80',
    };
    for (const row of [a.row, full, { ...full, own: undefined, state: new Uint8Array(0) }]) {
      expect(decodeRow(encodeRow(row))).toEqual(row);
    }
    expect(stateOf(decodeRow(encodeRow(a.row)))).toEqual(a.state);
  });

  it('a hint accumulates target slots and keeps the age of its oldest write', () => {
    const f = new Replica('f');
    f.lead(leadOf(X), 0b001);
    expect(f.row.hintSlots).toBe(0b001);
    expect(f.row.hintedAtMs).toBe(50);
    const later = mergeInto(f.before, { state: joined(), requires: [] }, [], undefined, f.minter, {
      hintSlots: 0b100,
      wallMs: 99,
    });
    expect(later).toMatchObject({ row: { hintSlots: 0b101, hintedAtMs: 50 } });
  });
});
