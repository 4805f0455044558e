import type { Context } from '@circlet/shared/causality/context.ts';
import { historyOf } from '@circlet/shared/causality/history.ts';
import { emptyState } from '@circlet/shared/causality/key-state.ts';
import { partsOf } from '@circlet/shared/causality/parts.ts';
import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import { NO_DIGEST, NO_STATE } from '@circlet/shared/protocol/coordinator-node/replica.ts';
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

describe('quorum reads', () => {
  it('a read on a quiet coordinator requests one state and the other owners’ digests, and answers once R agree', () => {
    const read = begin();
    const { env, operation } = read;
    expect(env.requests()).toEqual(['a state', 'b digest', 'c digest']);
    env.replyToRead(operation, 'a', X);
    expect(answers(read)).toEqual([]);
    env.replyToRead(operation, 'c', X);
    expect(answers(read)).toEqual(['X']);
    env.replyToRead(operation, 'b', X);
    expect(env.finishedAtMs).toBe(0);
    expect(env.requests()).toHaveLength(3);
  });

  // @rule 34
  it('a read for a watch waits for the owner that reported the change, but only until the hedge', () => {
    const [prompt, late] = [0, 1].map(() => {
      const read = begin({ sloppy: false, withoutOwners: 'fail' }, new ScriptedEnv(), undefined, 'c');
      for (const node of ['a', 'b']) read.env.replyToRead(read.operation, node, X);
      expect(answers(read)).toEqual([]);
      return read;
    }) as [ScriptedRead, ScriptedRead];
    // Its digest, and then its state.
    prompt.env.replyToRead(prompt.operation, 'c', XY);
    prompt.env.replyToRead(prompt.operation, 'c', XY);
    late.env.advance(late.operation, 20);
    expect(answers(prompt)).toEqual(['XY']);
    expect(answers(late)).toEqual(['X']);
  });

  it('a read whose digests arrive first waits for the state without sending more requests', () => {
    const read = begin();
    const { env, operation } = read;
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'c', X);
    expect(env.requests()).toHaveLength(3);
    env.replyToRead(operation, 'a', X);
    expect(answers(read)).toEqual(['X']);
    expect(env.requests()).toHaveLength(3);
  });

  it('the context of a read covers exactly the siblings that it returns', () => {
    const read = begin();
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', Y);
    env.replyToRead(operation, 'b', Y);
    expect(read.results).toMatchObject([
      {
        read: {
          context: {
            history: historyOf([dotOf('a'), dotOf('b')]),
            writes: [{ writeId: idOf('X') }, { writeId: idOf('Y') }],
          },
        },
      },
    ]);
  });
});

describe('reads of replicas that differ', () => {
  it('a read fetches the state behind each unknown digest once', () => {
    const read = begin({ r: 3 });
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', Y);
    env.replyToRead(operation, 'c', Y);
    expect(env.requests(3)).toEqual(['b state']);
    env.replyToRead(operation, 'b', Y);
    expect(answers(read)).toEqual(['XY']);
  });

  it('a read fetches a state from another node with the same digest if the first one fails', () => {
    const read = begin({ r: 3, sloppy: false, withoutOwners: 'fail' });
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', Y);
    env.replyToRead(operation, 'c', Y);
    env.refuse(operation, 'b', 'read', 'unreachable');
    expect(env.requests(3)).toEqual(['b state', 'c state']);
    env.replyToRead(operation, 'c', Y);
    expect(answers(read)).toEqual(['XY']);
  });

  it('a digest whose state never arrives does not count towards R', () => {
    const read = begin({ r: 2, withoutOwners: 'fail', sloppy: false });
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', Y);
    env.refuse(operation, 'b', 'read', 'unreachable');
    env.refuse(operation, 'c', 'read', 'unreachable');
    expect(failures(read)).toEqual([
      { code: 'quorum_unavailable', need: 2, got: 1, from: 'owners', outcome: undefined },
    ]);
  });

  it('a read repairs every owner that lacks a write, including the first to reply', () => {
    const read = begin({ r: 1 });
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    expect(answers(read)).toEqual(['X']);
    env.replyToRead(operation, 'b', Y);
    env.replyToRead(operation, 'c', undefined);
    expect(merges(read)).toEqual([]);
    env.replyToRead(operation, 'b', Y);
    expect(repaired(read)).toEqual(['a XY', 'b XY', 'c XY']);
    expect(env.finishedAtMs).toBe(0);
  });

  it('read repair skips the owners that are up to date', () => {
    const read = begin();
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', XY);
    env.replyToRead(operation, 'b', XY);
    env.replyToRead(operation, 'c', XY);
    expect(repaired(read)).toEqual(['a XY']);
  });

  it('read repair waits at most a second for the remaining replies', () => {
    const read = begin();
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', undefined);
    env.advance(operation, 999);
    expect(merges(read)).toEqual([]);
    env.advance(operation, 2);
    expect(repaired(read)).toEqual(['b X']);
    expect(env.finishedAtMs).toBe(1_000);
    env.replyToRead(operation, 'c', undefined);
    expect(repaired(read)).toEqual(['b X']);
  });
});

