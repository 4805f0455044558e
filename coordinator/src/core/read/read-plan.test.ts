import { NO_DIGEST, NO_STATE } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import { describe, expect, it } from 'vitest';
import { OWNERS, ScriptedEnv } from '../../../testing/scripted-env.ts';
import { answers, begin, repaired, X, XY, Y } from '../../../testing/scripted-read.ts';

/** Returns an environment in which no owner is due for a sample during the next 100 ms. */
function busy(up?: readonly string[]): ScriptedEnv {
  const env = new ScriptedEnv(up);
  for (const name of OWNERS) env.node(name).readShare.takeSample(env.nowMs);
  return env;
}

/** Begins a read at this time, and returns its requests. */
function requestsAt(env: ScriptedEnv, nowMs: number): string {
  const from = env.sent.length;
  env.nowMs = nowMs;
  begin({}, env);
  return env.requests(from).join(', ');
}

function addLatencies(env: ScriptedEnv, byNode: Readonly<Record<string, number>>): void {
  for (const [name, ms] of Object.entries(byNode)) for (let i = 0; i < 20; i++) env.node(name).reads.add(ms);
}

describe('the owners that a read begins with', () => {
  it('a read ends after R requests if the replies agree', () => {
    const read = begin({}, busy());
    for (const node of ['a', 'b']) read.env.replyToRead(read.operation, node, X);
    expect(answers(read)).toEqual(['X']);
    expect(read.env.requests()).toEqual(['a state', 'b digest']);
    expect(read.env.finishedAtMs).toBe(0);
  });

  it.each([
    [{ r: 1 }, 1],
    [{ r: 1, pr: 2 }, 2],
    [{ r: 3 }, 3],
  ])('a read with the quorum %j queries %i owners', (quorum, owners) => {
    expect(begin(quorum, busy()).env.requests()).toHaveLength(owners);
  });

  it('a read queries all usable owners and a fallback while an owner is down', () => {
    const { env } = begin({ r: 1 }, busy(['a', 'c', 'd']));
    expect(env.requests()).toEqual(['a state', 'c digest', 'd state']);
  });

  it('the reads of one commit group query the same owners, and the owners rest in turn', () => {
    const env = busy();
    expect([0, 0, 1, 1, 2, 3].map((nowMs) => requestsAt(env, nowMs))).toEqual([
      'a state, b digest',
      'a state, b digest',
      'a state, c digest',
      'a state, c digest',
      'b state, c digest',
      'a state, b digest',
    ]);
  });

  it('a slow owner gets only a digest request every 100 ms', () => {
    const env = busy();
    env.node('a').pace.isLate = true;
    expect([1, 99, 100, 101].map((nowMs) => requestsAt(env, nowMs))).toEqual([
      'b state, c digest',
      'b state, c digest',
      'a digest, b state, c digest',
      'b state, c digest',
    ]);
  });

  it('a read that needs a slow owner requests the state from another', () => {
    const env = busy();
    env.node('a').pace.isLate = true;
    expect(begin({ r: 3 }, env).env.requests()).toEqual(['a digest', 'b state', 'c digest']);
  });
});

