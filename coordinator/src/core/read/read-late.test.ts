import type { Context } from '@circlet/shared/causality/context.ts';
import { historyOf } from '@circlet/shared/causality/history.ts';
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
const SILENT_MS = 1_000;

/** Everybody was asked and given up by now, and nobody has said a word. */
function silentSoFar(quorum: Partial<Quorum> = {}, atLeast?: Context): ScriptedRead {
  const reading = begin(quorum, new ScriptedEnv(), atLeast);
  reading.env.advance(reading.operation, 2.5 * SILENT_MS);
  expect(reading.env.requests().filter((question) => question.endsWith('state'))).toHaveLength(4);
  expect(reading.env.counted.filter((event) => event === 'read_unanswered')).toHaveLength(5);
  expect(answers(reading)).toEqual([]);
  return reading;
}

describe('a read whose replicas are all slow', () => {
  it('is answered when R of them have come, however long ago they were given up', () => {
    for (const rIsExplicit of [false, true]) {
      const reading = silentSoFar({ rIsExplicit });
      const { env, operation } = reading;
      env.advance(operation, 1_400);
      env.replyToRead(operation, 'a', X);
      expect(answers(reading)).toEqual([]);
      env.replyToRead(operation, 'c', X);
      expect(answers(reading)).toEqual(['X']);
    }
  });

  it('takes those who stood in for them as well, if they hold the key', () => {
    const reading = silentSoFar({ rIsExplicit: true });
    const { env, operation } = reading;
    env.replyToRead(operation, 'd', undefined);
    env.replyToRead(operation, 'e', X);
    expect(answers(reading)).toEqual([]);
    env.replyToRead(operation, 'c', X);
    expect(answers(reading)).toEqual(['X']);
  });

  it('fetches what a digest stands for that came late', () => {
    const reading = begin({ sloppy: false });
    const { env, operation } = reading;
    env.hedges = 0;
    env.advance(operation, 2 * SILENT_MS);
    env.replyToRead(operation, 'c', Y);
    expect(env.requests(3)).toEqual(['c state']);
    env.replyToRead(operation, 'c', Y);
    env.replyToRead(operation, 'a', X);
    expect(answers(reading)).toEqual(['XY']);
  });

  it('gives up also the one that came back, when it hangs again', () => {
    const reading = begin({ sloppy: false });
    const { env, operation } = reading;
    env.hedges = 0;
    env.refuse(operation, 'b', 'read', 'unreachable');
    env.advance(operation, 2 * SILENT_MS);
    env.replyToRead(operation, 'c', Y);
    env.advance(operation, SILENT_MS);
    expect(env.counted.filter((event) => event === 'read_unanswered')).toHaveLength(3);
    operation.onNodeGone(env, 'a');
    expect(answers(reading)).toEqual(['quorum_unavailable']);
  });

  it('gives up each a quarter of the timeout after it was asked, whoever was asked before', () => {
    const reading = begin({ r: 3 });
    const { env, operation } = reading;
    for (const node of ['a', 'b']) env.replyToRead(operation, node, X);
    env.advance(operation, 600);
    env.refuse(operation, 'c', 'read', 'busy');
    expect(env.requests(3)).toEqual(['d state']);
    env.advance(operation, SILENT_MS - 1);
    expect(env.requests(4)).toEqual([]);
    env.advance(operation, 1);
    expect(env.requests(4)).toEqual(['e state']);
  });

  it('repairs the owner that comes after the answer', () => {
    const reading = silentSoFar();
    const { env, operation } = reading;
    // One of them was asked twice.
    for (const node of ['a', 'b', 'b']) env.replyToRead(operation, node, X);
    expect(answers(reading)).toEqual(['X']);
    expect(env.finishedAtMs).toBeUndefined();
    env.replyToRead(operation, 'c', undefined);
    expect(repaired(reading)).toEqual(['c X']);
    expect(env.finishedAtMs).toBe(env.nowMs);
  });

  it('begins anew with the topology, and owes nothing to what came before', () => {
    const reading = silentSoFar();
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    operation.restart(env);
    for (const node of ['b', 'c', 'd', 'e']) env.refuse(operation, node, 'read', 'unreachable');
    env.replyToRead(operation, 'a', X);
    expect(answers(reading)).toEqual(['X']);
  });
});

