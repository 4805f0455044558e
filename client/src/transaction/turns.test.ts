import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type Turn, Turns } from './turns.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Each call is named by its keys, which are letters. */
function setUp() {
  const turns = new Turns();
  const begun = new Map<string, Turn>();
  const take = async (keys: string, signal?: AbortSignal) =>
    void begun.set(keys, await turns.take(keys.split(''), signal));
  const after = (ms: number) => vi.advanceTimersByTimeAsync(ms).then(() => [...begun.keys()]);
  return { turns, begun, take, after };
}

it('calls that share a key get their turns in order, and others at once', async () => {
  const { turns, begun, take, after } = setUp();
  for (const keys of ['ab', 'ba', 'a', 'c']) void take(keys);
  expect(await after(0)).toEqual(['ab', 'c']);
  begun.get('ab')?.end();
  expect(await after(0)).toEqual(['ab', 'c', 'ba']);
  begun.get('ba')?.end();
  expect(await after(0)).toEqual(['ab', 'c', 'ba', 'a']);
  expect(['a', 'b'].map((key) => turns.isTaken(key))).toEqual([true, false]);
});

it('a turn ends by itself after a second, and a call that gives up leaves its place', async () => {
  const { take, after } = setUp();
  const stop = new AbortController();
  const [, abandoned] = [take('a'), take('ab', stop.signal), take('ac')];
  stop.abort();
  await expect(abandoned).rejects.toMatchObject({ code: 'aborted' });
  expect(await after(999)).toEqual(['a']);
  expect(await after(1)).toEqual(['a', 'ac']);
});