describe('the spare owners of a read', () => {
  it('a read requests the state from a spare when the first owner hangs', () => {
    const read = begin({}, busy());
    const { env, operation } = read;
    env.replyToRead(operation, 'b', X);
    env.advance(operation, 20);
    expect(env.requests(2)).toEqual(['c state']);
    env.replyToRead(operation, 'c', X);
    expect(answers(read)).toEqual(['X']);
  });

  it('a read does not wait for an owner that hangs when the other two differ', () => {
    const read = begin({}, busy());
    const { env, operation } = read;
    env.replyToRead(operation, 'b', Y);
    env.advance(operation, 20);
    env.replyToRead(operation, 'c', X);
    expect(env.requests(2)).toEqual(['c state', 'b state']);
    env.replyToRead(operation, 'b', Y);
    expect(answers(read)).toEqual(['XY']);
  });

  it('a read hedges again when the spare hangs too', () => {
    const read = begin({ r: 1 }, busy());
    const { env, operation } = read;
    env.advance(operation, 20);
    env.replyToRead(operation, 'c', X);
    env.advance(operation, 20);
    expect(env.requests()).toEqual(['a state', 'b state', 'c digest', 'c state']);
    env.replyToRead(operation, 'c', X);
    expect(answers(read)).toEqual(['X']);
  });

  it('a read requests a digest from a spare even without hedge budget', () => {
    const read = begin({}, busy());
    const { env, operation } = read;
    env.hedges = 0;
    env.replyToRead(operation, 'a', X);
    env.advance(operation, 20);
    env.replyToRead(operation, 'c', X);
    expect(answers(read)).toEqual(['X']);
  });

  it('a read hedges after the usual latency of the R fastest owners, not that of a slow one that it queried', () => {
    const env = busy();
    addLatencies(env, { a: 6, b: 6, c: 7 });
    for (let i = 0; i < 5; i++) env.node('a').reads.add(500);
    const { operation } = begin({}, env);
    env.advance(operation, 6);
    expect(env.requests()).toEqual(['a state', 'b digest']);
    env.advance(operation, 1);
    expect(env.requests(2)).toEqual(['c state']);
  });

  it.each([
    [6, 100],
    [50, 200],
  ])('a read whose owners take %i ms, and have each paused once, hedges after %i ms', (usualMs, hedgeMs) => {
    const env = busy();
    addLatencies(env, { a: usualMs, b: usualMs, c: usualMs });
    for (const name of OWNERS) for (let i = 0; i < 5; i++) env.node(name).reads.add(2_000);
    const { operation } = begin({}, env);
    env.advance(operation, hedgeMs - 1);
    expect(env.requests()).toEqual(['a state', 'b digest']);
    env.advance(operation, 1);
    expect(env.requests(2)).toEqual(['c state']);
  });

  it('a read with a timeout below the hedge delay queries its spares after a quarter of it', () => {
    const { env, operation } = begin({ timeoutMs: 12, sloppy: false, withoutOwners: 'fail' }, busy());
    env.advance(operation, 3);
    expect(env.requests(2)).toEqual(['c state']);
  });

  it.each([
    ['a', 'c state'],
    ['b', 'c digest'],
  ])('a read that owner %s refuses sends the request "%s" at once', (node, request) => {
    const { env, operation } = begin({ sloppy: false, withoutOwners: 'fail' }, busy());
    env.refuse(operation, node, 'read', 'busy');
    expect(env.requests(2)).toEqual([request]);
  });

  it('a read queries a spare at once when an owner leaves the bus', () => {
    const { env, operation } = begin({ sloppy: false, withoutOwners: 'fail' }, busy());
    operation.onNodeGone(env, 'a');
    expect(env.requests(2)).toEqual(['c state']);
  });

  // @rule 7
  it('a read replaces a suspect reply with a spare’s instead of degrading', () => {
    const read = begin({}, busy());
    const { env, operation } = read;
    env.replyToRead(operation, 'a', X);
    env.replyToRead(operation, 'b', undefined, { content: 'suspect', digest: NO_DIGEST, state: NO_STATE });
    expect(answers(read)).toEqual([]);
    env.replyToRead(operation, 'c', X);
    expect(read.results).toMatchObject([{ kind: 'read', isDegraded: false }]);
  });

  it('a read that finds two owners different repairs the spare too', () => {
    const read = begin({}, busy());
    const { env, operation } = read;
    env.replyToRead(operation, 'a', XY);
    env.replyToRead(operation, 'b', undefined);
    env.replyToRead(operation, 'c', undefined);
    expect(repaired(read)).toEqual(['b XY', 'c XY']);
  });

  // @rule 7
  it('a read reports "not found" after R owners, and then spreads a write that only a spare has', () => {
    const read = begin({}, busy());
    const { env, operation } = read;
    for (const node of ['a', 'b']) env.replyToRead(operation, node, undefined);
    expect(answers(read)).toEqual(['']);
    for (const _ of ['digest', 'state']) env.replyToRead(operation, 'c', X);
    expect(repaired(read)).toEqual(['a X', 'b X']);
  });
});
