import { ownCpuUs } from './owner.ts';
import type { Pair } from './pair.ts';
import { locate, rowOf } from './states.ts';

const ROWS_PER_COMMIT = 50_000;

/**
 * Writes the same rows to both owners, in ring order (the order of the file). In any other order each row
 * would write a different page.
 */
export function fill(pair: Pair, keys: number): void {
  const prefixes = Float64Array.from({ length: keys }, (_, n) => locate(n).prefix);
  const numbers = Uint32Array.from({ length: keys }, (_, n) => n);
  numbers.sort((a, b) => (prefixes[a] as number) - (prefixes[b] as number));
  for (let from = 0; from < keys; from += ROWS_PER_COMMIT) {
    const rows = Array.from(
      numbers.subarray(from, from + ROWS_PER_COMMIT),
      (n) => [locate(n), rowOf(n, 1)] as const,
    );
    for (const { store } of pair.owners) {
      store.begin();
      for (const [locator, row] of rows) store.put('rows', locator, row);
      store.commit();
    }
    process.stderr.write(`filling both stores: ${Math.min(keys, from + ROWS_PER_COMMIT)} of ${keys} keys\n`);
  }
}

export interface TreeBuildResult {
  readonly rows: number;
  readonly virtualMs: number;
  /** The total for both owners. */
  readonly cpuMs: number;
}

/**
 * Starts the nodes and waits until they have built their Merkle trees from the rows. They compare nothing
 * before that.
 */
export function buildTrees(pair: Pair, keys: number): TreeBuildResult {
  const built = new Set<string>();
  pair.onLog = ({ name }, { event, level }) => {
    if (event === 'trees_built') built.add(name);
    if (level === 'alarm') throw new Error(`${name} raised the alarm ${event}`);
  };
  const beganUs = ownCpuUs();
  const beganMs = pair.nowMs;
  pair.start();
  // A node scans 10,000 rows per second. The limit allows ten times as long, plus a minute to start.
  pair.runUntil(() => built.size === pair.owners.length, keys + 60_000, 'all trees built');
  return { rows: keys, virtualMs: pair.nowMs - beganMs, cpuMs: (ownCpuUs() - beganUs) / 1000 };
}