describe('hedged reads', () => {
  it('a read requests the state from a second owner when the first exceeds its p95 latency', () => {
    const env = new ScriptedEnv();
    for (const node of ['a', 'b', 'c'])
      for (let i = 0; i < 40; i++) env.node(node).reads.add(i === 39 ? 50 : 8);
    const read = begin({}, env);
    const { operation } = read;
    env.replyToRead(operation, 'b', X);
    env.advance(operation, 7);
    expect(env.requests()).toHaveLength(3);
    env.advance(operation, 2);
    expect(env.requests(3)).toEqual(['b state']);
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'c', X);
    expect(answers(read)).toEqual(['X']);
    expect(env.counted).toContain('read_hedged');
  });

  it('a read without hedge budget gives up on a node after a quarter of the timeout', () => {
    const read = begin();
    const { env, operation } = read;
    env.hedges = 0;
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'c', X);
    env.advance(operation, 1_100);
    expect(env.requests(3)).toEqual(['d state', 'b state']);
    env.replyToRead(operation, 'b', X);
    expect(answers(read)).toEqual(['X']);
  });

  it('a read counts a reply that arrives after its request timed out', () => {
    const read = begin({ r: 3 });
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', X);
    env.advance(operation, 1_500);
    expect(answers(read)).toEqual([]);
    env.replyToRead(operation, 'c', X);
    expect(answers(read)).toEqual(['X']);
  });
});

describe('reads with unavailable owners', () => {
  // @rule 7
  it('a read queries a fallback for each unavailable owner, and counts it only if it holds the key', () => {
    const read = begin({}, new ScriptedEnv(['a', 'd', 'e']));
    const { env, operation } = read;
    expect(env.requests()).toEqual(['a state', 'd state', 'e state']);
    env.replyToRead(operation, 'a', undefined);
    env.replyToRead(operation, 'd', undefined);
    expect(answers(read)).toEqual([]);
    env.replyToRead(operation, 'e', Y);
    expect(answers(read)).toEqual(['Y']);
    expect(repaired(read)).toEqual(['a Y']);
  });

  it('a strict read never queries a fallback', () => {
    const { env } = begin({ sloppy: false, withoutOwners: 'fail' }, new ScriptedEnv(['a', 'd', 'e']));
    expect(env.requests()).toEqual(['a state', 'b state', 'c state']);
  });

  it('a read queries a transition replica only if it holds hints, because it may lack the owner’s data', () => {
    const env = new ScriptedEnv(['b', 'e', 'f', 'g']);
    env.transitionReplicas = ['f', undefined, 'g'];
    const read = begin({ timeoutMs: 1_000 }, env);
    env.replyToRead(read.operation, 'b', undefined, { hintHolders: ['f'] });
    env.replyToRead(read.operation, 'e', undefined);
    env.advance(read.operation, 1_000);
    expect(env.requests()).toEqual(['b state', 'e state', 'a state', 'c state', 'f state', 'd state']);
  });

  it('a read degrades a default R, but not an R that the client set', () => {
    for (const [withoutOwners, expected] of [
      ['degrade', 'X'],
      ['fail', 'quorum_unavailable'],
    ] as const) {
      const read = begin({ withoutOwners }, new ScriptedEnv(['a', 'd', 'e']));
      const { env, operation } = read;
      env.replyToRead(operation, 'a', X);
      env.replyToRead(operation, 'd', undefined);
      env.replyToRead(operation, 'e', undefined);
      for (const node of ['b', 'c']) env.refuse(operation, node, 'read', 'unreachable');
      expect(answers(read)).toEqual([expected]);
    }
  });

  it('a read that busy owners refuse fails as overloaded instead of degrading', () => {
    const read = begin({}, new ScriptedEnv(['a', 'b', 'c']));
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    for (const node of ['b', 'c']) env.refuse(operation, node, 'read', 'busy');
    for (const node of ['d', 'e']) env.refuse(operation, node, 'read', 'unreachable');
    expect(answers(read)).toEqual(['overloaded']);
  });

  it('a degraded read never reports "not found"', () => {
    const read = begin({}, new ScriptedEnv(['a', 'd', 'e']));
    const { env, operation } = read;
    for (const node of ['a', 'd', 'e']) env.replyToRead(operation, node, undefined);
    for (const node of ['b', 'c']) env.refuse(operation, node, 'read', 'unreachable');
    expect(failures(read)).toMatchObject([{ code: 'quorum_unavailable', need: 2, got: 1 }]);
  });
});

