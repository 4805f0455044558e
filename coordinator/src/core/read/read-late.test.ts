import type { Context } from '@circlet/shared/causality/context.ts';
import { historyOf } from '@circlet/shared/causality/history.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { describe, expect, it } from 'vitest';
import type { Quorum } from '../client.ts';
import {
  answers,
  begin,
  failures,
  type ScriptedRead,
  repaired,
  X,
  Y,
} from '../../../testing/scripted-read.ts';
import { dotOf, FALLBACKS, OWNERS, ScriptedEnv, sibling } from '../../../testing/scripted-env.ts';

const ALL = [...OWNERS, ...FALLBACKS];
const TIMEOUT_MS = 4_000;
const NODE_TIMEOUT_MS = 1_000;
const DOWN_AFTER_MS = 3_600;

/** Returns a read whose requests to all five nodes have timed out. */
function allTimedOut(quorum: Partial<Quorum> = {}, atLeast?: Context): ScriptedRead {
  const read = begin(quorum, new ScriptedEnv(), atLeast);
  for (const node of ALL) read.env.mute(node);
  read.env.advance(read.operation, 2.5 * NODE_TIMEOUT_MS);
  expect(read.env.requests().filter((request) => request.endsWith('state'))).toHaveLength(4);
  expect(read.env.counted.filter((event) => event === 'read_unanswered')).toHaveLength(5);
  expect(answers(read)).toEqual([]);
  return read;
}

describe('reads with slow replicas', () => {
  it('a read succeeds once R replies arrive, however long ago their requests timed out', () => {
    for (const withoutOwners of ['degrade', 'fail'] as const) {
      const read = allTimedOut({ withoutOwners });
      const { env, operation } = read;
      env.advance(operation, 1_000);
      env.replyToRead(operation, 'a', X);
      expect(answers(read)).toEqual([]);
      env.replyToRead(operation, 'c', X);
      expect(answers(read)).toEqual(['X']);
    }
  });

  it('a late reply from a fallback counts only if the fallback holds the key', () => {
    const read = allTimedOut({ withoutOwners: 'fail' });
    const { env, operation } = read;
    env.replyToRead(operation, 'd', undefined);
    env.replyToRead(operation, 'e', X);
    expect(answers(read)).toEqual([]);
    env.replyToRead(operation, 'c', X);
    env.advance(operation, DOWN_AFTER_MS - env.nowMs);
    expect(answers(read)).toEqual(['X']);
  });

  it('a read fetches the state behind a digest that arrives late', () => {
    const read = begin({ sloppy: false, withoutOwners: 'fail' });
    const { env, operation } = read;
    env.hedges = 0;
    env.advance(operation, 2 * NODE_TIMEOUT_MS);
    env.replyToRead(operation, 'c', Y);
    expect(env.requests(3)).toEqual(['c state']);
    env.replyToRead(operation, 'c', Y);
    env.replyToRead(operation, 'a', X);
    expect(answers(read)).toEqual(['XY']);
  });

  it('a node that replied late can time out again on the next request', () => {
    const read = begin({ sloppy: false, withoutOwners: 'fail' });
    const { env, operation } = read;
    env.hedges = 0;
    env.refuse(operation, 'b', 'read', 'unreachable');
    env.advance(operation, 2 * NODE_TIMEOUT_MS);
    env.replyToRead(operation, 'c', Y);
    env.advance(operation, NODE_TIMEOUT_MS);
    expect(env.counted.filter((event) => event === 'read_unanswered')).toHaveLength(3);
    operation.onNodeGone(env, 'a');
    expect(answers(read)).toEqual(['quorum_unavailable']);
  });

  it('each request of a read times out a quarter of the timeout after it was sent', () => {
    const read = begin({ r: 3 });
    const { env, operation } = read;
    for (const node of ['a', 'b']) env.replyToRead(operation, node, X);
    env.advance(operation, 600);
    env.refuse(operation, 'c', 'read', 'busy');
    expect(env.requests(3)).toEqual(['d state']);
    env.advance(operation, NODE_TIMEOUT_MS - 1);
    expect(env.requests(4)).toEqual([]);
    env.advance(operation, 1);
    expect(env.requests(4)).toEqual(['e state']);
  });

  it('a read repairs an owner that replies after the client was answered', () => {
    const read = allTimedOut();
    const { env, operation } = read;
    // b was sent two requests.
    for (const node of ['a', 'b', 'b']) env.replyToRead(operation, node, X);
    expect(answers(read)).toEqual(['X']);
    expect(env.finishedAtMs).toBeUndefined();
    env.replyToRead(operation, 'c', undefined);
    expect(repaired(read)).toEqual(['c X']);
    expect(env.finishedAtMs).toBe(env.nowMs);
  });
});

