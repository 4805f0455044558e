import { historyOf, withDot } from '@circlet/shared/causality/history.ts';
import { stateOfOnly } from '@circlet/shared/causality/key-state.ts';
import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import { describe, expect, it } from 'vitest';
import type { Quorum } from '../client.ts';
import {
  dotOf,
  idOf,
  lettersIn,
  ScriptedEnv,
  sibling,
  stateWith,
  TOPOLOGY,
} from '../../../testing/scripted-env.ts';
import { begin, contexts, failure, merges } from '../../../testing/scripted-write.ts';

/** What every context says of where it was given. */
const GIVEN = { epoch: 1, generation: TOPOLOGY.generation };

describe('a write', () => {
  it('is led by the first owner, copied to the others, and answered when W have it', () => {
    const writing = begin();
    const { env, operation } = writing;
    expect(env.requests()).toEqual(['a lead']);
    env.replyToLead(operation, 'a');
    expect(env.requests()).toEqual(['a lead', 'b merge', 'c merge']);
    expect(writing.results).toEqual([]);
    env.replyToMerges(operation, 'b');
    expect(contexts(writing)).toEqual([
      { ...GIVEN, history: historyOf([dotOf('a')]), writes: [{ writeId: idOf('X'), singleAttempt: true }] },
    ]);
    // The last copy is still worth waiting for.
    expect(env.finishedAtMs).toBeUndefined();
    env.replyToMerges(operation, 'c');
    expect(env.finishedAtMs).toBe(0);
  });

  it('tells the others its dot, its context, and that it is sole', () => {
    const context = {
      history: historyOf([dotOf('b', 4)]),
      writes: [
        { writeId: idOf('S'), singleAttempt: true },
        { writeId: idOf('T'), singleAttempt: false },
      ],
    };
    const writing = begin({}, new ScriptedEnv(), {}, context);
    writing.env.replyToLead(writing.operation, 'a');
    for (const { hintSlots, clearsSuspect, singleAttempt, state } of merges(writing)) {
      expect([hintSlots, clearsSuspect]).toEqual([0, false]);
      expect(singleAttempt).toEqual([idOf('S'), idOf('X')]);
      expect(state.supersededIds).toEqual([idOf('T')]);
      expect(state.history).toEqual(historyOf([dotOf('a'), dotOf('b', 4)]));
      expect(lettersIn(state)).toEqual(['X']);
    }
  });

  it('goes to the owner that is clearly the fastest, and to the first when there is only noise between them', () => {
    const env = new ScriptedEnv();
    for (let i = 0; i < 20; i++) {
      env.node('a').writes.add(3);
      env.node('b').writes.add(2);
      env.node('c').writes.add(1.5);
    }
    expect(begin({}, env).env.requests()).toEqual(['a lead']);
    const hurt = new ScriptedEnv();
    for (let i = 0; i < 20; i++) {
      hurt.node('a').writes.add(40);
      hurt.node('b').writes.add(2);
      hurt.node('c').writes.add(1.5);
    }
    expect(begin({}, hurt).env.requests()).toEqual(['b lead']);
  });
});

