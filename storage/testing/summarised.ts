import { ringOf } from './ring.ts';
import { firstWrongLeaf, putRow, stateOfBytes } from './rows.ts';
import { locate } from '../src/core/hints/hint-ledger.ts';
import { decodeRow } from '../src/core/store/row.ts';
import type { Store } from '../src/core/store/store.ts';
import { Summary } from '../src/core/summary/summary.ts';

export const RING = ringOf(['a', 'b', 'c']);
let boots = 0;

/** One boot of a node, which writes rows as `Replicas` does. To crash it, begin another. */
export function boot(store: Store, ring = RING, wallMs = 0) {
  const summary = new Summary(store, ring, `boot ${++boots}`, wallMs);
  const { trees, usage } = summary;
  const rowAt = (key: Uint8Array) => {
    const found = store.get('rows', locate(key));
    return found.kind === 'found' ? decodeRow(found.value) : undefined;
  };
  const committed = (work: () => void) => {
    store.begin();
    work();
    store.commit();
  };
  /** Without `bytes`, it removes the row. */
  const change = (key: Uint8Array, bytes?: number) => {
    const isCorrupt = store.get('rows', locate(key)).kind === 'corrupt';
    const before = rowAt(key);
    if (bytes === undefined) store.delete('rows', locate(key));
    else putRow(store, key, stateOfBytes(bytes, bytes));
    if (isCorrupt) summary.replaced(locate(key), 0);
    else summary.changed(locate(key), before, rowAt(key));
  };
  return {
    trees,
    usage,
    change,
    build: (rows = 1_000_000) => usage.onTreeRows(trees.build(rows, Number.POSITIVE_INFINITY)),
    write: (keys: readonly Uint8Array[], bytes?: number) =>
      committed(() => keys.forEach((key) => change(key, bytes))),
    tick: () => committed(() => summary.tick()),
    totals: () => usage.page('', ring, 'a', trees).buckets.map(({ keys, bytes }) => [keys, bytes]),
    areTreesRight: () => trees.isComplete && firstWrongLeaf(store, trees, ring.vnodes) === undefined,
  };
}

/** Builds and saves the summary of a store, and returns the boot that has done so. */
export function summarise(store: Store): ReturnType<typeof boot> {
  const node = boot(store);
  node.build();
  node.tick();
  return node;
}
