import { historyOf, withDot } from '@circlet/shared/causality/history.ts';
import { type KeyState, stateOfOnly } from '@circlet/shared/causality/key-state.ts';
import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import { describe, expect, it, vi } from 'vitest';
import type { Quorum } from '../client.ts';
import { nodeReport } from '../../../testing/node-report.ts';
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

/** The epoch and cluster generation that every returned context carries. */
const STAMP = { epoch: 1, generation: TOPOLOGY.generation };

/** The reply of a lead at which the write is already superseded, with its state in parts. */
function supersededReply(parts: readonly KeyState[]) {
  const stateParts = parts.map((part) => encodeState(part));
  return { outcome: 'closed' as const, dots: [], state: stateParts[0] as Uint8Array, stateParts };
}

describe('quorum writes', () => {
  it('a write is led by the first owner, copied to the others, and answered once W have it', () => {
    const write = begin();
    const { env, operation } = write;
    expect(env.requests()).toEqual(['a lead']);
    env.replyToLead(operation, 'a');
    expect(env.requests()).toEqual(['a lead', 'b merge', 'c merge']);
    expect(write.results).toEqual([]);
    env.replyToMerges(operation, 'b');
    expect(contexts(write)).toEqual([
      { ...STAMP, history: historyOf([dotOf('a')]), writes: [{ writeId: idOf('X'), singleAttempt: true }] },
    ]);
    // The operation still waits for the last copy.
    expect(env.finishedAtMs).toBeUndefined();
    env.replyToMerges(operation, 'c');
    expect(env.finishedAtMs).toBe(0);
  });

  it('the merge requests of a write carry its dot, its context and its single-attempt flag', () => {
    const context = {
      history: historyOf([dotOf('b', 4)]),
      writes: [
        { writeId: idOf('S'), singleAttempt: true },
        { writeId: idOf('T'), singleAttempt: false },
      ],
    };
    const write = begin({}, new ScriptedEnv(), {}, context);
    write.env.replyToLead(write.operation, 'a');
    for (const { hintSlots, clearsSuspect, singleAttempt, state } of merges(write)) {
      expect(hintSlots).toBe(0);
      expect(clearsSuspect).toBe(false);
      expect(singleAttempt).toEqual([idOf('S'), idOf('X')]);
      expect(state.supersededIds).toEqual([idOf('T')]);
      expect(state.history).toEqual(historyOf([dotOf('a'), dotOf('b', 4)]));
      expect(lettersIn(state)).toEqual(['X']);
    }
  });

  it('a write is led by the first owner that is not slow, and otherwise by the first', () => {
    const leads = [[], ['a'], ['a', 'b', 'c']].map((slow) => {
      const env = new ScriptedEnv();
      for (const name of slow) env.node(name).pace.isLate = true;
      return begin({}, env).env.requests().join();
    });
    expect(leads).toEqual(['a lead', 'b lead', 'a lead']);
  });
});

