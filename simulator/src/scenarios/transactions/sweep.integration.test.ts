// No request touches the keys of these transactions after their coordinator has died.

import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { describe, expect, it } from 'vitest';
import { miscountOf } from '../../checks/usage.ts';
import { put } from '../atomic/atomic-story.ts';
import { SimulatedHttp } from '../simulated-http.ts';
import { abandon } from './abandoned.ts';
import { TransactionStory } from './transaction-story.ts';

const PAIR = { a: put(1), b: put(2) };

function expectSettledAfter(tx: TransactionStory, ms: number): void {
  const { world } = tx;
  expect(tx.intents()).not.toEqual([]);
  world.run(ms);
  expect(tx.intents()).toEqual([]);
  expect(world.storage.flatMap((node) => world.node(node).stats.intents ?? [])).toEqual([]);
  expect(world.storage.flatMap((node) => world.store(node).indexedIntents())).toEqual([]);
}

/** Leaves an intent on the lead of the key `a` alone, and returns that node. */
function strand(tx: TransactionStory, value: string): string {
  tx.alone('a').written('p', put('old'));
  tx.story.settle();
  const votes = tx.world.tap({ from: 'p', kind: 'vote' }, 'drop');
  tx.send('p', { a: put(value), b: put(2) });
  tx.reach(votes);
  tx.world.crash('p');
  return tx.story.preferences(tx.key('a')).lead;
}

// @rule 55
describe('the sweep of intents', () => {
  it.each([
    ['commit', ['absent', 'absent']],
    ['apply', [1, 2]],
  ] as const)('a transaction that was abandoned before its %s is settled within seconds', (step, values) => {
    const tx = new TransactionStory();
    abandon(tx, step, PAIR).stop();
    expectSettledAfter(tx, 6_000);
    expect(tx.read('q', 'a', 'b')).toEqual(values);
  });

  it('nodes that have all crashed find their intents without a scrub', () => {
    const tx = new TransactionStory({ repair: undefined });
    abandon(tx, 'apply', PAIR).stop();
    for (const node of tx.world.storage) tx.world.restart(node);
    expectSettledAfter(tx, 10_000);
    expect(tx.read('q', 'a', 'b')).toEqual([1, 2]);
  });

  it('a restored cluster finds its intents without a scrub', () => {
    const tx = new TransactionStory({ repair: undefined });
    const { world } = tx;
    abandon(tx, 'apply', PAIR).stop();
    const backups = world.storage.map((node) => [node, world.takeBackup(node)] as const);
    for (const pod of ['q', 'r', ...world.storage]) world.crash(pod);
    for (const [node, backup] of backups) world.restore(node, backup);
    for (const pod of ['q', ...world.storage]) world.start(pod);
    expectSettledAfter(tx, 20_000);
    expect(tx.read('q', 'a', 'b')).toEqual([1, 2]);
  });

  it('the scrub finds an intent that the index lacks, and a wrong entry leaves the index', () => {
    const tx = new TransactionStory({
      repair: { everyMs: 3_000, bytesPerSecond: 8e6, scrubRowsPerSecond: 100 },
    });
    abandon(tx, 'apply', PAIR).stop();
    for (const node of tx.world.storage) {
      const store = tx.world.store(node);
      store.begin();
      for (const name of ['a', 'b', 'wrong']) store.indexIntent(locate(tx.key(name)), name === 'wrong');
      store.commit();
      tx.world.restart(node);
    }
    expectSettledAfter(tx, 60_000);
  });

  it('a refilled node counts the intents that it has fetched, and has them settled', () => {
    const tx = new TransactionStory();
    const { world } = tx;
    const sweep = abandon(tx, 'apply', PAIR);
    world.crash('n1');
    world.wipe('n1');
    world.start('n1');
    world.run(30_000);
    expect(world.node('n1').stats.intents?.keys).toBe(2);
    expect(world.node('n2').stats.intents?.oldestAgeMs).toBeGreaterThan(29_000);
    world.tap({ from: ['n2', 'n3'], kind: 'sweepIntents' }, 'drop');
    sweep.stop();
    expectSettledAfter(tx, 6_000);
  });

  it('intents move with their keys, and only the present owners count them', () => {
    const tx = new TransactionStory();
    const { world } = tx;
    const sweep = abandon(tx, 'apply', { ...PAIR, c: put(3), d: put(4) });
    world.addStorage('n4', 'n4');
    for (const pod of ['p', 'n4']) world.start(pod);
    world.run(3_000);
    expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
    world.run(60_000);
    const count = (node: string) => world.node(node).stats.intents?.keys ?? 0;
    expect(count('n4')).toBeGreaterThan(0);
    expect(count('n1') + count('n2') + count('n3') + count('n4')).toBe(12);
    sweep.stop();
    expectSettledAfter(tx, 6_000);
    expect(count('n4')).toBe(0);
    expect(tx.read('q', 'a', 'b', 'c', 'd')).toEqual([1, 2, 3, 4]);
  });

  it('a replica that has missed the apply catches up without anti-entropy', () => {
    const tx = new TransactionStory({ repair: undefined });
    abandon(tx, 'apply', PAIR).stop();
    tx.world.isolate('n3');
    tx.world.run(10_000);
    expect(tx.alone('b').holds('n1')).toBe(2);
    tx.world.heal();
    expectSettledAfter(tx, 10_000);
  });

  it('an intent that has lost goes, although the new lead has never seen it', () => {
    const tx = new TransactionStory({ repair: undefined });
    tx.world.isolate(strand(tx, 'lost'));
    tx.world.run(4_000);
    tx.alone('a').written('q', put('won'));
    tx.world.heal();
    expectSettledAfter(tx, 15_000);
    expect(tx.read('q', 'a')).toEqual(['won']);
  });

  it('a node turns to another coordinator if one cannot settle its intents', () => {
    const tx = new TransactionStory();
    abandon(tx, 'apply', PAIR).stop();
    tx.world.tap({ to: 'q', kind: 'sweepIntents' }, 'drop');
    expectSettledAfter(tx, 12_000);
  });

  it('thirty nodes settle the largest transactions of a dead coordinator, with a few steps for each', () => {
    const tx = new TransactionStory({ storage: 30, vnodes: 64 });
    const all = Array.from({ length: 2 }, (_, t) =>
      Object.fromEntries(Array.from({ length: 64 }, (__, k) => [`${t}.${k}`, put(k)])),
    );
    abandon(tx, 'apply', ...all).stop();
    const steps = tx.world.tap({ kind: 'proposeStep' }, 'watch');
    expect(tx.intents().length).toBe(128);
    expectSettledAfter(tx, 10_000);
    expect(steps.frames.flatMap(({ messages }) => messages).length).toBeLessThan(8 * 128);
  });
});

