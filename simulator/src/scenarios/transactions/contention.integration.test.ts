import type { Grant, LockAction, LockResult } from '@circlet/coordinator/core/locks/contract.ts';
import { must } from '@circlet/shared/assert.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { describe, expect, it } from 'vitest';
import { increment, put } from '../atomic/atomic-story.ts';
import { idOf } from '../locks/lock-story.ts';
import { submit } from './calls.ts';
import { type Commands, outcomeOf, TransactionStory } from './transaction-story.ts';

const KEYS = Array.from({ length: 10 }, (_, i) => `k${i}`);
const incrementing = (names: readonly string[]): Commands =>
  Object.fromEntries(names.map((name) => [name, increment()]));

/** Clients that each send one transaction after another, spread over all coordinators. */
function startClients(
  cluster: TransactionStory,
  count: number,
  next: (client: number) => Commands,
  timeoutMs = 5_000,
) {
  const { world, story } = cluster;
  const load = { commits: Array.from({ length: count }, () => 0), failures: new Set<unknown>() };
  const send = (client: number): void => {
    const via = must(world.coordinators[client % world.coordinators.length], 'a coordinator');
    const commands = Object.entries(next(client)).map(([name, command]) => ({
      key: cluster.key(name),
      command,
    }));
    submit(world, via, commands, { writer: undefined, atMs: story.wallMs, timeoutMs }, (result) => {
      if (result.kind === 'committed') load.commits[client] = (load.commits[client] ?? 0) + 1;
      else load.failures.add(outcomeOf(result));
      world.time.after(0.1, () => send(client));
    });
  };
  for (let client = 0; client < count; client++) send(client);
  return load;
}

function threeKeys(random: Prng): readonly string[] {
  const left = [...KEYS];
  return [0, 1, 2].flatMap(() => left.splice(random.u32() % left.length, 1));
}

// @rule 54
describe('contention', () => {
  it.each([3, 30])('64 clients on ten keys all make progress, on %i nodes', (storage) => {
    const cluster = new TransactionStory({ storage, vnodes: 64 });
    const random = new Prng(1);
    const { commits, failures } = startClients(cluster, 64, () => incrementing(threeKeys(random)));
    cluster.world.run(2_000);
    expect([...failures]).toEqual([]);
    expect(Math.min(...commits)).toBeGreaterThanOrEqual(2);
    expect(cluster.world.logCount('intent_settled')).toBe(0);
  });

  it('a transaction of many keys gets its turn among transactions of one key each', () => {
    const cluster = new TransactionStory();
    startClients(cluster, 20, (client) => incrementing([`k${client % 10}`]));
    cluster.world.run(50);
    expect(outcomeOf(cluster.result(cluster.send('p', incrementing(KEYS), { timeoutMs: 1_000 })))).toBe(
      'committed',
    );
  });

  it('a transaction that is so slow that waiting writes abort it asks for more time, and commits', () => {
    const cluster = new TransactionStory();
    const { world } = cluster;
    world.tap(cluster.step('p', 'commit', 'a'), { delayMs: 700 });
    const slow = cluster.send('p', { a: increment(), b: put(1) });
    while (world.until(() => slow.result !== undefined, 100) === undefined)
      cluster.alone('a').written('q', increment());
    expect(outcomeOf(cluster.result(slow))).toBe('committed');
    expect(world.logCount('intent_settled')).toBe(1);
  });
});

// @rule 54
describe('a lock that transactions check all the time', () => {
  /** Far below the shortest lease. */
  const PROMPT_MS = 300;

  function send(
    { world, story }: TransactionStory,
    key: Uint8Array,
    via: string,
    action: LockAction,
  ): () => LockResult {
    let result: LockResult | undefined;
    world.submitLock(via, { key, action, atMs: story.wallMs }, (response) => (result = response.result));
    return () => {
      world.until(() => result !== undefined, PROMPT_MS);
      return must(result, 'the lock responds promptly');
    };
  }

  const acquire = (name: string): LockAction => ({
    kind: 'acquire',
    contender: idOf(name),
    isRepeatable: true,
    ttlSeconds: 5,
    waitMs: 60_000,
  });

  it('is renewed without failing a check, and is handed over, after which the old token is refused', () => {
    const cluster = new TransactionStory();
    const { world } = cluster;
    const key = cluster.key('lock');
    const { holder, token } = send(cluster, key, 'p', acquire('ada'))() as Grant;
    const fenced = (by: string, name: string): Commands => ({
      lock: { kind: 'lock', token: BigInt(by) },
      [name]: increment(),
    });
    // Several transactions could take the key while this coordinator's write is on its way.
    world.tap({ from: 'p', kind: 'propose' }, { delayMs: 20 });
    const { commits, failures } = startClients(cluster, 9, (client) => fenced(token, `k${client}`));
    const next = send(cluster, key, 'q', acquire('bob'));
    for (let i = 0; i < 10; i++) {
      world.run(100);
      const timesBlocked = world.logCount('atomic_blocked');
      expect(send(cluster, key, 'p', { kind: 'renew', holder, ttlSeconds: 5 })()).toMatchObject({ token });
      expect(world.logCount('atomic_blocked') - timesBlocked).toBeLessThanOrEqual(1);
    }
    expect([...failures]).toEqual([]);
    expect(commits).not.toContain(0);

    expect(send(cluster, key, 'p', { kind: 'release', holder })().kind).toBe('ended');
    cluster.committed('q', fenced((next() as Grant).token, 'late'));
    const stale = cluster.result(cluster.send('p', fenced(token, 'late')));
    expect(stale).toMatchObject({ failure: { code: 'precondition_failed' }, operation: 0 });
  });
});