describe('writes with unavailable owners', () => {
  it('each unavailable owner gets a fallback, which stores a hint for its slot', () => {
    const write = begin({}, new ScriptedEnv(['b', 'd', 'e']));
    const { env, operation } = write;
    expect(env.requests()).toEqual(['b lead']);
    env.replyToLead(operation, 'b');
    expect(merges(write).map(({ node, hintSlots }) => [node, hintSlots])).toEqual([
      ['d', 0b001],
      ['e', 0b100],
    ]);
  });

  it('a write uses an owner that has come back before it fails', () => {
    const write = begin({}, new ScriptedEnv(['a', 'b']));
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    env.node('c').recordHeartbeatAck(nodeReport(), 0);
    env.refuse(operation, 'b', 'merge', 'unreachable');
    expect(failure(write)).toEqual([]);
    expect(env.requests()).toEqual(['a lead', 'b merge', 'c merge']);
  });

  it('a fallback leads a write when no owner is available, but only in sloppy mode', () => {
    const { env } = begin({}, new ScriptedEnv(['d', 'e']));
    expect(env.requests()).toEqual(['d lead']);
    const { request } = env.lastRequest('d', 'lead');
    expect(request.kind === 'lead' && request.hintSlots).toBe(0b001);
    const strict = begin({ sloppy: false, w: 1 }, new ScriptedEnv(['d', 'e']));
    expect(strict.env.requests()).toEqual([]);
    expect(failure(strict)).toMatchObject([{ need: 1, got: 0, from: 'owners', outcome: 'none' }]);
    expect(strict.env.finishedAtMs).toBe(0);
  });

  it('the hint of a fallback that fails goes to the next fallback, until none is left', () => {
    const write = begin({ w: 3 }, new ScriptedEnv(['a', 'b', 'd', 'e']));
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    env.refuse(operation, 'd', 'merge', 'busy');
    expect(merges(write).map(({ node, hintSlots }) => [node, hintSlots])).toEqual([
      ['b', 0],
      ['d', 0b100],
      ['e', 0b100],
    ]);
    env.replyToMerges(operation, 'b');
    env.refuse(operation, 'e', 'merge', 'unreachable');
    expect(failure(write)).toMatchObject([
      { code: 'quorum_unavailable', need: 3, got: 2, outcome: 'unknown' },
    ]);
  });

  it('a write continues to place copies after it has failed', () => {
    const write = begin({ w: 3, sloppy: false });
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    env.refuse(operation, 'c', 'merge', 'not_ready');
    expect(failure(write)).toMatchObject([{ need: 3, got: 1, outcome: 'unknown' }]);
    expect(env.requests(3)).toEqual(['d merge']);
    env.replyToMerges(operation, 'd');
    env.replyToMerges(operation, 'b');
    env.advance(operation, 600);
    expect(env.finishedAtMs).toBeDefined();
    expect(write.results).toHaveLength(1);
  });

  it('a write that cannot meet its quorum fails before sending anything, and reports the available replicas', () => {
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
      const write = begin(quorum, new ScriptedEnv(['b', 'd']));
      expect(failure(write)).toEqual([{ code: 'quorum_unavailable', outcome: 'none', ...expected }]);
      expect(write.env.sent).toEqual([]);
    }
  });
});

