import { join } from 'node:path';
import { Prng } from '@circlet/shared/prng.ts';
import { describe, expect, it } from 'vitest';
import { present } from '../../testing/sqlite/committer.ts';
import { afterCut, type Call, restore, traced } from '../../testing/sqlite/power-cut.ts';
import { scratch, works } from '../../testing/sqlite/scratch.ts';
import { SqliteStore } from './sqlite-store.ts';

const WRITES = 120;

const directory = scratch();

interface Found {
  readonly images: number;
  /** Images in which an acknowledged write was missing. */
  readonly withLoss: number;
  /** Images whose log is taken for one that was cut short later. */
  readonly mayHaveLostCommits: number;
  /** Images that did not open although a write had been acknowledged. */
  readonly unusable: readonly string[];
}

function cutOften(calls: readonly Call[], images: number, seed: number): Found {
  const prng = new Prng(seed);
  const first = calls.findIndex((call) => call.kind === 'ack');
  const unusable: string[] = [];
  let withLoss = 0;
  let mayHaveLostCommits = 0;
  for (let i = 0; i < images; i++) {
    const cut = first + 1 + Math.floor(prng.next() * (calls.length - first));
    const data = join(directory, 'image');
    restore(data, afterCut(calls, cut, prng));
    const acked = calls.slice(0, cut).flatMap((call) => (call.kind === 'ack' ? [call.write] : []));
    try {
      const store = new SqliteStore({ path: join(data, 's.sqlite'), cacheKiB: 1024 });
      const there = present(store, WRITES);
      if (store.mayHaveLostCommits) mayHaveLostCommits++;
      store.close();
      if (acked.some((write) => !there.has(write))) withLoss++;
    } catch (error) {
      unusable.push(`cut ${cut}: ${String(error)}`);
    }
  }
  return { images, withLoss, mayHaveLostCommits, unusable };
}

describe.skipIf(!works('power cuts are not simulated', 'strace', '-V'))('a power cut', () => {
  it('loses no acknowledged write and damages none, wherever it falls', () => {
    const calls = traced(directory, WRITES, []);
    expect(calls.filter((call) => call.kind === 'ack')).toHaveLength(WRITES);
    expect(cutOften(calls, 600, 1)).toEqual({
      images: 600,
      withLoss: 0,
      mayHaveLostCommits: 0,
      unusable: [],
    });
  });

  it('would lose acknowledged writes without synchronous=FULL: this test can fail', () => {
    const calls = traced(directory, WRITES, ['synchronous=NORMAL']);
    const found = cutOften(calls, 60, 2);
    expect(found.withLoss).toBeGreaterThan(20);
  });
});
