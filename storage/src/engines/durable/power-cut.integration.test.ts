import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { cases } from '@circlet/shared/testing/cases.ts';
import { describe, expect, it } from 'vitest';
import { checkLog, storedWrites } from '../../../testing/durable/committer.ts';
import {
  afterCut,
  joinSplitCalls,
  type TracedCall,
  restore,
  traced,
} from '../../../testing/durable/power-cut.ts';
import { works } from '../../../testing/durable/programs.ts';
import { ENGINES, type TestedEngine } from '../../../testing/durable/engines.ts';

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

/** Cuts the power after random ones of the calls that `isTried` selects, from the first acknowledgement on. */
function simulatePowerCuts(
  { file, open }: TestedEngine,
  calls: readonly TracedCall[],
  images: number,
  seed: number,
  isTried: (call: TracedCall, index: number) => boolean = () => true,
): PowerCutResults {
  const prng = new Prng(seed);
  const first = calls.findIndex(isAck);
  const cuts = calls.flatMap((call, i) => (i >= first && isTried(call, i) ? [i + 1] : []));
  const unusable: string[] = [];
  let withLoss = 0;
  let mayHaveLostCommits = 0;
  for (let i = 0; i < images; i++) {
    const cut = must(cuts[Math.floor(prng.next() * cuts.length)], 'a call is selected');
    const data = join(directory, 'image');
    restore(data, afterCut(calls, cut, prng));
    const acked = calls.slice(0, cut).flatMap((call) => (call.kind === 'ack' ? [call.write] : []));
    try {
      const store = open(join(data, file));
      const stored = storedWrites(store, WRITES);
      if (stored.size > 0) checkLog(store, stored);
      if (store.mayHaveLostCommits) mayHaveLostCommits++;
      store.close();
      if (acked.some((write) => !stored.has(write))) withLoss++;
    } catch (error) {
      unusable.push(`cut ${cut}: ${String(error)}`);
    }
  }
  return { images, withLoss, mayHaveLostCommits, unusable };
}

const canTrace = works('power cuts are not simulated', 'strace', '-V');

describe.skipIf(!canTrace).each(ENGINES)('a power cut under $name', (engine) => {
  const folder = (name: string) => join(directory, engine.name, name);

  it.each([
    ['blocking', cases(600)],
    ['background', cases(200)],
  ] as const)(
    'a power cut at any moment neither loses nor corrupts a write acknowledged after a %s sync',
    (sync, images) => {
      const calls = traced(folder(sync), engine.file, WRITES, sync);
      expect(calls.filter(isAck)).toHaveLength(WRITES);
      expect(simulatePowerCuts(engine, calls, images, 1)).toEqual({ images, ...INTACT });
    },
  );

  it('a power cut loses no write and no name while the store merges its parts, or stops cleanly', () => {
    const calls = traced(folder('merging'), engine.file, WRITES, 'background', 'merging');
    expect(calls.filter(isAck)).toHaveLength(WRITES);
    expect(
      calls.some(
        (call) =>
          call.kind === 'write' && (call.bytes.includes('TABLE name_runs') || call.file.endsWith('.sst')),
      ),
    ).toBe(true);
    const images = cases(200);
    expect(simulatePowerCuts(engine, calls, images, 3)).toEqual({ images, ...INTACT });
    // A torn write is most likely to do harm in the files that describe the others.
    const isTorn = (call: TracedCall) => call.kind === 'write' && /MANIFEST|log-end/.test(call.file);
    expect(simulatePowerCuts(engine, calls, images, 5, isTorn)).toEqual({ images, ...INTACT });
    const lastAck = calls.findLastIndex(isAck);
    const inStop = simulatePowerCuts(engine, calls, images / 2, 4, (_, i) => i >= lastAck);
    expect(inStop).toEqual({ images: images / 2, ...INTACT });
  });

  it('negative control: a power cut loses acknowledged writes that were not synced', () => {
    const calls = traced(folder('never'), engine.file, WRITES, 'never');
    const found = simulatePowerCuts(engine, calls, cases(60), 2, isAck);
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