describe('leads that refuse', () => {
  // @rule 1, 14
  it('after a lead refuses, the next owner leads at once and a fallback takes the slot', () => {
    const write = begin();
    const { env, operation } = write;
    env.refuse(operation, 'a', 'lead', 'expired');
    expect(env.requests()).toEqual(['a lead', 'b lead']);
    env.replyToLead(operation, 'b');
    expect(env.requests(2)).toEqual(['c merge', 'd merge']);
    env.replyToMerges(operation, 'c');
    // Two leads were tried, so there may be a duplicate attempt.
    expect(contexts(write)).toMatchObject([{ writes: [{ singleAttempt: false }] }]);
  });

  it('a write that every lead refuses has the outcome none, and fails as overloaded if all were busy', () => {
    const write = begin({ sloppy: false });
    const { env, operation } = write;
    env.refuse(operation, 'a', 'lead', 'busy');
    env.refuse(operation, 'b', 'lead', 'not_ready');
    env.refuse(operation, 'c', 'lead', 'unreachable');
    expect(failure(write)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'none', need: 2, got: 0 }]);
    expect(env.finishedAtMs).toBe(0);
    const busy = begin();
    for (const node of ['a', 'b', 'c']) busy.env.refuse(busy.operation, node, 'lead', 'busy');
    expect(failure(busy)).toEqual([{ code: 'overloaded', outcome: 'none', retryAfterMs: 1_000 }]);
  });

  it('owners that are too busy to lead a write still get their copies, and no fallback does', () => {
    const { env, operation } = begin();
    for (const node of ['a', 'b']) env.refuse(operation, node, 'lead', 'busy');
    env.replyToLead(operation, 'c');
    expect(env.requests().slice(3)).toEqual(['a merge', 'b merge']);
  });

  it('a refusal that every lead would repeat fails the write at once', () => {
    for (const code of ['too_many_siblings', 'idempotency_mismatch'] as const) {
      const write = begin();
      write.env.refuse(write.operation, 'a', 'lead', code);
      expect(failure(write)).toEqual([{ code }]);
      expect(write.env.requests()).toEqual(['a lead']);
    }
  });

  // @rule 14
  it('a final refusal after an attempt that timed out leaves the outcome unknown', () => {
    const write = begin();
    const { env, operation } = write;
    env.advance(operation, 1_100);
    expect(env.requests()).toEqual(['a lead', 'b lead']);
    env.refuse(operation, 'b', 'lead', 'too_many_siblings');
    expect(failure(write)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'unknown' }]);
  });

  // @rule 14
  it('a write to a full key names the refusal if a change of topology interrupted its first attempt', () => {
    const write = begin();
    write.operation.restart(write.env);
    write.env.refuse(write.operation, 'a', 'lead', 'too_many_siblings');
    expect(failure(write)).toMatchObject([{ outcome: 'unknown', refusal: 'too_many_siblings' }]);
  });

  // @rule 14
  it('a final refusal after a lead’s internal error leaves the outcome unknown', () => {
    const write = begin();
    write.env.refuse(write.operation, 'a', 'lead', 'internal');
    write.env.refuse(write.operation, 'b', 'lead', 'too_many_siblings');
    expect(failure(write)).toMatchObject([{ code: 'quorum_unavailable', outcome: 'unknown' }]);
  });

  // @rule 14, 20
  it('a write tries no third lead after two internal errors, and its outcome is unknown', () => {
    const write = begin();
    const { env, operation } = write;
    env.refuse(operation, 'a', 'lead', 'internal');
    env.refuse(operation, 'b', 'lead', 'internal');
    expect(env.requests()).toEqual(['a lead', 'b lead']);
    expect(failure(write)).toEqual([{ code: 'internal', outcome: 'unknown' }]);
  });

  // @rule 1
  it('a refusal by a restarted lead leaves the outcome unknown, because its earlier boot may have led the write', () => {
    const write = begin({ sloppy: false, w: 1 }, new ScriptedEnv(['a']));
    const { env, operation } = write;
    operation.markPossiblyDone(env.lastRequest('a', 'lead').id);
    env.refuse(operation, 'a', 'lead', 'not_ready');
    expect(failure(write)).toMatchObject([{ outcome: 'unknown' }]);
    // A `busy` from the new boot does not undo what the earlier boot may have committed either.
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

describe('repeated attempts', () => {
  // @rule 1
  it('every attempt at a write sends an identical lead request (rule 1)', () => {
    const { env, operation } = begin({}, new ScriptedEnv(), { writtenAtMs: 1_234 });
    env.refuse(operation, 'a', 'lead', 'busy');
    env.advance(operation, 1_100);
    expect(env.requests()).toEqual(['a lead', 'b lead', 'c lead']);
    const [first, ...others] = env.sent.map(({ request }) => request);
    expect(others).toEqual([first, first]);
  });
});

describe('leads that time out', () => {
  // @rule 14
  it('a lead times out after its worst latency, but within a quarter to a half of the timeout', () => {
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

  it('a write tries no third lead after two timeouts, because the write itself may be what breaks them', () => {
    const write = begin();
    write.env.advance(write.operation, 4_000);
    expect(write.env.requests()).toEqual(['a lead', 'b lead']);
    expect(failure(write)).toEqual([{ code: 'timeout', need: 2, got: 0, from: 'any', outcome: 'unknown' }]);
    expect(write.env.finishedAtMs).toBe(4_000);
  });

  // @rule 14
  it('a late reply from a lead adds its dot to the context, and each node counts once', () => {
    const write = begin({ w: 3, sloppy: false });
    const { env, operation } = write;
    env.advance(operation, 1_100);
    env.replyToLead(operation, 'b');
    env.replyToMerges(operation, 'c');
    expect(write.results).toEqual([]);
    env.replyToLead(operation, 'a');
    expect(contexts(write)).toMatchObject([
      { history: historyOf([dotOf('a'), dotOf('b')]), writes: [{ singleAttempt: false }] },
    ]);
  });

  it('a late refusal from a lead starts no new attempt while another is open', () => {
    const { env, operation } = begin();
    env.advance(operation, 1_100);
    env.refuse(operation, 'a', 'lead', 'wrong_boot');
    expect(env.requests()).toEqual(['a lead', 'b lead']);
    env.refuse(operation, 'b', 'lead', 'not_ready');
    expect(env.requests()).toEqual(['a lead', 'b lead', 'c lead']);
  });

  it('a second lead that refuses after the first has led is sent its copy', () => {
    const { env, operation } = begin({ w: 3, sloppy: false });
    env.advance(operation, 1_100);
    expect(env.requests()).toEqual(['a lead', 'b lead']);
    env.replyToLead(operation, 'a');
    const sentBefore = env.requests().length;
    env.refuse(operation, 'b', 'lead', 'too_many_siblings');
    expect(env.requests().slice(sentBefore)).toEqual(['b merge']);
  });

  // @rule 14
  it('a lead’s timeout leaves the outcome unknown, even if that lead refuses later (rule 14)', () => {
    const write = begin({ sloppy: false, w: 1 }, new ScriptedEnv(['a', 'b']));
    const { env, operation } = write;
    env.advance(operation, 1_100);
    expect(env.requests()).toEqual(['a lead', 'b lead']);
    env.refuse(operation, 'a', 'lead', 'busy');
    env.refuse(operation, 'b', 'lead', 'busy');
    expect(failure(write)).toMatchObject([{ outcome: 'unknown' }]);
  });

  it('a lead that times out is marked unusable', () => {
    const env = new ScriptedEnv();
    env.nowMs = 10;
    const { operation } = begin({}, env);
    env.advance(operation, 1_100);
    expect(env.node('a').isUsable(env.nowMs)).toBe(false);
    expect(env.node('c').isUsable(env.nowMs)).toBe(true);
  });

  it('a lead’s reply after the write has ended is ignored', () => {
    const write = begin();
    const { env, operation } = write;
    env.advance(operation, 4_000);
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'b');
    expect(write.results).toHaveLength(1);
    expect(env.requests()).toEqual(['a lead', 'b lead']);
  });
});

describe('leads that already know the write', () => {
  it('the dots and write time of a lead that already holds the write go to the other replicas', () => {
    const write = begin({}, new ScriptedEnv(), { keyed: true });
    const { env, operation } = write;
    env.replyToLead(operation, 'a', { outcome: 'held', dots: [dotOf('a'), dotOf('c', 5)], writtenAtMs: 3 });
    for (const { state, singleAttempt } of merges(write)) {
      expect(state.siblings).toMatchObject([{ dots: [dotOf('a'), dotOf('c', 5)], writtenAtMs: 3 }]);
      expect(singleAttempt).toEqual([]);
    }
    env.replyToMerges(operation, 'c');
    expect(contexts(write)).toMatchObject([{ history: historyOf([dotOf('a'), dotOf('c', 5)]) }]);
  });

  // @rule 1
  it('a lead that already holds the write is one copy, and the write still needs W (rule 1)', () => {
    const write = begin();
    const { env, operation } = write;
    env.replyToLead(operation, 'a', { outcome: 'held' });
    expect(write.results).toEqual([]);
    env.replyToMerges(operation, 'b');
    // The lead already held the write, so there was another attempt and there may be a second dot.
    expect(contexts(write)).toMatchObject([{ writes: [{ writeId: idOf('X'), singleAttempt: false }] }]);
  });

  // @rule 22
  it('a lead that has superseded the write sends its whole state, which must reach W replicas (rule 22)', () => {
    const write = begin();
    const { env, operation } = write;
    const alive = stateWith(sibling('Y', 'a', 2), sibling('Z', 'b'));
    const superseder = {
      ...alive,
      history: withDot(alive.history, dotOf('a', 1)),
      supersededIds: [idOf('X')],
    };
    const parts = [stateOfOnly([sibling('Y', 'a', 2)]), { ...superseder, siblings: [sibling('Z', 'b')] }];
    env.replyToLead(operation, 'a', supersededReply(parts));
    expect(env.requests(1)).toEqual(['b merge', 'c merge']);
    for (const { state } of merges(write)) expect(state).toEqual(superseder);
    expect(write.results).toEqual([]);
    env.replyToMerges(operation, 'c');
    // The context names the write and covers nothing that the client has not seen: neither its successors nor
    // what they superseded.
    expect(contexts(write)).toEqual([
      {
        history: historyOf([]),
        writes: [{ writeId: idOf('X'), singleAttempt: false }],
        superseded: idOf('X'),
        ...STAMP,
      },
    ]);
  });
});

describe('copies in several parts', () => {
  it('a copy in several parts counts once every part is acknowledged', () => {
    const write = begin({}, new ScriptedEnv(['a', 'b']));
    const { env, operation } = write;
    const large = Array.from({ length: 4 }, (_, i) => sibling('ABCD'.charAt(i), 'c', i + 1, 400_000));
    const state = { ...stateWith(...large), supersededIds: [idOf('X')] };
    const parts = [...large.map((each) => stateOfOnly([each])), { ...state, siblings: [] }];
    env.replyToLead(operation, 'a', supersededReply(parts));
    const sent = env.sent.filter(({ node }) => node === 'b');
    expect(sent.length).toBeGreaterThan(1);
    for (const { id } of sent.slice(1)) operation.onReply(env, 'b', id, { kind: 'mergeReply', id });
    expect(write.results).toEqual([]);
    operation.onReply(env, 'b', sent[0]?.id ?? 0, { kind: 'mergeReply', id: sent[0]?.id ?? 0 });
    expect(write.results).toHaveLength(1);
  });
});

describe('counting copies', () => {
  // @rule 14
  it('a copy counts once, however often it is acknowledged', () => {
    const write = begin({ w: 3 });
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    for (let i = 0; i < 5; i++) env.replyToMerges(operation, 'b');
    env.replyToLead(operation, 'a');
    expect(write.results).toEqual([]);
  });

  it('a copy that times out goes to a fallback, and still counts if it is acknowledged late', () => {
    const write = begin({ w: 3, sloppy: false });
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'b');
    env.advance(operation, 1_600);
    expect(env.requests(3)).toEqual(['d merge']);
    expect(write.results).toEqual([]);
    env.replyToMerges(operation, 'c');
    expect(contexts(write)).toHaveLength(1);
  });

  it('a write that lacks a copy at its deadline times out with the outcome unknown', () => {
    const write = begin({ w: 3, sloppy: false });
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'b');
    env.advance(operation, 4_000);
    expect(failure(write)).toEqual([
      { code: 'timeout', need: 3, got: 2, from: 'owners', outcome: 'unknown' },
    ]);
    expect(env.finishedAtMs).toBe(4_000);
  });

  // The process was paused, and handles its messages before its timers.
  it('an acknowledgement handled after the deadline does not count, even if it arrived in time', () => {
    const write = begin({ sloppy: false });
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    env.nowMs = 4_001;
    env.replyToMerges(operation, 'b');
    expect(failure(write)).toMatchObject([{ code: 'timeout', outcome: 'unknown' }]);
  });
});

describe('writes during a topology change', () => {
  it('a restarted write uses the same lead, which may already have applied it', () => {
    const write = begin();
    const { env, operation } = write;
    operation.restart(env);
    operation.restart(env);
    expect(env.requests()).toEqual(['a lead', 'a lead', 'a lead']);
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'c');
    expect(contexts(write)).toMatchObject([{ writes: [{ singleAttempt: false }] }]);
  });

  it('a restarted write that has a dot resends its state to all replicas', () => {
    const write = begin({ w: 3 });
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    env.replyToMerges(operation, 'b');
    operation.restart(env);
    expect(env.requests(3)).toEqual(['a merge', 'b merge', 'c merge']);
    for (const node of ['a', 'b', 'c']) env.replyToMerges(operation, node);
    expect(write.results).toHaveLength(1);
  });

  it('a restarted write sends its state to a fallback only once', () => {
    const write = begin({ w: 3 });
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    env.node('c').markMissing();
    operation.restart(env);
    expect(env.requests(3).toSorted()).toEqual(['a merge', 'b merge', 'd merge']);
  });

  it('a topology change ends a write whose client was already answered', () => {
    const write = begin({ w: 1 });
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    operation.restart(env);
    expect(env.finishedAtMs).toBe(0);
    expect(write.results).toHaveLength(1);
  });
});