describe('a write with owners missing', () => {
  it('has a fallback for each, which owes the slot of the one it stands in for', () => {
    const writing = begin({}, new ScriptedEnv(['b', 'd', 'e']));
    const { env, operation } = writing;
    expect(env.requests()).toEqual(['b lead']);
    env.replyToLead(operation, 'b');
    expect(merges(writing).map(({ node, hintSlots }) => [node, hintSlots])).toEqual([
      ['d', 0b001],
      ['e', 0b100],
    ]);
  });

  it('is led by a fallback when there is no owner, and only in sloppy mode', () => {
    const { env } = begin({}, new ScriptedEnv(['d', 'e']));
    expect(env.requests()).toEqual(['d lead']);
    const { request } = env.lastRequest('d', 'lead');
    expect(request.kind === 'lead' && request.hintSlots).toBe(0b001);
    const strict = begin({ sloppy: false, w: 1 }, new ScriptedEnv(['d', 'e']));
    expect(strict.env.requests()).toEqual([]);
    expect(failure(strict)).toMatchObject([{ need: 1, got: 0, from: 'owners', outcome: 'none' }]);
    expect(strict.env.finishedAtMs).toBe(0);
  });

  it('passes the slots of a fallback that fails on to the next, and then to nobody', () => {
    const writing = begin({ w: 3 }, new ScriptedEnv(['a', 'b', 'd', 'e']));
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    env.refuse(operation, 'd', 'merge', 'busy');
    expect(merges(writing).map(({ node, hintSlots }) => [node, hintSlots])).toEqual([
      ['b', 0],
      ['d', 0b100],
      ['e', 0b100],
    ]);
    env.replyToMerges(operation, 'b');
    env.refuse(operation, 'e', 'merge', 'unreachable');
    expect(failure(writing)).toMatchObject([
      { code: 'quorum_unavailable', need: 3, got: 2, outcome: 'unknown' },
    ]);
  });

  it('goes on placing copies after it was answered, also as a failure', () => {
    const writing = begin({ w: 3, sloppy: false });
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    env.refuse(operation, 'c', 'merge', 'not_ready');
    expect(failure(writing)).toMatchObject([{ need: 3, got: 1, outcome: 'unknown' }]);
    expect(env.requests(3)).toEqual(['d merge']);
    env.replyToMerges(operation, 'd');
    env.replyToMerges(operation, 'b');
    env.advance(operation, 600);
    expect(env.finishedAtMs).toBeDefined();
    expect(writing.results).toHaveLength(1);
  });

  it('says what there was before anything is sent', () => {
    const cases: readonly (readonly [Partial<Quorum>, object])[] = [
      [
        { w: 3, sloppy: false },
        { need: 3, got: 1, from: 'owners' },
      ],
      [
        { w: 1, pw: 2 },
        { need: 2, got: 1, from: 'owners' },
      ],
      [{ w: 3 }, { need: 3, got: 2, from: 'any' }],
    ];
    for (const [quorum, expected] of cases) {
      const writing = begin(quorum, new ScriptedEnv(['b', 'd']));
      expect(failure(writing)).toEqual([{ code: 'quorum_unavailable', outcome: 'none', ...expected }]);
      expect(writing.env.sent).toEqual([]);
    }
  });
});

describe('a lead that refuses', () => {
  // @rule 1, 14
  it('is followed by the next at once, and its slot goes to a fallback', () => {
    const writing = begin();
    const { env, operation } = writing;
    env.refuse(operation, 'a', 'lead', 'expired');
    expect(env.requests()).toEqual(['a lead', 'b lead']);
    env.replyToLead(operation, 'b');
    expect(env.requests(2)).toEqual(['c merge', 'd merge']);
    env.replyToMerges(operation, 'c');
    // Two were asked, so there may be a twin.
    expect(contexts(writing)).toMatchObject([{ writes: [{ singleAttempt: false }] }]);
  });

  it('means `none` when all of them do, and `overloaded` when all were busy', () => {
    const writing = begin({ sloppy: false });
    const { env, operation } = writing;
    env.refuse(operation, 'a', 'lead', 'busy');
    env.refuse(operation, 'b', 'lead', 'not_ready');
    env.refuse(operation, 'c', 'lead', 'unreachable');
    expect(failure(writing)).toMatchObject([
      { code: 'quorum_unavailable', outcome: 'none', need: 2, got: 0 },
    ]);
    expect(env.finishedAtMs).toBe(0);
    const busy = begin();
    for (const node of ['a', 'b', 'c', 'd', 'e']) busy.env.refuse(busy.operation, node, 'lead', 'busy');
    expect(failure(busy)).toEqual([{ code: 'overloaded', outcome: 'none', retryAfterMs: 1_000 }]);
  });

  it('for a reason that no other lead would see differently is the answer', () => {
    for (const code of ['too_many_siblings', 'idempotency_mismatch'] as const) {
      const writing = begin();
      writing.env.refuse(writing.operation, 'a', 'lead', code);
      expect(failure(writing)).toEqual([{ code }]);
      expect(writing.env.requests()).toEqual(['a lead']);
    }
  });

  // @rule 14
  it('but not when an attempt before was silent: that one may have been done', () => {
    const writing = begin();
    const { env, operation } = writing;
    env.advance(operation, 1_100);
    expect(env.requests()).toEqual(['a lead', 'b lead']);
    env.refuse(operation, 'b', 'lead', 'too_many_siblings');
    expect(failure(writing)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'unknown' }]);
  });

  // @rule 14
  it('nor when one before had an error of its own, which may have done anything', () => {
    const writing = begin();
    writing.env.refuse(writing.operation, 'a', 'lead', 'internal');
    writing.env.refuse(writing.operation, 'b', 'lead', 'too_many_siblings');
    expect(failure(writing)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'unknown' }]);
  });

  // @rule 14, 20
  it('with an error of its own may have done anything, and a third is not tried after two', () => {
    const writing = begin();
    const { env, operation } = writing;
    env.refuse(operation, 'a', 'lead', 'internal');
    env.refuse(operation, 'b', 'lead', 'internal');
    expect(env.requests()).toEqual(['a lead', 'b lead']);
    expect(failure(writing)).toEqual([{ code: 'internal', outcome: 'unknown' }]);
  });

  // @rule 1
  it('in a later life than it was asked in may have done it before', () => {
    const writing = begin({ sloppy: false, w: 1 }, new ScriptedEnv(['a']));
    const { env, operation } = writing;
    operation.markPossiblyDone(env.lastRequest('a', 'lead').id);
    env.refuse(operation, 'a', 'lead', 'not_ready');
    expect(failure(writing)).toMatchObject([{ outcome: 'unknown' }]);
    // Nor does a later life that is only busy undo what the one before may have committed.
    const busy = begin({ sloppy: false, w: 1 }, new ScriptedEnv(['a']));
    busy.operation.markPossiblyDone(busy.env.lastRequest('a', 'lead').id);
    busy.env.refuse(busy.operation, 'a', 'lead', 'busy');
    expect(failure(busy)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'unknown' }]);
    const minted = begin({ w: 1 });
    minted.operation.markPossiblyDone(minted.env.lastRequest('a', 'lead').id);
    minted.env.replyToLead(minted.operation, 'a');
    expect(contexts(minted)).toMatchObject([{ writes: [{ singleAttempt: false }] }]);
  });
});