describe('a read of which too few come', () => {
  it('is a timeout at the deadline, which says what is missing, and not before', () => {
    for (const [quorum, short] of [
      [{}, { need: 2, got: 0, from: 'any' }],
      [
        { r: 3, rIsExplicit: true, sloppy: false },
        { need: 3, got: 2, from: 'owners' },
      ],
      [
        { r: 1, pr: 3 },
        { need: 3, got: 2, from: 'owners' },
      ],
    ] as const) {
      const reading = begin(quorum);
      const { env, operation } = reading;
      for (const node of ['a', 'b'].slice(0, short.got)) env.replyToRead(operation, node, X);
      env.advance(operation, TIMEOUT_MS - 1);
      expect(answers(reading)).toEqual([]);
      env.advance(operation, 1);
      expect(failures(reading)).toEqual([{ code: 'timeout', ...short, outcome: undefined }]);
      expect(env.finishedAtMs).toBe(TIMEOUT_MS);
    }
  });

  // @rule 7
  it('fails as soon as nobody is left who could answer: the last is gone', () => {
    const reading = silentSoFar();
    const { env, operation } = reading;
    for (const node of ALL) {
      expect(answers(reading)).toEqual([]);
      operation.onNodeGone(env, node);
    }
    expect(failures(reading)).toMatchObject([{ code: 'quorum_unavailable', need: 2, got: 0 }]);
  });

  it('fails as soon as nobody is left who could answer: the last refuses late', () => {
    const reading = silentSoFar({ r: 5, rIsExplicit: true });
    const { env, operation } = reading;
    for (const node of ['a', 'b', 'c', 'd']) env.replyToRead(operation, node, X);
    for (const _ of [1, 2]) env.replyToRead(operation, 'b', X);
    expect(answers(reading)).toEqual([]);
    env.refuse(operation, 'e', 'read', 'not_ready');
    expect(failures(reading)).toMatchObject([{ code: 'quorum_unavailable', need: 5, got: 4 }]);
  });

  it('does not wait for those who would be too few', () => {
    for (const [quorum, short] of [
      [
        { r: 3, sloppy: false },
        { need: 3, got: 1 },
      ],
      // Two who stand in cannot be owners.
      [
        { r: 2, pr: 3 },
        { need: 3, got: 1 },
      ],
    ] as const) {
      const reading = begin({ ...quorum, rIsExplicit: true });
      const { env, operation } = reading;
      env.replyToRead(operation, 'a', X);
      env.refuse(operation, 'b', 'read', 'unreachable');
      env.advance(operation, 2 * SILENT_MS);
      expect(failures(reading)).toMatchObject([{ code: 'quorum_unavailable', ...short }]);
    }
  });
});

describe('a read that asked a silent one again, because it was heard since', () => {
  function askedAgain(): ScriptedRead {
    const reading = begin({ r: 3, rIsExplicit: true, sloppy: false });
    const { env, operation } = reading;
    for (const node of ['a', 'b']) env.replyToRead(operation, node, X);
    env.node('c').heardMs = 1;
    env.advance(operation, SILENT_MS);
    expect(env.requests(3)).toEqual(['c digest']);
    expect(answers(reading)).toEqual([]);
    return reading;
  }

  it('fails when it refuses one of the two requests, and does not wait for the other', () => {
    const reading = askedAgain();
    const { env, operation } = reading;
    env.refuse(operation, 'c', 'read', 'not_ready');
    expect(failures(reading)).toMatchObject([{ code: 'quorum_unavailable', need: 3, got: 2 }]);
  });

  it('repairs it when it answers one of the two requests, and does not wait for the other', () => {
    const reading = askedAgain();
    const { env, operation } = reading;
    env.replyToRead(operation, 'c', undefined);
    expect(answers(reading)).toEqual(['X']);
    expect(repaired(reading)).toEqual(['c X']);
    expect(env.finishedAtMs).toBe(env.nowMs);
  });
});