it('a write encodes its state once for all owners', () => {
  const { env, operation } = begin();
  env.replyToLead(operation, 'a');
  expect(env.lastRequest('b', 'merge').request).toBe(env.lastRequest('c', 'merge').request);
});

describe('writes whose lead is slow', () => {
  // @rule 8
  it('a lead that is too busy to reconfirm a write after a reap round is not sent it again and again', () => {
    const write = begin();
    const { env, operation } = write;
    env.replyToLead(operation, 'a');
    vi.spyOn(env.ring, 'fence', 'get').mockReturnValue(2);
    operation.restart(env);
    env.refuse(operation, 'a', 'lead', 'busy');
    expect(env.requests(3)).toEqual(['a lead']);
    expect(failure(write)).toMatchObject([{ outcome: 'unknown' }]);
  });

  it.each(['busy', 'incomplete'] as const)(
    'a write that needs every owner succeeds when a lead that seemed hung refuses it as %s',
    (reason) => {
      const write = begin({ w: 3 }, new ScriptedEnv(['a', 'b', 'c']));
      const { env, operation } = write;
      operation.onStuck?.(env, 'a', env.lastRequest('a', 'lead').id);
      env.replyToLead(operation, 'b');
      env.refuse(operation, 'a', 'lead', reason);
      for (const node of ['a', 'c']) env.replyToMerges(operation, node);
      expect(write.results).toMatchObject([{ kind: 'written' }]);
    },
  );
});
