// Transactions through p run between the single reads of q. With N=1, each key has a node to itself, where its reads can be held.

import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import { describe, expect, it } from 'vitest';
import { put } from '../atomic/atomic-story.ts';
import { outcomeOf, TransactionStory } from './transaction-story.ts';

const STEP_MS = 10;

function holdReads(cluster: TransactionStory, name: string) {
  return cluster.world.tap(
    { from: 'q', to: cluster.story.ownersOf(cluster.key(name)), kind: 'read' },
    'hold',
  );
}

/** Starts a read of `a` and `b`, whose gets run only when the scenario says so. */
function slowRead(cluster: TransactionStory) {
  const held = { a: holdReads(cluster, 'a'), b: holdReads(cluster, 'b') };
  const call = cluster.send('q', { a: undefined, b: undefined }, { timeoutMs: 30_000 });
  const get = (...names: readonly ('a' | 'b')[]) => {
    for (const name of names) {
      cluster.world.run(STEP_MS);
      held[name].release();
      held[name] = holdReads(cluster, name);
      cluster.world.run(STEP_MS);
    }
  };
  const finish = () => {
    cluster.world.run(STEP_MS);
    for (const tap of Object.values(held)) tap.release();
    return outcomeOf(cluster.result(call));
  };
  return { call, get, finish };
}

// @rule 51
describe('a get that meets an intent', () => {
  it('a get shows an acknowledged transaction that is applied before it reaches the primary', () => {
    const cluster = new TransactionStory({ replicas: 1 });
    const apply = cluster.world.tap(cluster.step('p', 'apply', 'b'), 'hold');
    const { etag } = cluster.committed('p', { a: put(1), b: put(1) });
    const primary = holdReads(cluster, 'a');
    const get = cluster.alone('b').send('q', undefined);
    cluster.reach(primary);
    apply.release();
    cluster.world.run(STEP_MS);
    expect(cluster.intents()).toEqual([]);
    primary.release();
    expect(cluster.alone('b').result(get)).toMatchObject({ etag });
  });
});

// @rule 52
describe('a read of several keys', () => {
  it('a read does not show half of a transaction that runs between two of its gets', () => {
    const cluster = new TransactionStory({ replicas: 1 });
    const { get, finish } = slowRead(cluster);
    get('a');
    cluster.committed('p', { a: put(1), b: put(1) });
    expect(finish()).toEqual([1, 1]);
  });

  it('a read notices a key that is created and deleted between its passes', () => {
    const cluster = new TransactionStory({ replicas: 1 });
    const { get, finish } = slowRead(cluster);
    get('a');
    cluster.committed('p', { a: put(1), b: put(1) });
    get('b', 'b');
    cluster.committed('p', { a: { kind: 'delete' }, b: put(2) });
    expect(finish()).toEqual(['absent', 2]);
  });

  it('a read notices a key that expires between its passes', () => {
    const cluster = new TransactionStory({ replicas: 1 });
    cluster.committed('p', { a: put(1, { ttlSeconds: 10 }), b: put(1) });
    const { get, finish } = slowRead(cluster);
    get('a', 'b', 'b');
    cluster.committed('p', { a: { kind: 'check', condition: '*' }, b: put(2) });
    expect(cluster.alone('a').read('p', { aheadMs: 20_000 })).toBe('absent');
    expect(finish()).toEqual(['absent', 2]);
  });

  it('a read does not compare passes of different epochs, between which a key could have been reaped', () => {
    const cluster = new TransactionStory({ replicas: 1 });
    const { get, finish } = slowRead(cluster);
    get('a', 'b', 'a');
    expect(cluster.world.operator.change('n1', { verb: 'weight', names: ['n1'], weight: 2 })).toBeUndefined();
    cluster.world.until(
      () => cluster.world.coordinator('q').ring?.topology.epoch === cluster.world.newest?.epoch,
      5_000,
    );
    const thirdPass = cluster.world.tap(
      {
        from: 'q',
        where: (message) =>
          (message.kind === 'read' || message.kind === 'propose') &&
          equalBytes(message.key, cluster.key('a')),
      },
      'watch',
    );
    expect(finish()).toEqual(['absent', 'absent']);
    expect(thirdPass.seen).toBeGreaterThan(0);
  });

  it('a read of keys that change in every pass ends by holding them', () => {
    const cluster = new TransactionStory({ replicas: 1 });
    const { call, get } = slowRead(cluster);
    for (let pass = 1; pass <= 4; pass++) {
      get('a');
      cluster.committed('p', { a: put(pass), b: put(pass) });
      get('b');
    }
    expect(outcomeOf(cluster.result(call))).toEqual([4, 4]);
  });
});