describe('a default R', () => {
  it('gives way at once to what there is when the others are given up', () => {
    const reading = begin();
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    env.advance(operation, SILENT_MS + 100);
    for (const node of FALLBACKS) env.replyToRead(operation, node, undefined);
    expect(answers(reading)).toEqual(['X']);
  });

  it('waits for one that may have something to show, also when there can be no R', () => {
    const reading = begin();
    const { env, operation } = reading;
    for (const node of ['a', 'b']) env.refuse(operation, node, 'read', 'unreachable');
    for (const node of FALLBACKS) env.replyToRead(operation, node, undefined);
    env.advance(operation, 3 * SILENT_MS);
    expect(answers(reading)).toEqual([]);
    env.replyToRead(operation, 'c', X);
    expect(answers(reading)).toEqual(['X']);
  });

  // @rule 7
  it('does not give way to the first that comes back: the others have as long again', () => {
    const reading = silentSoFar();
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    env.advance(operation, SILENT_MS - 1);
    expect(answers(reading)).toEqual([]);
    env.replyToRead(operation, 'b', Y);
    expect(answers(reading)).toEqual(['XY']);
  });

  it('gives way when they do not use it, and at the deadline', () => {
    for (const [cameMs, answeredMs] of [
      [2_500, 3_500],
      [3_600, TIMEOUT_MS],
    ] as const) {
      const reading = silentSoFar();
      const { env, operation } = reading;
      env.advance(operation, cameMs - env.nowMs);
      env.replyToRead(operation, 'a', X);
      env.advance(operation, answeredMs - env.nowMs - 1);
      expect(answers(reading)).toEqual([]);
      env.advance(operation, 1);
      expect(answers(reading)).toEqual(['X']);
    }
  });
});

describe('a read that cannot take what it has', () => {
  const seen: Context = { history: historyOf([dotOf('b')]), writes: [] };

  it('waits for the owner that may have what the client has seen', () => {
    const reading = begin({ r: 1 }, new ScriptedEnv(), seen);
    const { env, operation } = reading;
    for (const node of ['a', 'c']) env.replyToRead(operation, node, X);
    for (const node of FALLBACKS) env.replyToRead(operation, node, undefined);
    env.advance(operation, 3 * SILENT_MS);
    expect(answers(reading)).toEqual([]);
    env.replyToRead(operation, 'b', Y);
    if (env.requests().at(-1) === 'b state') env.replyToRead(operation, 'b', Y);
    expect(answers(reading)).toEqual(['XY']);
  });

  it('says at the deadline that the replicas are stale: enough of them have answered', () => {
    const reading = begin({ r: 1 }, new ScriptedEnv(), seen);
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    env.advance(operation, TIMEOUT_MS - 1);
    expect(answers(reading)).toEqual([]);
    env.advance(operation, 1);
    expect(answers(reading)).toEqual(['stale_replicas']);
  });

  it('waits for the owners without whom it must not say "not found", and says at the deadline that they are missing', () => {
    const tombstone = { ...sibling('T', 'a'), deleted: true };
    const dead = { siblings: [tombstone], history: historyOf([dotOf('a')]), supersededIds: [] };
    const readings = [1, 2].map(() => {
      const reading = begin();
      const { env, operation } = reading;
      env.replyToRead(operation, 'a', dead);
      env.advance(operation, 1.1 * SILENT_MS);
      for (const node of FALLBACKS) env.replyToRead(operation, node, dead);
      env.advance(operation, SILENT_MS);
      expect(answers(reading)).toEqual([]);
      return reading;
    });
    const [late, never] = readings as [ScriptedRead, ScriptedRead];
    late.env.replyToRead(late.operation, 'c', undefined);
    expect(answers(late)).toEqual(['T']);
    never.env.advance(never.operation, TIMEOUT_MS);
    expect(failures(never)).toMatchObject([{ code: 'timeout', need: 2, got: 1, from: 'owners' }]);
  });
});
