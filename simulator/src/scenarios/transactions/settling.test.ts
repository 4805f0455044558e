// What becomes of the intents of a coordinator that dies or stalls. The key `a` is the primary.

import { must } from '@circlet/shared/assert.ts';
import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import { describe, expect, it } from 'vitest';
import type { Tap } from '../../world/tap.ts';
import { increment, nameOf, put } from '../atomic/atomic-story.ts';
import { outcomeOf, TransactionStory } from './transaction-story.ts';

const ALL = { a: increment(), b: increment(), c: increment() };
const PATIENT = { timeoutMs: 30_000 };
/** The other steps of the same phase have ended by then. */
const STEP_MS = 20;

/** Starts a transaction through p on three counters at 0, and holds one of its steps. */
function stalledBefore(kind: 'prepare' | 'commit' | 'apply', name: string) {
  const cluster = new TransactionStory();
  const { world } = cluster;
  for (const key of Object.keys(ALL)) cluster.alone(key).written('p', put(0));
  const prepares = {
    a: world.tap(cluster.step('p', 'prepare', 'a'), 'watch'),
    b: world.tap(cluster.step('p', 'prepare', 'b'), 'watch'),
  };
  const held = world.tap(cluster.step('p', kind, name), 'hold');
  const call = cluster.send('p', ALL, PATIENT);
  cluster.reach(held);
  world.run(STEP_MS);
  return { cluster, world, prepares, held, call };
}

/** Runs a prepare once more, as when a lead gets it late and another lead has answered meanwhile. */
function prepareAgain({ world }: TransactionStory, prepares: Tap): void {
  const { to, header, messages } = must(prepares.frames[0], 'a prepare was sent');
  for (const message of messages) world.deliver(to, header, message);
  world.run(STEP_MS);
}

// @rule 48, 49, 51, 54
describe.each([
  ['prepare', 'b', 0],
  ['commit', 'a', 0],
  ['apply', 'b', 1],
  ['apply', 'a', 1],
] as const)('a coordinator dies before its %s of %s', (kind, name, count) => {
  it('reads show all of its transaction or nothing, without a wait', () => {
    const { cluster, world } = stalledBefore(kind, name);
    world.crash('p');
    const diedMs = world.nowMs;
    expect(cluster.read('q', 'a', 'b', 'c')).toEqual([count, count, count]);
    expect(world.nowMs - diedMs).toBeLessThan(50);
  });

  it('its keys can be written one after another within a second', () => {
    const { cluster, world } = stalledBefore(kind, name);
    world.crash('p');
    const diedMs = world.nowMs;
    for (const key of ['c', 'b', 'a'])
      expect(cluster.alone(key).written('q', increment()).counter).toBe(count + 1);
    expect(world.nowMs - diedMs).toBeLessThan(1_000);
  });

  it('another transaction gets its keys within a second', () => {
    const { cluster, world } = stalledBefore(kind, name);
    world.crash('p');
    const diedMs = world.nowMs;
    expect(cluster.committed('q', ALL).counters).toEqual([count + 1, count + 1, count + 1]);
    expect(world.nowMs - diedMs).toBeLessThan(1_000);
  });

  it('its intents go within seconds, although nobody asks for the keys', () => {
    const { cluster, world } = stalledBefore(kind, name);
    world.crash('p');
    expect(cluster.intents()).toContain('a');
    world.run(5_000);
    expect(cluster.intents()).toEqual([]);
    expect(cluster.read('q', 'a', 'b', 'c')).toEqual([count, count, count]);
  });
});

// @rule 44, 49, 51
describe('a silent primary', () => {
  it('the other keys of a committed transaction fail until the primary is back, and then have its writes', () => {
    const { cluster, world } = stalledBefore('apply', 'b');
    world.crash('p');
    const silence = world.tap(
      {
        kind: ['read', 'propose', 'proposeStep'],
        where: (message) =>
          'key' in message && message.key instanceof Uint8Array && equalBytes(message.key, cluster.key('a')),
      },
      'drop',
    );
    expect(cluster.alone('b').run('q', undefined).kind).toBe('failed');
    expect(cluster.alone('b').run('q', increment()).kind).toBe('failed');
    world.run(20_000);
    expect(cluster.intents()).toEqual(['a', 'b']);
    silence.stop();
    expect(cluster.committed('q', ALL, PATIENT).counters).toEqual([2, 2, 2]);
  });
});

// @rule 48, 49, 51
describe('late steps', () => {
  it('no other key has an intent before the primary', () => {
    const { cluster, held, call } = stalledBefore('prepare', 'a');
    cluster.alone('b').written('q', increment());
    held.release();
    expect(cluster.result(call)).toMatchObject({ counters: [1, 2, 1] });
  });

  it('a late prepare does not revive an aborted transaction for its late commit', () => {
    const { cluster, prepares, held, call } = stalledBefore('commit', 'a');
    cluster.alone('b').written('q', increment());
    prepareAgain(cluster, prepares.a);
    expect(cluster.intents()).toContain('a');
    held.release();
    expect(outcomeOf(cluster.result(call))).toBe('committed');
    expect(cluster.read('q', 'a', 'b', 'c')).toEqual([1, 2, 1]);
  });

  it('a prepare that runs again after its apply is neither read nor applied', () => {
    const { cluster, world, prepares } = stalledBefore('apply', 'a');
    world.crash('p');
    prepareAgain(cluster, prepares.b);
    // The votes on this write's refusal bring the intent to the other owners.
    expect(nameOf(cluster.alone('b').run('q', increment(), { timeoutMs: 20 }))).toBe('overloaded');
    world.crash('q');
    expect(cluster.alone('b').read('r')).toBe(1);
    expect(cluster.committed('r', ALL).counters).toEqual([2, 2, 2]);
  });
});

// @rule 48, 50
describe('a checked key', () => {
  function checking() {
    const cluster = new TransactionStory();
    cluster.alone('lease').written('p', put('mine', { ttlSeconds: 10 }));
    const held = cluster.world.tap(cluster.step('p', 'commit', 'a'), 'hold');
    const call = cluster.send('p', { a: put(1), lease: { kind: 'check', condition: '*' } }, PATIENT);
    cluster.reach(held);
    return { cluster, held, call };
  }

  it('a transaction does not commit after a key that it has checked was deleted', () => {
    const { cluster, held, call } = checking();
    cluster.alone('lease').written('q', { kind: 'delete' });
    held.release();
    expect(outcomeOf(cluster.result(call))).toBe('precondition_failed');
  });

  it('a transaction does not commit after a key that it has checked was seen to expire', () => {
    const { cluster, held, call } = checking();
    expect(cluster.alone('lease').read('q', { aheadMs: 20_000 })).toBe('absent');
    held.release();
    expect(outcomeOf(cluster.result(call))).toBe('precondition_failed');
  });
});