describe('reads with too few replies', () => {
  it('a read with too few replies times out at its deadline, not before, and reports the shortfall', () => {
    for (const [quorum, shortfall] of [
      [{}, { need: 2, got: 0, from: 'any' }],
      [
        { r: 3, withoutOwners: 'fail', sloppy: false },
        { need: 3, got: 2, from: 'owners' },
      ],
      [
        { r: 1, pr: 3 },
        { need: 3, got: 2, from: 'owners' },
      ],
    ] as const) {
      const read = begin(quorum);
      const { env, operation } = read;
      for (const node of ['a', 'b'].slice(0, shortfall.got)) env.replyToRead(operation, node, X);
      env.advance(operation, TIMEOUT_MS - 1);
      expect(answers(read)).toEqual([]);
      env.advance(operation, 1);
      expect(failures(read)).toEqual([{ code: 'timeout', ...shortfall, outcome: undefined }]);
      expect(env.finishedAtMs).toBe(TIMEOUT_MS);
    }
  });

  // @rule 7
  it('a read with an explicit R fails as soon as the last node that could reply leaves the bus', () => {
    const read = allTimedOut({ r: 1, withoutOwners: 'fail' });
    const { env, operation } = read;
    for (const node of ALL) {
      expect(answers(read)).toEqual([]);
      operation.onNodeGone(env, node);
    }
    expect(failures(read)).toMatchObject([{ code: 'quorum_unavailable', need: 1, got: 0 }]);
  });

  it('a read fails as soon as the last node that could reply sends a late refusal', () => {
    const read = allTimedOut({ r: 3, withoutOwners: 'fail' });
    const { env, operation } = read;
    for (const node of ['c', 'd']) env.refuse(operation, node, 'read', 'not_ready');
    for (const node of ['a', 'b']) env.replyToRead(operation, node, X);
    for (const _ of [1, 2]) env.replyToRead(operation, 'b', X);
    expect(answers(read)).toEqual([]);
    env.refuse(operation, 'e', 'read', 'not_ready');
    expect(failures(read)).toMatchObject([{ code: 'quorum_unavailable', need: 3, got: 2 }]);
  });

  it('a read does not wait for late replies that could not meet the quorum anyway', () => {
    for (const [quorum, shortfall] of [
      [
        { r: 3, sloppy: false },
        { need: 3, got: 1 },
      ],
      // The two fallbacks do not count towards pr.
      [
        { r: 2, pr: 3 },
        { need: 3, got: 1 },
      ],
    ] as const) {
      const read = begin({ ...quorum, withoutOwners: 'fail' });
      const { env, operation } = read;
      env.replyToRead(operation, 'a', X);
      env.refuse(operation, 'b', 'read', 'unreachable');
      env.advance(operation, 2 * NODE_TIMEOUT_MS);
      expect(failures(read)).toMatchObject([{ code: 'quorum_unavailable', ...shortfall }]);
    }
  });
});

describe('retried read requests', () => {
  function retriedRead(): ScriptedRead {
    const read = begin({ r: 3, withoutOwners: 'fail', sloppy: false });
    const { env, operation } = read;
    for (const node of ['a', 'b']) env.replyToRead(operation, node, X);
    env.node('c').heardMs = 1;
    env.advance(operation, NODE_TIMEOUT_MS);
    expect(env.requests(3)).toEqual(['c digest']);
    expect(answers(read)).toEqual([]);
    return read;
  }

  it('a read fails when a retried node refuses one of its two requests, without waiting for the other', () => {
    const read = retriedRead();
    const { env, operation } = read;
    env.refuse(operation, 'c', 'read', 'not_ready');
    expect(failures(read)).toMatchObject([{ code: 'quorum_unavailable', need: 3, got: 2 }]);
  });

  it('a read repairs a retried node once it replies to one of its two requests', () => {
    const read = retriedRead();
    const { env, operation } = read;
    env.replyToRead(operation, 'c', undefined);
    expect(answers(read)).toEqual(['X']);
    expect(repaired(read)).toEqual(['c X']);
    expect(env.finishedAtMs).toBe(env.nowMs);
  });
});

