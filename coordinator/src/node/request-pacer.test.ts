import { setImmediate as iteration } from 'node:timers/promises';
import { afterEach, expect, it, vi } from 'vitest';
import { RequestCount } from '../service/request-count.ts';
import { RequestPacer } from './request-pacer.ts';

afterEach(() => void vi.useRealTimers());

function rig(requestsMax = Number.POSITIVE_INFINITY) {
  vi.useFakeTimers({ toFake: ['performance'] });
  const count = new RequestCount(requestsMax);
  const pacer = new RequestPacer(count);
  const begun: number[] = [];
  let asked = 0;
  const ask = (times = 1) => {
    for (let i = 0; i < times; i++) {
      const n = asked++;
      pacer.enqueue(() => begun.push(n));
    }
  };
  return { pacer, count, begun, ask };
}

it('requests wait while each iteration of the event loop accepts a connection, and then begin in order', async () => {
  const { pacer, begun, ask } = rig();
  ask();
  for (let i = 0; i < 3; i++) {
    pacer.onConnection();
    ask();
    await iteration();
  }
  expect(begun).toEqual([0]);
  await iteration();
  ask();
  expect(begun).toEqual([0, 1, 2, 3, 4]);
});

it('connections that never stop arriving hold requests for a second at most', async () => {
  const { pacer, begun, ask } = rig();
  pacer.onConnection();
  ask(500);
  await iteration();
  vi.advanceTimersByTime(1_000);
  pacer.onConnection();
  await iteration();
  expect(begun).toHaveLength(500);
});

it('a crowd of requests begins 128 at a time, in order', async () => {
  const { begun, ask } = rig();
  ask(300);
  expect(begun).toHaveLength(128);
  await iteration();
  expect(begun).toHaveLength(256);
  await iteration();
  expect(begun).toEqual(Array.from({ length: 300 }, (_, n) => n));
});

it('requests that wait count against --requests-max, and one beyond it does not wait behind them', async () => {
  const { count, begun, ask } = rig(100);
  ask(128 + 100);
  expect([begun.length, count.isFull]).toEqual([128, true]);
  ask();
  expect(begun.at(-1)).toBe(228);
  await iteration();
  expect([begun.length, count.isFull]).toEqual([229, false]);
});

it('no more than 8,192 requests wait, however many are pipelined', () => {
  const { pacer, begun, ask } = rig();
  pacer.onConnection();
  ask(50_000);
  expect(50_000 - begun.length).toBeLessThanOrEqual(8_192);
  expect(begun).toEqual(begun.map((_, n) => n));
});
