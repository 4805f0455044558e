import type { Context } from '@circlet/shared/causality/context.ts';
import { historyOf } from '@circlet/shared/causality/history.ts';
import { emptyState } from '@circlet/shared/causality/key-state.ts';
import { partsOf } from '@circlet/shared/causality/parts.ts';
import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import { NO_DIGEST, NO_STATE } from '@circlet/shared/protocol/replica.ts';
import { describe, expect, it } from 'vitest';
import { hintsFor, nodeReport } from '../../../testing/node-report.ts';
import {
  answers,
  begin,
  failures,
  merges,
  type ScriptedRead,
  repaired,
  X,
  XY,
  Y,
} from '../../../testing/scripted-read.ts';
import { dotOf, idOf, ScriptedEnv, sibling, stateWith } from '../../../testing/scripted-env.ts';

const SUSPECT = { content: 'suspect' as const, digest: NO_DIGEST, state: NO_STATE };

describe('a read', () => {
  it('asks one owner for the state and the others for digests, and answers when R agree', () => {
    const reading = begin();
    const { env, operation } = reading;
    expect(env.requests()).toEqual(['a state', 'b digest', 'c digest']);
    env.replyToRead(operation, 'a', X);
    expect(answers(reading)).toEqual([]);
    env.replyToRead(operation, 'c', X);
    expect(answers(reading)).toEqual(['X']);
    env.replyToRead(operation, 'b', X);
    expect(env.finishedAtMs).toBe(0);
    expect(env.requests()).toHaveLength(3);
  });

  it('waits for the state when the digests are there first, and asks nobody else meanwhile', () => {
    const reading = begin();
    const { env, operation } = reading;
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'c', X);
    expect(env.requests()).toHaveLength(3);
    env.replyToRead(operation, 'a', X);
    expect(answers(reading)).toEqual(['X']);
    expect(env.requests()).toHaveLength(3);
  });

  it('asks the owner that answers soonest for the state, unless the difference is noise', () => {
    const env = new ScriptedEnv();
    for (let i = 0; i < 20; i++) {
      env.node('a').reads.add(30);
      env.node('b').reads.add(3);
      env.node('c').reads.add(2);
    }
    expect(begin({}, env).env.requests()).toEqual(['a digest', 'b state', 'c digest']);
  });

  it('answers with the history of what it returns, and no more', () => {
    const reading = begin();
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', Y);
    env.replyToRead(operation, 'b', Y);
    expect(reading.results).toMatchObject([
      {
        reading: {
          context: {
            history: historyOf([dotOf('a'), dotOf('b')]),
            writes: [{ writeId: idOf('X') }, { writeId: idOf('Y') }],
          },
        },
      },
    ]);
  });
});

describe('a read of replicas that differ', () => {
  it('fetches the state behind each digest that it does not know, once', () => {
    const reading = begin({ r: 3 });
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', Y);
    env.replyToRead(operation, 'c', Y);
    expect(env.requests(3)).toEqual(['b state']);
    env.replyToRead(operation, 'b', Y);
    expect(answers(reading)).toEqual(['XY']);
  });

  it('asks another with the same digest when the first does not deliver', () => {
    const reading = begin({ r: 3, sloppy: false });
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', Y);
    env.replyToRead(operation, 'c', Y);
    env.refuse(operation, 'b', 'read', 'unreachable');
    expect(env.requests(3)).toEqual(['b state', 'c state']);
    env.replyToRead(operation, 'c', Y);
    expect(answers(reading)).toEqual(['XY']);
  });

  it('does not answer from a digest that nothing explains', () => {
    const reading = begin({ r: 2, rIsExplicit: true, sloppy: false });
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', Y);
    env.refuse(operation, 'b', 'read', 'unreachable');
    env.refuse(operation, 'c', 'read', 'unreachable');
    expect(failures(reading)).toEqual([
      { code: 'quorum_unavailable', need: 2, got: 1, from: 'owners', outcome: undefined },
    ]);
  });

  it('repairs every owner that lacks something, the first that answered too', () => {
    const reading = begin({ r: 1 });
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    expect(answers(reading)).toEqual(['X']);
    env.replyToRead(operation, 'b', Y);
    env.replyToRead(operation, 'c', undefined);
    expect(merges(reading)).toEqual([]);
    env.replyToRead(operation, 'b', Y);
    expect(repaired(reading)).toEqual(['a XY', 'b XY', 'c XY']);
    expect(env.finishedAtMs).toBe(0);
  });

  it('leaves alone who has everything', () => {
    const reading = begin();
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', XY);
    env.replyToRead(operation, 'b', XY);
    env.replyToRead(operation, 'c', XY);
    expect(repaired(reading)).toEqual(['a XY']);
  });

  it('waits a second for those who have not answered, and no longer', () => {
    const reading = begin();
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', undefined);
    env.advance(operation, 999);
    expect(merges(reading)).toEqual([]);
    env.advance(operation, 2);
    expect(repaired(reading)).toEqual(['b X']);
    expect(env.finishedAtMs).toBe(1_000);
    env.replyToRead(operation, 'c', undefined);
    expect(repaired(reading)).toEqual(['b X']);
  });
});

