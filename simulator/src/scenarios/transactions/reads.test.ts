// Transactions through p run between the single reads of q. With N=1, each key has a node to itself, where its reads can be held.

import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import { hasServedTransactions } from '@circlet/storage/core/backup/transaction-record.ts';
import { describe, expect, it } from 'vitest';
import { put } from '../atomic/atomic-story.ts';
import { type Commands, outcomeOf, TransactionStory } from './transaction-story.ts';

const STEP_MS = 10;

function holdReads(cluster: TransactionStory, name: string) {
  return cluster.world.tap(
    { from: 'q', to: cluster.story.ownersOf(cluster.key(name)), kind: 'read' },
    'hold',
  );
}

/** Starts a read of `a` and `b`, whose gets run only when the scenario says so. */
function slowRead(cluster: TransactionStory, commands: Commands = { a: undefined, b: undefined }) {
  const held = { a: holdReads(cluster, 'a'), b: holdReads(cluster, 'b') };
  const call = cluster.send('q', commands, { timeoutMs: 30_000 });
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

// @rule 52, 56
describe('a request that only reads', () => {
  const check = (condition: string) => ({ kind: 'check', condition }) as const;
  const recording = ({ world }: TransactionStory) =>
    world.storage.filter((node) => hasServedTransactions(world.store(node)));

  it('checks alone store no row, whether they hold or not', () => {
    const cluster = new TransactionStory();
    const { etag } = cluster.alone('a').written('p', put(1));
    const proposals = cluster.world.tap(
      { from: 'q', where: ({ kind }) => kind.startsWith('propose') },
      'watch',
    );
    cluster.world.run(STEP_MS);
    cluster.committed('q', { a: check(`${etag}`), b: check('absent') });
    expect(cluster.result(cluster.send('q', { b: check('absent'), a: check('absent') }))).toEqual({
      kind: 'failed',
      failure: { code: 'precondition_failed', etag },
      operation: 1,
    });
    expect(proposals.seen).toBe(0);
  });

  it('checks fail if each has held, but never both at once', () => {
    const cluster = new TransactionStory({ replicas: 1 });
    const { get, finish } = slowRead(cluster, { a: check('absent'), b: check('*') });
    get('a');
    cluster.committed('p', { a: put(1), b: put(1) });
    expect(finish()).toBe('precondition_failed');
  });

  it('holding keys to read them makes no disk record a transaction, but a write does', () => {
    const cluster = new TransactionStory();
    cluster.alone('a').written('p', put(0));
    const prepares = cluster.world.tap(cluster.step('q', 'prepare', 'b'), 'watch');
    for (let i = 0; i < 200; i++) cluster.world.time.after(i / 4, () => cluster.alone('a').send('p', put(i)));
    cluster.world.run(STEP_MS);
    cluster.committed('q', { a: check('*'), b: check('absent') });
    cluster.world.run(STEP_MS);
    expect(prepares.seen).toBeGreaterThan(0);
    expect(recording(cluster)).toEqual([]);

    cluster.committed('p', { a: check('*'), b: put(1) });
    cluster.world.run(STEP_MS);
    expect(recording(cluster)).toEqual(expect.arrayContaining([...cluster.story.ownersOf(cluster.key('b'))]));
  });
});