// @rule 7, 44
describe('a default read to which one owner has replied', () => {
  function oneReplied(state: KeyState | undefined, quorum: Partial<Quorum> = {}): ScriptedRead {
    const read = begin(quorum);
    const { env, operation } = read;
    env.replyToRead(operation, 'a', state);
    for (const node of ['b', 'c']) {
      env.mute(node);
      env.refuse(operation, node, 'read', 'unreachable');
    }
    for (const node of FALLBACKS) env.replyToRead(operation, node, undefined);
    env.advance(operation, DOWN_AFTER_MS - 1);
    expect(answers(read)).toEqual([]);
    return read;
  }

  it('a default R degrades once the other owners are down, and no sooner', () => {
    const read = oneReplied(X);
    read.env.advance(read.operation, 25);
    expect(answers(read)).toEqual(['X']);
  });

  it('a waiting read queries an owner that has come back', () => {
    const read = oneReplied(X);
    const { env, operation } = read;
    env.bringUp('b');
    env.advance(operation, 25);
    env.replyToRead(operation, 'b', Y);
    expect(answers(read)).toEqual(['XY']);
  });

  it('a read that finds no value goes on waiting while the other nodes are silent too', () => {
    const read = oneReplied(undefined);
    read.env.isAnyAnswering = false;
    read.env.advance(read.operation, 25);
    expect([...answers(read), ...failures(read)]).toEqual([]);
  });

  it.each([
    { quorum: {}, ownersDown: true },
    { quorum: { pr: 1 }, ownersDown: undefined },
  ])(
    'a read with $quorum that finds no value while other nodes answer has ownersDown $ownersDown',
    (each) => {
      const read = oneReplied(undefined, each.quorum);
      read.env.advance(read.operation, 25);
      const failure = {
        code: 'quorum_unavailable',
        need: 2,
        got: 1,
        from: 'any',
        ownersDown: each.ownersDown,
      };
      expect(failures(read)).toEqual([failure]);
    },
  );
});

describe('reads whose replies are not acceptable yet', () => {
  const seen: Context = { history: historyOf([dotOf('b')]), writes: [] };

  it('a session read waits for a slow owner that may have what the client has seen', () => {
    const read = begin({ r: 1 }, new ScriptedEnv(), seen);
    const { env, operation } = read;
    for (const node of ['a', 'c']) env.replyToRead(operation, node, X);
    for (const node of FALLBACKS) env.replyToRead(operation, node, undefined);
    env.advance(operation, 3 * NODE_TIMEOUT_MS);
    expect(answers(read)).toEqual([]);
    env.replyToRead(operation, 'b', Y);
    if (env.requests().at(-1) === 'b state') env.replyToRead(operation, 'b', Y);
    expect(answers(read)).toEqual(['XY']);
  });

  it('a session read with enough replies, all too old, fails as stale_replicas at the deadline', () => {
    const read = begin({ r: 1 }, new ScriptedEnv(), seen);
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    env.advance(operation, TIMEOUT_MS - 1);
    expect(answers(read)).toEqual([]);
    env.advance(operation, 1);
    expect(answers(read)).toEqual(['stale_replicas']);
  });

  it('a read waits for R owners before it reports "not found", and fails if they are down', () => {
    const tombstone = { ...sibling('T', 'a'), deleted: true };
    const dead = { siblings: [tombstone], history: historyOf([dotOf('a')]), supersededIds: [] };
    const reads = [1, 2].map(() => {
      const read = begin();
      const { env, operation } = read;
      env.replyToRead(operation, 'a', dead);
      env.advance(operation, 1.1 * NODE_TIMEOUT_MS);
      for (const node of FALLBACKS) env.replyToRead(operation, node, dead);
      env.advance(operation, NODE_TIMEOUT_MS);
      expect(answers(read)).toEqual([]);
      return read;
    });
    const [late, never] = reads as [ScriptedRead, ScriptedRead];
    late.env.replyToRead(late.operation, 'c', undefined);
    expect(answers(late)).toEqual(['T']);
    never.env.advance(never.operation, TIMEOUT_MS);
    expect(failures(never)).toMatchObject([{ need: 2, got: 1, from: 'owners', ownersDown: true }]);
  });
});