describe('a read that hangs', () => {
  it('asks another owner for the state when the first takes longer than it does at its p95', () => {
    const env = new ScriptedEnv();
    for (const node of ['a', 'b', 'c'])
      for (let i = 0; i < 40; i++) env.node(node).reads.add(i === 39 ? 50 : 8);
    const reading = begin({}, env);
    const { operation } = reading;
    env.replyToRead(operation, 'b', X);
    env.advance(operation, 7);
    expect(env.requests()).toHaveLength(3);
    env.advance(operation, 2);
    expect(env.requests(3)).toEqual(['b state']);
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'c', X);
    expect(answers(reading)).toEqual(['X']);
    expect(env.counted).toContain('read_hedged');
  });

  it('does not when the budget is spent, but gives the node up after a quarter of the timeout', () => {
    const reading = begin();
    const { env, operation } = reading;
    env.hedges = 0;
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'c', X);
    env.advance(operation, 1_100);
    expect(env.requests(3)).toEqual(['d state', 'b state']);
    env.replyToRead(operation, 'b', X);
    expect(answers(reading)).toEqual(['X']);
  });

  it('takes the answer of one that was given up, if it comes', () => {
    const reading = begin({ r: 3 });
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', X);
    env.advance(operation, 1_500);
    expect(answers(reading)).toEqual([]);
    env.replyToRead(operation, 'c', X);
    expect(answers(reading)).toEqual(['X']);
  });
});

describe('a read with owners missing', () => {
  // @rule 7
  it('asks a fallback for each, which counts when it holds the key and not when it does not', () => {
    const reading = begin({}, new ScriptedEnv(['a', 'd', 'e']));
    const { env, operation } = reading;
    expect(env.requests()).toEqual(['a state', 'd state', 'e state']);
    env.replyToRead(operation, 'a', undefined);
    env.replyToRead(operation, 'd', undefined);
    expect(answers(reading)).toEqual([]);
    env.replyToRead(operation, 'e', Y);
    expect(answers(reading)).toEqual(['Y']);
    expect(repaired(reading)).toEqual(['a Y']);
  });

  it('never asks one where only owners count', () => {
    const { env } = begin({ sloppy: false }, new ScriptedEnv(['a', 'd', 'e']));
    expect(env.requests()).toEqual(['a state', 'b state', 'c state']);
  });

  it('asks the second node of a slot that moves only when it holds hints: it may lack what its owner has', () => {
    const env = new ScriptedEnv(['b', 'e', 'f', 'g']);
    env.transitionReplicas = ['f', undefined, 'g'];
    const reading = begin({ timeoutMs: 1_000 }, env);
    env.replyToRead(reading.operation, 'b', undefined, { hintHolders: ['f'] });
    env.replyToRead(reading.operation, 'e', undefined);
    env.advance(reading.operation, 1_000);
    expect(env.requests()).toEqual(['b state', 'e state', 'a state', 'c state', 'f state', 'd state']);
  });

  it('answers with what there is when R is the default, and not when the client named it', () => {
    for (const [rIsExplicit, expected] of [
      [false, 'X'],
      [true, 'quorum_unavailable'],
    ] as const) {
      const reading = begin({ rIsExplicit }, new ScriptedEnv(['a', 'd', 'e']));
      const { env, operation } = reading;
      env.replyToRead(operation, 'a', X);
      env.replyToRead(operation, 'd', undefined);
      env.replyToRead(operation, 'e', undefined);
      for (const node of ['b', 'c']) env.refuse(operation, node, 'read', 'unreachable');
      expect(answers(reading)).toEqual([expected]);
    }
  });

  it('does not answer with what there is when that is nothing', () => {
    const reading = begin({}, new ScriptedEnv(['a', 'd', 'e']));
    const { env, operation } = reading;
    for (const node of ['a', 'd', 'e']) env.replyToRead(operation, node, undefined);
    for (const node of ['b', 'c']) env.refuse(operation, node, 'read', 'unreachable');
    expect(failures(reading)).toMatchObject([{ code: 'quorum_unavailable', need: 2, got: 1 }]);
  });
});