describe('every attempt at a write', () => {
  // @rule 1
  it('says the same of it, for all of that was fixed before the first (rule 1)', () => {
    const { env, operation } = begin({}, new ScriptedEnv(), { writtenAtMs: 1_234 });
    env.refuse(operation, 'a', 'lead', 'busy');
    env.advance(operation, 1_100);
    expect(env.requests()).toEqual(['a lead', 'b lead', 'c lead']);
    const [first, ...others] = env.sent.map(({ request }) => request);
    expect(others).toEqual([first, first]);
  });
});

describe('a lead that is silent', () => {
  // @rule 14
  it('is given up after a quarter of the timeout, or what it took at worst, and never after more than half', () => {
    for (const [worstMs, expectedMs] of [
      [1, 1_000],
      [1_400, 1_500],
      [3_900, 2_000],
    ] as const) {
      const env = new ScriptedEnv();
      for (const node of ['a', 'b', 'c']) for (let i = 0; i < 20; i++) env.node(node).writes.add(worstMs);
      const { operation } = begin({}, env);
      env.advance(operation, expectedMs - 1);
      expect(env.sent).toHaveLength(1);
      env.advance(operation, 501);
      expect(env.requests()).toEqual(['a lead', 'b lead']);
    }
  });

  it('is followed by one other, and then nobody: the write itself may be what breaks them', () => {
    const writing = begin();
    writing.env.advance(writing.operation, 4_000);
    expect(writing.env.requests()).toEqual(['a lead', 'b lead']);
    expect(failure(writing)).toEqual([{ code: 'timeout', need: 2, got: 0, from: 'any', outcome: 'unknown' }]);
    expect(writing.env.finishedAtMs).toBe(4_000);
  });

  // @rule 14
  it('may still answer: both dots are in the context, and each node counts once', () => {
    const writing = begin({ w: 3, sloppy: false });
    const { env, operation } = writing;
    env.advance(operation, 1_100);
    env.replyToLead(operation, 'b');
    env.replyToMerges(operation, 'c');
    expect(writing.results).toEqual([]);
    env.replyToLead(operation, 'a');
    expect(contexts(writing)).toMatchObject([
      { history: historyOf([dotOf('a'), dotOf('b')]), writes: [{ singleAttempt: false }] },
    ]);
  });

  it('and then refuses does not set another one off while its successor is at work', () => {
    const { env, operation } = begin();
    env.advance(operation, 1_100);
    env.refuse(operation, 'a', 'lead', 'wrong_boot');
    expect(env.requests()).toEqual(['a lead', 'b lead']);
    env.refuse(operation, 'b', 'lead', 'not_ready');
    expect(env.requests()).toEqual(['a lead', 'b lead', 'c lead']);
  });

  it('and whose successor does not want to lead any more has that one sent its copy', () => {
    const { env, operation } = begin({ w: 3, sloppy: false });
    env.advance(operation, 1_100);
    expect(env.requests()).toEqual(['a lead', 'b lead']);
    env.replyToLead(operation, 'a');
    const asked = env.requests().length;
    env.refuse(operation, 'b', 'lead', 'too_many_siblings');
    expect(env.requests().slice(asked)).toEqual(['b merge']);
  });

  // @rule 14
  it('makes the outcome unknown for good, also when it refuses in the end (rule 14)', () => {
    const writing = begin({ sloppy: false, w: 1 }, new ScriptedEnv(['a', 'b']));
    const { env, operation } = writing;
    env.advance(operation, 1_100);
    expect(env.requests()).toEqual(['a lead', 'b lead']);
    env.refuse(operation, 'a', 'lead', 'busy');
    env.refuse(operation, 'b', 'lead', 'busy');
    expect(failure(writing)).toMatchObject([{ outcome: 'unknown' }]);
  });

  it('is remembered by the coordinator', () => {
    const env = new ScriptedEnv();
    env.nowMs = 10;
    const { operation } = begin({}, env);
    env.advance(operation, 1_100);
    expect(env.node('a').isUsable(env.nowMs)).toBe(false);
    expect(env.node('c').isUsable(env.nowMs)).toBe(true);
  });

  it('that answers when all is over changes nothing', () => {
    const writing = begin();
    const { env, operation } = writing;
    env.advance(operation, 4_000);
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'b');
    expect(writing.results).toHaveLength(1);
    expect(env.requests()).toEqual(['a lead', 'b lead']);
  });
});