// @rule 55
describe('intents on full disks', () => {
  it('a commit that makes its row larger is stored where only deletes have room', () => {
    const tx = new TransactionStory();
    const long = 'b'.repeat(500);
    const commit = tx.world.tap(tx.step('p', 'commit', 'a'), 'hold');
    const call = tx.send('p', { a: put(1), [long]: put(2) });
    tx.reach(commit);
    for (const node of tx.world.storage) tx.world.leaveRoomFor(node, 'deletes');
    commit.release();
    expect(tx.result(call).kind).toBe('committed');
    expectSettledAfter(tx, 6_000);
  });

  it('an intent that only its lead had room for is settled', () => {
    const tx = new TransactionStory();
    strand(tx, 'x'.repeat(2_000));
    for (const node of tx.world.storage) tx.world.leaveRoomFor(node, 'deletes');
    expectSettledAfter(tx, 10_000);
    expect(tx.read('q', 'a')).toEqual(['old']);
  });
});

// @rule 51
describe('listings and usage under intents', () => {
  function renamed(step: 'commit' | 'apply') {
    const tx = new TransactionStory();
    tx.alone('old/a').written('p', put(1));
    const sweep = abandon(tx, step, { 'old/a': { kind: 'delete' }, 'new/a': put(22) });
    return { tx, sweep };
  }

  it('a listing shows the keys, folders and values of a transaction from its commit on', async () => {
    for (const [step, folder, value] of [
      ['commit', 'old/', '1'],
      ['apply', 'new/', '22'],
    ] as const) {
      const { tx } = renamed(step);
      const http = new SimulatedHttp(tx.story, 'q');
      const list = async (query: string) => await (await http.request(`/v1/atomic/bucket?${query}`)).json();
      expect(await list('')).toMatchObject({ keys: [expect.stringContaining(folder)], complete: true });
      expect(await list('delimiter=/')).toMatchObject({ keys: [], prefixes: [folder] });
      expect(await list('values=1')).toMatchObject({ objects: [{ valueBase64: btoa(value) }] });
      expect(tx.intents()).toHaveLength(2);
    }
  });

  it('usage counts the old value until an intent is applied', () => {
    const { tx, sweep } = renamed('apply');
    expect(tx.world.node('n1').stats.liveKeys).toBe(1);
    expect(miscountOf(tx.world, 'n1')).toBeUndefined();
    sweep.stop();
    expectSettledAfter(tx, 6_000);
    expect(miscountOf(tx.world, 'n1')).toBeUndefined();
  });
});
