import { fullHash } from '@circlet/shared/merkle/hash.ts';
import { wholeVnode } from '@circlet/shared/merkle/range.ts';
import { positionOf, prefixOf } from '@circlet/shared/ring/position.ts';
import { beforeEach, describe, expect, it } from 'vitest';
import type { Cycle } from '../effects.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { Pruner } from '../reaping/pruner.ts';
import { DIGEST_KEY } from '../../../testing/one-key.ts';
import { ringOf } from '../../../testing/ring.ts';
import { fill, keysOf, stateOfBytes } from '../../../testing/rows.ts';
import { PushCredits } from './push-credits.ts';
import { Trees } from './trees.ts';
import { MerkleExchange } from './merkle-exchange.ts';

const RING = ringOf(['a', 'b', 'c']);
const KEYS = keysOf(300);

describe('Merkle exchange tasks', () => {
  let store: MemoryStore;
  let trees: Trees;
  let exchange: MerkleExchange;
  let cycle: Cycle;

  beforeEach(() => {
    store = new MemoryStore();
    fill(store, KEYS);
    trees = new Trees(store, RING.vnodes);
    trees.build(1_000);
    const credits = new PushCredits();
    credits.onGrant('b', Number.MAX_SAFE_INTEGER);
    exchange = new MerkleExchange(
      'a',
      store,
      credits,
      RING,
      trees,
      new Pruner(store, DIGEST_KEY),
      () => undefined,
    );
    cycle = { now: { monoMs: 1_000, wallMs: 1_000 }, effects: [] };
  });

  /** Returns the rows that the slice was charged. */
  const runSlice = (rows = 512): number => exchange.runSlice(cycle, { rows, bytes: 512 * 1024 }).rows;

  const round = (peer: string, hashOf: (vnode: number) => string) => ({
    kind: 'round' as const,
    peer,
    sinceMs: cycle.now.monoMs,
    roots: Array.from({ length: RING.vnodes }, (_, vnode) => ({ vnode, hash: hashOf(vnode) })),
  });
  const ours = (vnode: number) => fullHash(trees.hash(wholeVnode(vnode)));

  it.each([
    { brings: 'new rows', isNew: true, compared: [false, false, false] },
    { brings: 'the old rows of a full disk', isNew: false, compared: [false, true, false] },
  ])(
    "an exchange defers another peer's round only while it is useful: it brings $brings",
    ({ isNew, compared }) => {
      const turns = [0, 10_000, 20_000].map((nowMs) => {
        exchange.onRow(0, nowMs, isNew);
        return exchange.rootsFor('c', nowMs + 1_000)?.roots.some(({ vnode }) => vnode === 0);
      });
      expect(turns).toEqual(compared);
    },
  );

  it('no round starts with a peer whose tasks are still queued', () => {
    exchange.add(round('b', ours));
    expect(exchange.rootsFor('b', 0)).toBeUndefined();
    expect(exchange.rootsFor('c', 0)).toBeDefined();
    while (exchange.isBusy) runSlice();
    expect(exchange.rootsFor('b', 0)).toBeDefined();
  });

  it('repeated roots from one peer are queued once', () => {
    for (let i = 0; i < 100; i++) for (const peer of ['b', 'c']) exchange.add(round(peer, ours));
    let rows = 0;
    while (exchange.isBusy) rows += runSlice();
    expect(rows).toBe(2 * (1 + RING.vnodes));
  });

  it('comparing roots is charged to the budget per vnode', () => {
    for (let i = 0; i < 100; i++) exchange.add(round(`peer${i}`, ours));
    expect(runSlice()).toBeLessThanOrEqual(513);
    expect(exchange.isBusy).toBe(true);
  });

  it("roots that exceed one slice's budget are all compared over several slices", () => {
    const task = round('b', () => 'of another state');
    exchange.add(task);
    let parts = 0;
    for (; exchange.isBusy; parts++) runSlice(30);
    expect(parts).toBeGreaterThan(2);
    const described = cycle.effects.map((effect) => (effect.kind === 'send' ? effect.message : undefined));
    expect(described.map((each) => each?.kind === 'treeRows' || each?.kind === 'treeNodes')).toEqual(
      task.roots.map(() => true),
    );
  });

  it('a range that is being read is finished, although new ones keep arriving', () => {
    const arrive = () => {
      const hashes = Array.from({ length: 16 }, () => 'eight by');
      const message = { kind: 'treeNodes' as const, vnode: 0, level: 2, index: 0, full: false, hashes };
      exchange.add({ kind: 'compare', peer: 'b', message, sinceMs: cycle.now.monoMs });
    };
    for (let slice = 0; slice < 5; slice++) {
      arrive();
      runSlice(1);
    }
    expect(cycle.effects).not.toEqual([]);
  });

  it('large requested rows are sent about a frame at a time', () => {
    fill(store, KEYS.slice(0, 60), stateOfBytes(100_000));
    const prefixes = KEYS.slice(0, 60).map((key) => prefixOf(positionOf(key)));
    exchange.add({ kind: 'send', peer: 'b', id: 0, prefixes, more: false });
    const sent: number[] = [];
    for (; exchange.isBusy; cycle.effects.length = 0) {
      runSlice();
      const messages = cycle.effects.map((effect) => (effect.kind === 'send' ? effect.message : undefined));
      sent.push(
        messages.reduce((sum, each) => sum + (each?.kind === 'rowsResponse' ? each.entries.length : 0), 0),
      );
    }
    expect(sent.reduce((sum, count) => sum + count, 0)).toBe(60);
    expect(Math.max(...sent)).toBeLessThan(12);
  });

  it('the task queue of a peer is bounded however large its requests are', () => {
    const prefixes = Array.from({ length: 4_000 }, (_, i) =>
      prefixOf(positionOf(KEYS[i % 300] as Uint8Array)),
    );
    for (let id = 1; id <= 100; id++) exchange.add({ kind: 'send', peer: 'b', id, prefixes, more: false });
    let queued = 0;
    // A position is charged for its lookup and for its row.
    while (exchange.isBusy) queued += runSlice() / 2;
    expect(queued).toBeGreaterThan(50_000);
    expect(queued).toBeLessThan(70_000);
  });
});
