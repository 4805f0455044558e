import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { RowPrefetch } from './row-prefetch.ts';
import { SlowReads } from './slow-reads.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function prefetching() {
  const state = { isCached: false, isSlow: true };
  const loads: (() => void)[] = [];
  const released: string[] = [];
  const prefetch = new RowPrefetch(
    { isCached: () => state.isCached, load: () => new Promise((done) => loads.push(done)) },
    { areCommon: () => state.isSlow },
  );
  const admit = (key: string, name = key) =>
    prefetch.admit({ kind: 'read', id: 1, deadlineMs: 0, key: Buffer.from(key), want: 'state' }, () =>
      released.push(name),
    );
  return { prefetch, state, loads, released, admit };
}

it('the loads of rows overlap, and a cached row waits for none of them', async () => {
  const { state, loads, released, admit } = prefetching();
  admit('first');
  admit('second');
  state.isCached = true;
  admit('cached');
  loads[1]?.();
  await vi.advanceTimersByTimeAsync(0);
  expect(released).toEqual(['cached', 'second']);
});

it('requests for one key share a load and keep their order, even if prefetching ends meanwhile', async () => {
  const { prefetch, state, loads, released, admit } = prefetching();
  admit('k', 'first');
  state.isSlow = false;
  expect(prefetch.isActive).toBe(true);
  admit('k', 'second');
  loads.pop()?.();
  await vi.advanceTimersByTimeAsync(0);
  expect(released).toEqual(['first', 'second']);
  expect(loads).toEqual([]);
  expect(prefetch.isActive).toBe(false);
});

it('a joint commit loads all its rows at once, and goes to the node after the last', async () => {
  const { prefetch, loads, released } = prefetching();
  const entries = ['a', 'b'].map((name) => ({ key: Buffer.from(name), state: new Uint8Array(0) }));
  const vote = {
    kind: 'voteAll',
    id: 1,
    deadlineMs: 0,
    key: Buffer.from('a'),
    verdict: 'staged',
    entries,
  } as const;
  prefetch.admit(vote, () => released.push('vote'));
  expect(loads).toHaveLength(2);
  loads[0]?.();
  await vi.advanceTimersByTimeAsync(0);
  expect(released).toEqual([]);
  loads[1]?.();
  await vi.advanceTimersByTimeAsync(0);
  expect(released).toEqual(['vote']);
});

it('at most 1,024 requests wait for the disk, and all go to the node when no load ends', () => {
  const { released, admit } = prefetching();
  vi.advanceTimersByTime(200);
  expect(Array.from({ length: 1_030 }, (_, i) => admit(`${i}`)).indexOf(false)).toBe(1_024);
  vi.advanceTimersByTime(249);
  expect(released).toHaveLength(0);
  vi.advanceTimersByTime(1);
  expect(released).toHaveLength(1_024);
});

/** Records 2,000 reads, of which one in `every` takes a millisecond and reads `blocks` from the disk. */
function afterReads({ every = 10, bytes = 300, blocks = 8, counts = { fsRead: 800, fsWrite: 800 } }) {
  const usage = { ...process.resourceUsage(), ...counts };
  const spy = vi.spyOn(process, 'resourceUsage').mockReturnValue(usage);
  const reads = new SlowReads();
  for (let i = 0; i < 2_000; i++) {
    const isSlow = i % every === 0;
    if (isSlow) usage.fsRead += blocks;
    reads.record(i, i + (isSlow ? 1 : 0.01), bytes);
  }
  spy.mockRestore();
  return reads;
}

it.each([
  [10, 300, true],
  [100, 300, false],
  [1, 500_000, false],
])(
  'if one in %i reads of %i bytes takes a millisecond, slow reads count as common: %s',
  (every, bytes, isCommon) => {
    const reads = afterReads({ every, bytes });
    expect(reads.areCommon(2_000)).toEqual(isCommon);
    expect(reads.areCommon(40_000)).toBe(false);
  },
);

it('reads that wait for a CPU, and not for the disk, do not start prefetching', () => {
  expect(afterReads({ blocks: 0 }).areCommon(2_000)).toBe(false);
});

it('slow reads start prefetching on a system that does not count disk operations', () => {
  const reads = afterReads({ blocks: 0, counts: { fsRead: 0, fsWrite: 0 } });
  expect(reads.areCommon(2_000)).toBe(true);
});
