import { wholeHash } from '@circlet/shared/merkle/hash.ts';
import { wholeVnode } from '@circlet/shared/merkle/range.ts';
import { positionOf, prefixOf } from '@circlet/shared/ring/position.ts';
import { beforeEach, describe, expect, it } from 'vitest';
import type { Step } from '../effects.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { ringOf } from '../../../testing/ring.ts';
import { Budget } from '../transfer/budget.ts';
import { fill, keysOf, stateOfBytes } from '../../../testing/rows.ts';
import { Trees } from './trees.ts';
import { MerkleExchange } from './merkle-exchange.ts';

const RING = ringOf(['a', 'b', 'c']);
const KEYS = keysOf(300);

describe('what a peer says', () => {
  let store: MemoryStore;
  let trees: Trees;
  let budget: Budget;
  let walk: MerkleExchange;
  let turn: Step;

  beforeEach(() => {
    store = new MemoryStore();
    fill(store, KEYS);
    trees = new Trees(store, RING.vnodes);
    trees.build(1_000);
    budget = new Budget(1024 * 1024);
    walk = new MerkleExchange('a', store, budget, RING, trees, () => undefined);
    turn = { now: { monoMs: 1_000, wallMs: 1_000 }, effects: [] };
  });

  /** One step; how many tasks were worked on. */
  function step(): number {
    budget.begin(0, 0);
    let tasks = 0;
    for (; walk.isBusy && !budget.isSpent; tasks++) walk.runTask(turn);
    return tasks;
  }

  const round = (peer: string, hashOf: (vnode: number) => string) => ({
    kind: 'round' as const,
    peer,
    sinceMs: turn.now.monoMs,
    roots: Array.from({ length: RING.vnodes }, (_, vnode) => ({ vnode, hash: hashOf(vnode) })),
  });
  const ours = (vnode: number) => wholeHash(trees.hash(wholeVnode(vnode)));

  it.each([
    { brings: 'new rows', isNew: true, compared: [false, false, false] },
    { brings: 'the old rows of a full disk', isNew: false, compared: [false, true, false] },
  ])('keeps another peer waiting only while it is of use: $brings', ({ isNew, compared }) => {
    const turns = [0, 10_000, 20_000].map((nowMs) => {
      walk.onRow(0, nowMs, isNew);
      return walk.rootsFor('c', nowMs + 1_000)?.roots.some(({ vnode }) => vnode === 0);
    });
    expect(turns).toEqual(compared);
  });

  it('is worked off before the next round with that peer begins', () => {
    walk.add(round('b', ours));
    expect(walk.rootsFor('b', 0)).toBeUndefined();
    expect(walk.rootsFor('c', 0)).toBeDefined();
    while (walk.isBusy) step();
    expect(walk.rootsFor('b', 0)).toBeDefined();
  });

  it('of its roots waits once, however often it is said', () => {
    for (let i = 0; i < 100; i++) for (const peer of ['b', 'c']) walk.add(round(peer, ours));
    let tasks = 0;
    while (walk.isBusy) tasks += step();
    expect(tasks).toBe(2);
  });

  it('of its roots costs what they are many', () => {
    for (let i = 0; i < 100; i++) walk.add(round(`peer${i}`, ours));
    expect(step()).toBeLessThanOrEqual(512 / RING.vnodes);
  });

  it('of its roots is gone through in parts when a step has no room for all, and none of it is lost', () => {
    const task = round('b', () => 'of another state');
    walk.add(task);
    let parts = 0;
    for (; walk.isBusy; parts++) {
      budget.begin(0, 0);
      budget.rows = 30;
      walk.runTask(turn);
    }
    expect(parts).toBeGreaterThan(2);
    const described = turn.effects.map((effect) => (effect.kind === 'send' ? effect.message : undefined));
    expect(described.map((each) => each?.kind === 'treeRows' || each?.kind === 'treeNodes')).toEqual(
      task.roots.map(() => true),
    );
  });

  it('that it lacks is told about a frame at a time when the rows are large', () => {
    fill(store, KEYS.slice(0, 60), stateOfBytes(100_000));
    const prefixes = KEYS.slice(0, 60).map((key) => prefixOf(positionOf(key)));
    walk.add({ kind: 'send', peer: 'b', id: 0, prefixes, more: false });
    const told: number[] = [];
    for (; walk.isBusy; turn.effects.length = 0) {
      walk.runTask(turn);
      const messages = turn.effects.map((effect) => (effect.kind === 'send' ? effect.message : undefined));
      told.push(
        messages.reduce((sum, each) => sum + (each?.kind === 'rowsResponse' ? each.entries.length : 0), 0),
      );
    }
    expect(told.reduce((sum, count) => sum + count, 0)).toBe(60);
    expect(Math.max(...told)).toBeLessThan(12);
  });

  it('waits in so much memory, however large the messages are', () => {
    const prefixes = Array.from({ length: 4_000 }, (_, i) =>
      prefixOf(positionOf(KEYS[i % 300] as Uint8Array)),
    );
    for (let id = 1; id <= 100; id++) walk.add({ kind: 'send', peer: 'b', id, prefixes, more: false });
    let asked = 0;
    for (; walk.isBusy; asked += 64) walk.runTask(turn);
    expect(asked).toBeGreaterThan(50_000);
    expect(asked).toBeLessThan(70_000);
  });
});