describe('a lead that holds the write already', () => {
  it('tells its dots and its time, which the others get', () => {
    const writing = begin({}, new ScriptedEnv(), { keyed: true });
    const { env, operation } = writing;
    env.replyToLead(operation, 'a', { outcome: 'held', dots: [dotOf('a'), dotOf('c', 5)], writtenAtMs: 3 });
    for (const { state, singleAttempt } of merges(writing)) {
      expect(state.siblings).toMatchObject([{ dots: [dotOf('a'), dotOf('c', 5)], writtenAtMs: 3 }]);
      expect(singleAttempt).toEqual([]);
    }
    env.replyToMerges(operation, 'c');
    expect(contexts(writing)).toMatchObject([{ history: historyOf([dotOf('a'), dotOf('c', 5)]) }]);
  });

  // @rule 1
  it('is one copy of it: the write is answered when W have what that lead holds (rule 1)', () => {
    const writing = begin();
    const { env, operation } = writing;
    env.replyToLead(operation, 'a', { outcome: 'held' });
    expect(writing.results).toEqual([]);
    env.replyToMerges(operation, 'b');
    // Held there before it was asked: another attempt was made, so there may be a twin.
    expect(contexts(writing)).toMatchObject([{ writes: [{ writeId: idOf('X'), singleAttempt: false }] }]);
  });

  // @rule 22
  it('or has closed it sends its whole state, which must reach W before the write is answered (rule 22)', () => {
    const writing = begin();
    const { env, operation } = writing;
    const alive = stateWith(sibling('Y', 'a', 2), sibling('Z', 'b'));
    const superseder = {
      ...alive,
      history: withDot(alive.history, dotOf('a', 1)),
      supersededIds: [idOf('X')],
    };
    const parts = [stateOfOnly([sibling('Y', 'a', 2)]), { ...superseder, siblings: [sibling('Z', 'b')] }];
    const closed = { outcome: 'closed' as const, dots: [], parts: 2 };
    // A part that comes out of order is not taken; in order they make the whole.
    env.replyToLead(operation, 'a', { ...closed, part: 1, state: encodeState(parts[1] ?? superseder) });
    expect(env.sent).toHaveLength(1);
    parts.forEach((part, i) =>
      env.replyToLead(operation, 'a', { ...closed, part: i, state: encodeState(part) }),
    );
    expect(env.requests(1)).toEqual(['b merge', 'c merge']);
    for (const { state } of merges(writing)) expect(state).toEqual(superseder);
    expect(writing.results).toEqual([]);
    env.replyToMerges(operation, 'c');
    // It names the write, and covers nothing that the client was not shown: neither what superseded it nor what died with it.
    expect(contexts(writing)).toEqual([
      {
        history: historyOf([]),
        writes: [{ writeId: idOf('X'), singleAttempt: false }],
        superseded: idOf('X'),
        ...GIVEN,
      },
    ]);
  });
});