describe('"not found"', () => {
  it('a read reports "not found" once R owners lack the key', () => {
    const read = begin();
    const { env, operation } = read;
    env.replyToRead(operation, 'a', undefined);
    env.replyToRead(operation, 'b', undefined);
    expect(answers(read)).toEqual(['']);
  });

  it('a read queries the holders of hints for the owners before it reports "not found"', () => {
    const read = begin();
    const { env, operation } = read;
    env.replyToRead(operation, 'a', undefined, { hintHolders: ['e'] });
    env.replyToRead(operation, 'b', undefined);
    expect(answers(read)).toEqual([]);
    expect(env.requests(3)).toContain('e state');
    env.replyToRead(operation, 'e', Y);
    expect(answers(read)).toEqual(['Y']);
  });

  it('a hint holder delays "not found" by at most 100 ms', () => {
    const read = begin();
    const { env, operation } = read;
    env.replyToRead(operation, 'c', undefined);
    env.replyToRead(operation, 'a', undefined, { hintHolders: ['e'] });
    env.replyToRead(operation, 'b', undefined);
    env.advance(operation, 99);
    expect(answers(read)).toEqual([]);
    env.advance(operation, 102);
    expect(answers(read)).toEqual(['']);
  });

  it('an owner that holds hints for another delays "not found" by at most 100 ms, and not past the deadline', () => {
    for (const timeoutMs of [4_000, 80]) {
      const env = new ScriptedEnv();
      env.node('c').recordHeartbeatAck(nodeReport({ hintsHeld: [hintsFor('a')] }), 0);
      const read = begin({ timeoutMs }, env);
      env.replyToRead(read.operation, 'a', undefined);
      env.replyToRead(read.operation, 'b', undefined);
      expect(answers(read)).toEqual([]);
      env.advance(read.operation, 79);
      expect(answers(read)).toEqual([]);
      env.advance(read.operation, 102);
      expect(answers(read)).toEqual(['']);
    }
  });

  it('a read that finds only tombstones returns their context', () => {
    const tombstone = { ...sibling('T', 'a', 2), deleted: true };
    const dead = {
      siblings: [tombstone],
      history: historyOf([dotOf('a'), dotOf('a', 2)]),
      supersededIds: [],
    };
    const read = begin();
    const { env, operation } = read;
    env.replyToRead(operation, 'a', dead);
    env.replyToRead(operation, 'b', dead);
    expect(read.results).toMatchObject([{ read: { context: { history: dead.history } } }]);
  });
});

describe('session reads', () => {
  const seen: Context = { history: historyOf([dotOf('b')]), writes: [] };

  it('a session read queries every node that may hold the key before it fails as stale_replicas', () => {
    const read = begin({ r: 1 }, new ScriptedEnv(), seen);
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    expect(answers(read)).toEqual([]);
    expect(env.requests(3)).toEqual(['d state', 'e state']);
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'c', X);
    env.replyToRead(operation, 'd', undefined);
    env.replyToRead(operation, 'e', undefined);
    expect(answers(read)).toEqual(['stale_replicas']);
  });

  it('a session read uses the state that a fallback holds', () => {
    const read = begin({ r: 1 }, new ScriptedEnv(), seen);
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'e', Y);
    expect(answers(read)).toEqual(['XY']);
  });

  it('a session read degrades only if the state is as new as the client’s context', () => {
    const read = begin({}, new ScriptedEnv(['a']), seen);
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    for (const node of ['b', 'c', 'd', 'e']) env.refuse(operation, node, 'read', 'unreachable');
    expect(answers(read)).toEqual(['quorum_unavailable']);
  });
});

describe('states in parts', () => {
  const large = stateWith(...['A', 'B', 'C'].map((letter, i) => sibling(letter, 'a', i + 1, 400_000)));
  const parts = partsOf(large, 500_000).map((part) => encodeState(part.state));

  it('a read assembles a state from the parts of a reply', () => {
    const read = begin({ r: 1 });
    expect(parts).toHaveLength(3);
    read.env.replyToRead(read.operation, 'a', large, { stateParts: parts });
    expect(answers(read)).toEqual(['ABC']);
  });

  it('a read reports the size of all parts of a state, so that the next read reserves enough memory', () => {
    const read = begin({ r: 1 });
    read.env.replyToRead(read.operation, 'a', large, { state: Uint8Array.of(1), stateParts: parts });
    expect(read.operation).toMatchObject({ stateBytes: Buffer.concat(parts).length });
  });
});

