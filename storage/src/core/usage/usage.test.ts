import { expect, it } from 'vitest';
import { keyOf, ringOf } from '../../../testing/ring.ts';
import { fill, keysOf, putRow, stateOfBytes } from '../../../testing/rows.ts';
import { Trees } from '../anti-entropy/trees.ts';
import { locate } from '../hints/hint-ledger.ts';
import { MemoryStore } from '../store/memory-store.ts';
import { decodeRow } from '../store/row.ts';
import { Usage } from './usage.ts';

const RING = ringOf(['a', 'b', 'c']);
const KEYS = keysOf(40);

/** One boot of a node. `counts: false` is a release that keeps only the trees. */
function boot(store: MemoryStore, counts = true) {
  const trees = new Trees(store, RING.vnodes);
  const usage = counts ? Usage.adopt(undefined, store, trees, RING, 0) : undefined;
  const rowAt = (key: Uint8Array) => {
    const found = store.get('rows', locate(key));
    return found.kind === 'found' ? decodeRow(found.value) : undefined;
  };
  return {
    usage,
    build(rows = 1_000) {
      const { entries } = trees.build(rows);
      usage?.onTreeRows({ entries, isAll: trees.isComplete });
    },
    write(key: Uint8Array, bytes: number) {
      const before = rowAt(key);
      store.begin();
      putRow(store, key, stateOfBytes(bytes, bytes));
      trees.changed(locate(key), before, rowAt(key));
      usage?.changed(locate(key), before, rowAt(key));
      store.commit();
    },
    stop() {
      store.begin();
      trees.save();
      usage?.save();
      store.commit();
    },
    totals: () => usage?.page('', RING, 'a').buckets.map(({ keys, bytes }) => [keys, bytes]),
  };
}

function stopped(): MemoryStore {
  const store = new MemoryStore();
  fill(store, KEYS, stateOfBytes(10));
  const node = boot(store);
  node.build();
  node.stop();
  return store;
}

it('writes behind and ahead of the cursor of a count are each counted once', () => {
  const store = new MemoryStore();
  fill(store, KEYS.slice(0, 30), stateOfBytes(10));
  const node = boot(store);
  node.build(15);
  for (const key of KEYS) node.write(key, 7);
  expect(node.usage?.liveKeys).toBeUndefined();
  node.build();
  expect(node.totals()).toEqual([[40, 280]]);
});

it('the counts are known at once after a clean stop', () => {
  expect(boot(stopped()).totals()).toEqual([[40, 400]]);
});

it('saved counts are not used after a write and a crash', () => {
  const store = stopped();
  boot(store).write(keyOf('new'), 3);
  const node = boot(store);
  expect(node.usage?.liveKeys).toBeUndefined();
  node.build();
  expect(node.totals()).toEqual([[41, 403]]);
});

it('saved counts are not used after a release without counts has changed a row and stopped cleanly', () => {
  const store = stopped();
  const earlier = boot(store, false);
  earlier.write(KEYS[0] as Uint8Array, 3);
  earlier.stop();
  expect(boot(store).usage?.liveKeys).toBeUndefined();
});

it('a store with intents uses saved counts only if their release knew of the intents', () => {
  const store = stopped();
  store.begin();
  store.indexIntent(locate(keyOf('held')), true);
  store.commit();
  const node = boot(store);
  expect(node.usage?.liveKeys).toBeUndefined();
  node.usage?.countNext({ rows: 100, bytes: 1e6 });
  node.stop();
  expect(boot(store).usage?.liveKeys).toBe(40);
});

it('saved counts in an unknown format are not used', () => {
  const store = stopped();
  store.begin();
  store.writeMeta('usage', Uint8Array.of(1, 2, 3));
  store.commit();
  expect(boot(store).usage?.liveKeys).toBeUndefined();
});
