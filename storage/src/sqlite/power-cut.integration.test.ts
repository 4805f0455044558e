import { join } from 'node:path';
import { Prng } from '@circlet/shared/prng.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { cases } from '@circlet/shared/testing/cases.ts';
import { describe, expect, it } from 'vitest';
import { storedWrites } from '../../testing/sqlite/committer.ts';
import {
  afterCut,
  joinSplitCalls,
  type TracedCall,
  restore,
  traced,
} from '../../testing/sqlite/power-cut.ts';
import { works } from '../../testing/sqlite/programs.ts';
import { SqliteStore } from './sqlite-store.ts';

const WRITES = 120;

const directory = temporaryFolder();

const isAck = (call: TracedCall) => call.kind === 'ack';
const INTACT = { withLoss: 0, mayHaveLostCommits: 0, unusable: [] };

interface PowerCutResults {
  readonly images: number;
  /** Images in which an acknowledged write was missing. */
  readonly withLoss: number;
  /** Images whose WAL was reported as truncated. */
  readonly mayHaveLostCommits: number;
  /** Images that did not open although a write had been acknowledged. */
  readonly unusable: readonly string[];
}

/** Cuts the power at random calls after the one at `first`, which is the first acknowledgement by default. */
function simulatePowerCuts(
  calls: readonly TracedCall[],
  images: number,
  seed: number,
  first = calls.findIndex(isAck),
): PowerCutResults {
  const prng = new Prng(seed);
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
      const stored = storedWrites(store, WRITES);
      if (store.mayHaveLostCommits) mayHaveLostCommits++;
      store.close();
      if (acked.some((write) => !stored.has(write))) withLoss++;
    } catch (error) {
      unusable.push(`cut ${cut}: ${String(error)}`);
    }
  }
  return { images, withLoss, mayHaveLostCommits, unusable };
}

describe.skipIf(!works('power cuts are not simulated', 'strace', '-V'))('a power cut', () => {
  it.each([
    ['blocking', cases(600)],
    ['background', cases(200)],
  ] as const)(
    'a power cut at any moment neither loses nor corrupts a write acknowledged after a %s sync',
    (sync, images) => {
      const calls = traced(join(directory, sync), WRITES, sync);
      expect(calls.filter(isAck)).toHaveLength(WRITES);
      expect(simulatePowerCuts(calls, images, 1)).toEqual({ images, ...INTACT });
    },
  );

  it('a power cut loses no write and no name while runs of names are merged, or applied by a clean stop', () => {
    const calls = traced(join(directory, 'merging'), WRITES, 'background', 'merging');
    expect(calls.filter(isAck)).toHaveLength(WRITES);
    expect(calls.some((call) => call.kind === 'write' && call.bytes.includes('TABLE name_runs'))).toBe(true);
    const images = cases(200);
    expect(simulatePowerCuts(calls, images, 3)).toEqual({ images, ...INTACT });
    const inStop = simulatePowerCuts(calls, images / 2, 4, calls.findLastIndex(isAck));
    expect(inStop).toEqual({ images: images / 2, ...INTACT });
  });

  it('negative control: a power cut loses acknowledged writes that were not synced', () => {
    const calls = traced(join(directory, 'never'), WRITES, 'never');
    const found = simulatePowerCuts(calls, cases(60), 2);
    expect(found.withLoss).toBeGreaterThan(cases(20));
  });
});

it('a traced call that another thread interrupts is read as one call', () => {
  const lines = [
    '7 fdatasync(3<wal> <unfinished ...>',
    '8 write(4<pipe>) = 8',
    '7 <... fdatasync resumed>) = 0',
  ];
  expect(joinSplitCalls(lines)).toEqual(['8 write(4<pipe>) = 8', '7 fdatasync(3<wal>) = 0']);
});