describe('"not found"', () => {
  it('is said when R owners say so', () => {
    const reading = begin();
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', undefined);
    env.replyToRead(operation, 'b', undefined);
    expect(answers(reading)).toEqual(['']);
  });

  it('is not said before a holder of hints for them was asked', () => {
    const reading = begin();
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', undefined, { hintHolders: ['e'] });
    env.replyToRead(operation, 'b', undefined);
    expect(answers(reading)).toEqual([]);
    expect(env.requests(3)).toContain('e state');
    env.replyToRead(operation, 'e', Y);
    expect(answers(reading)).toEqual(['Y']);
  });

  it('is not held up by a holder for more than a tenth of a second', () => {
    const reading = begin();
    const { env, operation } = reading;
    env.replyToRead(operation, 'c', undefined);
    env.replyToRead(operation, 'a', undefined, { hintHolders: ['e'] });
    env.replyToRead(operation, 'b', undefined);
    env.advance(operation, 99);
    expect(answers(reading)).toEqual([]);
    env.advance(operation, 102);
    expect(answers(reading)).toEqual(['']);
  });

  it('waits for an owner that holds hints for another, and no longer than that, nor past the deadline', () => {
    for (const timeoutMs of [4_000, 80]) {
      const env = new ScriptedEnv();
      env.node('c').recordHeartbeatAck(nodeReport({ hintsHeld: [hintsFor('a')] }), 0);
      const reading = begin({ timeoutMs }, env);
      env.replyToRead(reading.operation, 'a', undefined);
      env.replyToRead(reading.operation, 'b', undefined);
      expect(answers(reading)).toEqual([]);
      env.advance(reading.operation, 79);
      expect(answers(reading)).toEqual([]);
      env.advance(reading.operation, 102);
      expect(answers(reading)).toEqual(['']);
    }
  });

  it('holds also of tombstones, whose context is handed out', () => {
    const tombstone = { ...sibling('T', 'a', 2), deleted: true };
    const dead = {
      siblings: [tombstone],
      history: historyOf([dotOf('a'), dotOf('a', 2)]),
      supersededIds: [],
    };
    const reading = begin();
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', dead);
    env.replyToRead(operation, 'b', dead);
    expect(reading.results).toMatchObject([{ reading: { context: { history: dead.history } } }]);
  });
});

describe('a session read', () => {
  const seen: Context = { history: historyOf([dotOf('b')]), writes: [] };

  it('asks everybody who might know before it says that the replicas are stale', () => {
    const reading = begin({ r: 1 }, new ScriptedEnv(), seen);
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    expect(answers(reading)).toEqual([]);
    expect(env.requests(3)).toEqual(['d state', 'e state']);
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'c', X);
    env.replyToRead(operation, 'd', undefined);
    env.replyToRead(operation, 'e', undefined);
    expect(answers(reading)).toEqual(['stale_replicas']);
  });

  it('takes what one of them holds', () => {
    const reading = begin({ r: 1 }, new ScriptedEnv(), seen);
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'e', Y);
    expect(answers(reading)).toEqual(['XY']);
  });

  it('gives way to what there is only if that is new enough', () => {
    const reading = begin({}, new ScriptedEnv(['a']), seen);
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    for (const node of ['b', 'c', 'd', 'e']) env.refuse(operation, node, 'read', 'unreachable');
    expect(answers(reading)).toEqual(['quorum_unavailable']);
  });
});

describe('a state in parts', () => {
  const large = stateWith(...['A', 'B', 'C'].map((letter, i) => sibling(letter, 'a', i + 1, 400_000)));
  const parts = partsOf(large, 500_000).map((part) => encodeState(part.state));

  const deliver = (reading: ScriptedRead, order: readonly number[]) => {
    for (const part of order) {
      reading.env.replyToRead(reading.operation, 'a', large, {
        part,
        parts: parts.length,
        state: parts[part] ?? NO_STATE,
      });
    }
  };

  it('is put together when the last has come', () => {
    const reading = begin({ r: 1 });
    expect(parts).toHaveLength(3);
    deliver(reading, [0, 1]);
    expect(answers(reading)).toEqual([]);
    deliver(reading, [2]);
    expect(answers(reading)).toEqual(['ABC']);
  });

  it('is not taken when one is missing, and begins anew with its first', () => {
    const reading = begin({ r: 1 });
    deliver(reading, [0, 2, 1]);
    expect(answers(reading)).toEqual([]);
    deliver(reading, [0, 1, 2]);
    expect(answers(reading)).toEqual(['ABC']);
  });
});

