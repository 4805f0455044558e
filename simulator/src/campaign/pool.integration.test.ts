import { existsSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { type PoolOptions, runChunks } from './pool.ts';
import type { SeedRange } from './seed-range.ts';
import type { SeedResult } from './seed-result.ts';

const FAKE = new URL('../../testing/fake-worker.ts', import.meta.url);
const never = new AbortController().signal;

/** Runs the chunks. Returns the results by seed, and the seeds of each finished chunk. */
async function runPool(chunks: readonly SeedRange[], options: Partial<PoolOptions> = {}) {
  const results = new Map<number, SeedResult>();
  const finished: (readonly number[])[] = [];
  await runChunks({
    worker: FAKE,
    jobs: 2,
    chunks,
    seedMaxMs: 60_000,
    stop: never,
    kill: never,
    onChunk: (all) => finished.push(all.map(({ seed }) => seed)),
    ...options,
    onResult: (result) => {
      results.set(result.seed, result);
      options.onResult?.(result);
    },
  });
  return { results, finished: finished.toSorted((a, b) => (a[0] ?? 0) - (b[0] ?? 0)) };
}

describe('the worker pool', () => {
  it('a pool runs every seed of every chunk once', async () => {
    const { results, finished } = await runPool([
      { from: 1, to: 10 },
      { from: 11, to: 13 },
      { from: 20, to: 20 },
    ]);
    expect([...results.keys()].toSorted((a, b) => a - b)).toEqual([
      1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 20,
    ]);
    expect(finished).toEqual([[1, 2, 3, 4, 5, 6, 7, 8, 9, 10], [11, 12, 13], [20]]);
    expect(results.get(12)).toMatchObject({ operations: 100, convergedMs: 120, violations: [] });
  });

  it('a pool reports the first violation of each invariant, and an exception that a seed threw', async () => {
    const { results } = await runPool([{ from: 1003, to: 1005 }]);
    const what = 'key-1 lost a write of seed 1003';
    expect(results.get(1003)?.violations).toEqual([
      { invariant: 'I3', what },
      { invariant: 'I5', what },
    ]);
    expect(results.get(1004)?.violations).toEqual([]);
    expect(results.get(1005)?.violations).toEqual([{ invariant: 'sound', what: 'an internal error' }]);
  });

  it('a pool fails the seed whose worker died, and continues with a new worker', async () => {
    const { results, finished } = await runPool([{ from: 1006, to: 1008 }], { jobs: 1 });
    expect(finished).toEqual([[1006, 1007], [1008]]);
    expect(results.get(1007)?.violations).toEqual([
      { invariant: 'sound', what: 'the process that ran this seed died: SIGABRT' },
    ]);
    expect(results.get(1008)?.violations).toEqual([]);
  });

  it('a pool fails a seed that never ends', async () => {
    const { results } = await runPool([{ from: 1008, to: 1010 }], { seedMaxMs: 2000 });
    expect(results.get(1009)?.violations[0]?.what).toBe(
      'the process that ran this seed died: it did not end within 2 s',
    );
    expect(results.get(1010)?.violations).toEqual([]);
  });

  it('a stopped pool finishes the running seeds and starts no more', async () => {
    const stop = new AbortController();
    const options = { jobs: 1, stop: stop.signal, onResult: () => stop.abort() };
    const { results, finished } = await runPool([{ from: 2001, to: 2100 }], options);
    expect(results.size).toBeLessThan(5);
    expect(finished).toEqual([[...results.keys()]]);
    expect([...results.values()].every(({ violations }) => violations.length === 0)).toBe(true);
  });

  it('a killed pool keeps the finished results and fails no seed', async () => {
    const kill = new AbortController();
    const options = { jobs: 1, kill: kill.signal, onResult: () => kill.abort() };
    const { results, finished } = await runPool([{ from: 2001, to: 2100 }], options);
    expect(results.size).toBeLessThan(5);
    expect(finished).toEqual([[...results.keys()]]);
    expect([...results.values()].every(({ violations }) => violations.length === 0)).toBe(true);
  });

  it('a pool leaves no files of its workers behind', async () => {
    const { results } = await runPool([{ from: 1011, to: 1011 }]);
    const directory = results.get(1011)?.violations[0]?.what ?? '';
    expect(directory).toContain('circlet-sim-');
    expect(existsSync(directory)).toBe(false);
  });

  it('a pool reports why a worker cannot start', async () => {
    const worker = new URL('../../testing/failing-worker.ts', import.meta.url);
    await expect(runPool([{ from: 1, to: 10 }], { worker })).rejects.toThrow(
      'A worker cannot start (exit code 1, TypeError: nothing works here).',
    );
  });
});