describe('a copy in several parts', () => {
  it('counts when all of them are acknowledged', () => {
    const writing = begin({}, new ScriptedEnv(['a', 'b']));
    const { env, operation } = writing;
    const large = Array.from({ length: 4 }, (_, i) => sibling('ABCD'.charAt(i), 'c', i + 1, 400_000));
    const state = { ...stateWith(...large), supersededIds: [idOf('X')] };
    const parts = [...large.map((each) => stateOfOnly([each])), { ...state, siblings: [] }];
    parts.forEach((part, i) =>
      env.replyToLead(operation, 'a', {
        outcome: 'closed',
        dots: [],
        part: i,
        parts: parts.length,
        state: encodeState(part),
      }),
    );
    const sent = env.sent.filter(({ node }) => node === 'b');
    expect(sent.length).toBeGreaterThan(1);
    for (const { id } of sent.slice(1)) operation.onReply(env, 'b', id, { kind: 'mergeReply', id });
    expect(writing.results).toEqual([]);
    operation.onReply(env, 'b', sent[0]?.id ?? 0, { kind: 'mergeReply', id: sent[0]?.id ?? 0 });
    expect(writing.results).toHaveLength(1);
  });
});

describe('a copy', () => {
  // @rule 14
  it('counts once, however often it is acknowledged', () => {
    const writing = begin({ w: 3 });
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    for (let i = 0; i < 5; i++) env.replyToMerges(operation, 'b');
    env.replyToLead(operation, 'a');
    expect(writing.results).toEqual([]);
  });

  it('that is silent is given to a fallback, and counts if it comes after all', () => {
    const writing = begin({ w: 3, sloppy: false });
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'b');
    env.advance(operation, 1_600);
    expect(env.requests(3)).toEqual(['d merge']);
    expect(writing.results).toEqual([]);
    env.replyToMerges(operation, 'c');
    expect(contexts(writing)).toHaveLength(1);
  });

  it('that is missing at the deadline makes it a timeout, of which nothing is known', () => {
    const writing = begin({ w: 3, sloppy: false });
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'b');
    env.advance(operation, 4_000);
    expect(failure(writing)).toEqual([
      { code: 'timeout', need: 3, got: 2, from: 'owners', outcome: 'unknown' },
    ]);
    expect(env.finishedAtMs).toBe(4_000);
  });

  // It stood still, and its messages are handled before its timers.
  it('that is handled past the deadline is not counted, though it came in time', () => {
    const writing = begin({ sloppy: false });
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    env.nowMs = 4_001;
    env.replyToMerges(operation, 'b');
    expect(failure(writing)).toMatchObject([{ code: 'timeout', outcome: 'unknown' }]);
  });
});

describe('a write under which the topology changes', () => {
  it('is led by the same owner as before, which may have done it and will say so', () => {
    const writing = begin();
    const { env, operation } = writing;
    operation.restart(env);
    operation.restart(env);
    expect(env.requests()).toEqual(['a lead', 'a lead', 'a lead']);
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'c');
    expect(contexts(writing)).toMatchObject([{ writes: [{ singleAttempt: false }] }]);
  });

  it('sends its state to everybody again once it has a dot', () => {
    const writing = begin({ w: 3 });
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'b');
    operation.restart(env);
    expect(env.requests(3)).toEqual(['a merge', 'b merge', 'c merge']);
    for (const node of ['a', 'b', 'c']) env.replyToMerges(operation, node);
    expect(writing.results).toHaveLength(1);
  });

  it('sends its state once to whoever stands in', () => {
    const writing = begin({ w: 3 });
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    env.node('c').markMissing();
    operation.restart(env);
    expect(env.requests(3).toSorted()).toEqual(['a merge', 'b merge', 'd merge']);
  });

  it('is over when it was answered before', () => {
    const writing = begin({ w: 1 });
    const { env, operation } = writing;
    env.replyToLead(operation, 'a');
    operation.restart(env);
    expect(env.finishedAtMs).toBe(0);
    expect(writing.results).toHaveLength(1);
  });
});