describe('a suspect row', () => {
  // @rule 7
  it('counts for nothing and is made whole from all the others', () => {
    const reading = begin({ r: 3, rIsExplicit: true, sloppy: false });
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', undefined, SUSPECT);
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'c', X);
    expect(env.requests(3)).toEqual(['b state']);
    env.replyToRead(operation, 'b', X);
    expect(answers(reading)).toEqual(['quorum_unavailable']);
    expect(merges(reading).map(({ node, clearsSuspect }) => [node, clearsSuspect])).toEqual([['a', true]]);
    expect(repaired(reading)).toEqual(['a X']);
  });

  it('is made whole within the deadline of the read, by which its owner judges how old that is, or not at all', () => {
    for (const [passMs, rttMs, clearsSuspect] of [
      [0, 0, true],
      [4_001, 0, false],
      // What is said of its clock could be late by as much as the owner allows for.
      [0, 10_000, false],
    ] as const) {
      const reading = begin({ r: 3, rIsExplicit: true, sloppy: false });
      const { env, operation } = reading;
      const view = env.node('a');
      view.clock.reset();
      view.clock.add(0, 0, rttMs);
      for (const node of ['b', 'c']) env.replyToRead(operation, node, X);
      env.nowMs = passMs;
      env.replyToRead(operation, 'a', undefined, SUSPECT);
      if (env.requests().includes('c state')) env.replyToRead(operation, 'c', X);
      if (env.requests().includes('b state')) env.replyToRead(operation, 'b', X);
      expect(merges(reading).map((merge) => [merge.node, merge.clearsSuspect])).toEqual([
        ['a', clearsSuspect],
      ]);
      expect(env.lastRequest('a', 'merge').deadlineMs).toBe(clearsSuspect ? 4_000 : passMs + 4_000);
    }
  });

  it('gets what is there, and stays suspect, while another owner has not spoken', () => {
    const reading = begin({}, new ScriptedEnv(['a', 'b', 'd', 'e']));
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', undefined, SUSPECT);
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'd', X);
    expect(answers(reading)).toEqual(['X']);
    env.advance(operation, 1_100);
    expect(merges(reading).map(({ node, clearsSuspect }) => [node, clearsSuspect])).toEqual([['a', false]]);
  });

  it('is made whole also when the others have nothing', () => {
    const reading = begin();
    const { env, operation } = reading;
    env.replyToRead(operation, 'b', undefined);
    env.replyToRead(operation, 'c', undefined);
    env.replyToRead(operation, 'a', undefined, SUSPECT);
    expect(answers(reading)).toEqual(['']);
    expect(merges(reading).map(({ node, clearsSuspect, state }) => [node, clearsSuspect, state])).toEqual([
      ['a', true, emptyState],
    ]);
  });

  it('at a fallback counts for nothing either', () => {
    const reading = begin({ rIsExplicit: true }, new ScriptedEnv(['a', 'd']));
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'd', undefined, { ...SUSPECT, role: 'holder' });
    for (const node of ['b', 'c', 'e']) {
      if (env.requests().includes(`${node} state`)) env.refuse(operation, node, 'read', 'unreachable');
    }
    expect(answers(reading)).toEqual(['quorum_unavailable']);
  });
});

const singleAttempt = ({ results }: ScriptedRead) =>
  results.flatMap((result) =>
    result.kind === 'read' ? result.read.context.writes.map((seen) => seen.singleAttempt) : [],
  );

describe('sole marks', () => {
  it('are learnt from any replica that knows of them, also from one that sent only a digest', () => {
    const reading = begin();
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', XY, { singleAttempt: '\x01' });
    env.replyToRead(operation, 'b', XY, { singleAttempt: '\x02' });
    expect(singleAttempt(reading)).toEqual([true, true]);
  });

  it('of another state say nothing about this one', () => {
    const reading = begin();
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', XY);
    env.replyToRead(operation, 'b', Y, { singleAttempt: '\x01' });
    env.replyToRead(operation, 'b', Y, { singleAttempt: '' });
    expect(singleAttempt(reading)).toEqual([false, false]);
  });
});

describe('a read under which the topology changes', () => {
  it('begins anew, and is over when it was answered before', () => {
    const reading = begin();
    const { env, operation } = reading;
    env.replyToRead(operation, 'a', X);
    operation.restart(env);
    expect(env.requests(3)).toEqual(['a state', 'b digest', 'c digest']);
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', X);
    expect(answers(reading)).toEqual(['X']);
    operation.restart(env);
    expect(env.finishedAtMs).toBe(0);
    expect(answers(reading)).toEqual(['X']);
  });
});

describe('what nobody asked for', () => {
  it('is ignored', () => {
    const reading = begin();
    const { env, operation } = reading;
    const found = {
      id: 99,
      role: 'owner',
      content: 'absent',
      digest: NO_DIGEST,
      singleAttempt: '',
      part: 0,
      parts: 1,
    } as const;
    operation.onReply(env, 'd', 99, {
      kind: 'readReply',
      ...found,
      state: NO_STATE,
      contextEpoch: 1,
      hintHolders: [],
    });
    operation.onFailure(env, 'e', 99, 'busy');
    operation.onReply(env, 'a', 99, { kind: 'mergeReply', id: 99 });
    operation.markPossiblyDone(1);
    expect(env.requests()).toHaveLength(3);
    expect(reading.results).toEqual([]);
  });
});
