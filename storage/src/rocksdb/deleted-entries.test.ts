import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { ROCKS } from '../../testing/durable/engines.ts';
import { at, bytes, inTransaction } from '../../testing/store-conformance.ts';
import { cursorAfter, type Locator, type Table } from '../core/store/store.ts';
import type { Engine } from '../engines/engine.ts';
import { HostSlices } from '../engines/host-slices.ts';

const MIB = 2 ** 20;
let dataDir: string;
let engine: Engine;
const directory = temporaryFolder();
let stores = 0;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  dataDir = join(directory, String(stores++));
  engine = ROCKS.start(dataDir);
});
afterEach(() => {
  engine.close();
  vi.useRealTimers();
});

/** Returns the names of the jobs that have run. */
function startMaintenance(): string[] {
  const jobs: string[] = [];
  const slices = new HostSlices((name) => {
    jobs.push(name);
    slices.grant(name, { rows: 1, bytes: 1 });
  });
  engine.startMaintenance(slices, (error) => jobs.push(String(error)));
  return jobs;
}

const eventually = (check: () => void) =>
  vi.waitFor(() => vi.advanceTimersByTimeAsync(1_000).then(check), { interval: 5, timeout: 60_000 });
const places = (count: number) =>
  Array.from({ length: count }, (_, i) => at(i, `key ${String(i).padStart(6, '0')}`));
const each = (all: readonly Locator[], write: (place: Locator) => void) =>
  inTransaction(engine.store, () => all.forEach(write));

function tableBytes(): number {
  const path = join(dataDir, ROCKS.file);
  const sizeOf = (name: string) => statSync(join(path, name), { throwIfNoEntry: false })?.size ?? 0;
  return readdirSync(path).reduce((sum, name) => sum + (/\.(sst|log)$/.test(name) ? sizeOf(name) : 0), 0);
}

/** Scans a table to its end. Returns the positions that it has found, and the longest way that one scan has gone. */
function scanAll(table: Table, end: number) {
  const found: number[] = [];
  let longest = 0;
  for (let after: Locator | undefined; ;) {
    const page = engine.store.scanWithin(table, after, { entries: 1e6, bytes: 1e9 });
    found.push(...page.entries.map((entry) => entry.at.prefix));
    const next = cursorAfter(page);
    longest = Math.max(longest, (next?.prefix ?? end) - (after?.prefix ?? 0));
    if (next === undefined) return { found, longest };
    after = next;
  }
}

it.each(['rows', 'hints'] as const)(
  'a scan of %s passes over a bounded number of deleted entries, also after a restart, until a purge has dropped them',
  async (table) => {
    const all = places(12_000);
    const kept = [0, 7_000, 7_001, 11_999];
    each(all, (place) => engine.store.put(table, place, new Uint8Array(400)));
    each(all.filter(({ prefix }) => !kept.includes(prefix)).toReversed(), (place) =>
      engine.store.delete(table, place),
    );
    engine.close();
    engine = ROCKS.start(dataDir);
    const { found, longest } = scanAll(table, all.length);
    expect(found).toEqual(kept);
    expect(longest).toBeLessThan(1_500);
    startMaintenance();
    await eventually(() => expect(scanAll(table, all.length)).toEqual({ found: kept, longest: all.length }));
  },
);

it('a scan also ends among the pieces of values that tombstones have replaced', () => {
  const all = places(100);
  for (const length of [100_000, 50])
    each(all, (place) => engine.store.put('rows', place, new Uint8Array(length)));
  const { found, longest } = scanAll('rows', all.length);
  expect(found).toHaveLength(100);
  expect(longest).toBeLessThan(10);
});

it.each([false, true])(
  'a scan of the keys is told where to stop among deleted ones (reverse: %s)',
  (reverse) => {
    const all = places(12_000);
    each(all, (place) => engine.store.put('rows', place, bytes('v')));
    expect(engine.store.stopInKeys?.(bytes('k'), bytes('l'), reverse)).toBeUndefined();
    each(all, (place) => engine.store.delete('rows', place));
    const stop = Number(
      Buffer.from(engine.store.stopInKeys?.(bytes('k'), bytes('l'), reverse) ?? [])
        .toString()
        .slice(4),
    );
    expect(reverse ? all.length - stop : stop).toBeCloseTo(4_500, -3);
  },
);

it('values that tombstones have replaced leave the disk', async () => {
  const all = places(2_000);
  for (const length of [20_000, 50])
    each(all, (place) => engine.store.put('rows', place, new Uint8Array(length)));
  expect(tableBytes()).toBeGreaterThan(38 * MIB);
  startMaintenance();
  await eventually(() => expect(tableBytes()).toBeLessThan(MIB));
});

it('a store is not purged while it wastes less space than its data takes', async () => {
  const all = places(3_000);
  each(all, (place) => engine.store.put('rows', place, new Uint8Array(20_000)));
  each(all.slice(0, 1_000), (place) => engine.store.put('rows', place, new Uint8Array(50)));
  const jobs = startMaintenance();
  await vi.advanceTimersByTimeAsync(10_000);
  expect(jobs).toEqual([]);
});