describe('suspect rows', () => {
  // @rule 7
  it('a suspect row does not count towards R, and is repaired from all other owners', () => {
    const read = begin({ r: 3, withoutOwners: 'fail', sloppy: false });
    const { env, operation } = read;
    env.replyToRead(operation, 'a', undefined, SUSPECT);
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'c', X);
    expect(env.requests(3)).toEqual(['b state']);
    env.replyToRead(operation, 'b', X);
    expect(answers(read)).toEqual(['quorum_unavailable']);
    expect(merges(read).map(({ node, clearsSuspect }) => [node, clearsSuspect])).toEqual([['a', true]]);
    expect(repaired(read)).toEqual(['a X']);
  });

  it('read repair clears a suspect flag only within the read’s deadline, by which the owner judges the state’s age', () => {
    for (const [passMs, rttMs, clearsSuspect] of [
      [0, 0, true],
      [4_001, 0, false],
      // The clock estimate could be off by the whole margin that the owner allows for.
      [0, 10_000, false],
    ] as const) {
      const read = begin({ r: 3, withoutOwners: 'fail', sloppy: false });
      const { env, operation } = read;
      const view = env.node('a');
      view.clock.reset();
      view.clock.add(0, 0, rttMs);
      for (const node of ['b', 'c']) env.replyToRead(operation, node, X);
      env.nowMs = passMs;
      env.replyToRead(operation, 'a', undefined, SUSPECT);
      if (env.requests().includes('c state')) env.replyToRead(operation, 'c', X);
      if (env.requests().includes('b state')) env.replyToRead(operation, 'b', X);
      expect(merges(read).map((merge) => [merge.node, merge.clearsSuspect])).toEqual([['a', clearsSuspect]]);
      expect(env.lastRequest('a', 'merge').deadlineMs).toBe(clearsSuspect ? 4_000 : passMs + 4_000);
    }
  });

  it('a suspect row is repaired but stays suspect while another owner has not replied', () => {
    const read = begin({}, new ScriptedEnv(['a', 'b', 'd', 'e']));
    const { env, operation } = read;
    env.replyToRead(operation, 'a', undefined, SUSPECT);
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'b', X);
    env.replyToRead(operation, 'd', X);
    expect(answers(read)).toEqual(['X']);
    env.advance(operation, 1_100);
    expect(merges(read).map(({ node, clearsSuspect }) => [node, clearsSuspect])).toEqual([['a', false]]);
  });

  it('a suspect flag is cleared even if the other owners have no row', () => {
    const read = begin();
    const { env, operation } = read;
    env.replyToRead(operation, 'b', undefined);
    env.replyToRead(operation, 'c', undefined);
    env.replyToRead(operation, 'a', undefined, SUSPECT);
    expect(answers(read)).toEqual(['']);
    expect(merges(read).map(({ node, clearsSuspect, state }) => [node, clearsSuspect, state])).toEqual([
      ['a', true, emptyState],
    ]);
  });

  it('a suspect row on a fallback does not count towards R', () => {
    const read = begin({ withoutOwners: 'fail' }, new ScriptedEnv(['a', 'd']));
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'd', undefined, { ...SUSPECT, role: 'holder' });
    for (const node of ['b', 'c', 'e']) {
      if (env.requests().includes(`${node} state`)) env.refuse(operation, node, 'read', 'unreachable');
    }
    expect(answers(read)).toEqual(['quorum_unavailable']);
  });
});

const singleAttempt = ({ results }: ScriptedRead) =>
  results.flatMap((result) =>
    result.kind === 'read' ? result.read.context.writes.map((seen) => seen.singleAttempt) : [],
  );

describe('single-attempt flags', () => {
  it('a read takes single-attempt flags from any replica, including one that sent only a digest', () => {
    const read = begin();
    const { env, operation } = read;
    env.replyToRead(operation, 'a', XY, { singleAttempt: '\x01' });
    env.replyToRead(operation, 'b', XY, { singleAttempt: '\x02' });
    expect(singleAttempt(read)).toEqual([true, true]);
  });

  it('a read does not apply single-attempt flags to a state with another digest', () => {
    const read = begin();
    const { env, operation } = read;
    env.replyToRead(operation, 'a', XY);
    env.replyToRead(operation, 'b', Y, { singleAttempt: '\x01' });
    env.replyToRead(operation, 'b', Y, { singleAttempt: '' });
    expect(singleAttempt(read)).toEqual([false, false]);
  });
});

describe('reads during a topology change', () => {
  it('a topology change restarts a read, or ends it if the client was already answered', () => {
    const read = begin();
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    operation.restart(env);
    expect(env.requests(3)).toEqual(['a state', 'b digest']);
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', X);
    expect(answers(read)).toEqual(['X']);
    operation.restart(env);
    expect(env.finishedAtMs).toBe(0);
    expect(answers(read)).toEqual(['X']);
  });
});

describe('unsolicited replies', () => {
  it('a read ignores replies and failures of requests that it did not send', () => {
    const read = begin();
    const { env, operation } = read;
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
    expect(read.results).toEqual([]);
  });
});
