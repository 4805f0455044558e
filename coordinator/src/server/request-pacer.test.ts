import { setImmediate as iteration } from 'node:timers/promises';
import { afterEach, expect, it, vi } from 'vitest';
import { Admission } from '../core/admission/admission.ts';
import { RequestPacer } from './request-pacer.ts';

afterEach(() => void vi.useRealTimers());

function rig(requestsMax = Number.POSITIVE_INFINITY) {
  vi.useFakeTimers({ toFake: ['performance'] });
  const count = new Admission({ requestsMax });
  const pacer = new RequestPacer(count);
  const started: number[] = [];
  let sent = 0;
  const send = (times = 1) => {
    for (let i = 0; i < times; i++) {
      const n = sent++;
      pacer.enqueue(() => started.push(n));
    }
  };
  return { pacer, count, begun: started, ask: send };
}

it('requests wait while each iteration of the event loop accepts a connection, and then begin in order', async () => {
  const { pacer, begun: started, ask: send } = rig();
  send();
  for (let i = 0; i < 3; i++) {
    pacer.onConnection();
    send();
    await iteration();
  }
  expect(started).toEqual([0]);
  await iteration();
  send();
  expect(started).toEqual([0, 1, 2, 3, 4]);
});

it('connections that never stop arriving hold requests for a second at most', async () => {
  const { pacer, begun: started, ask: send } = rig();
  pacer.onConnection();
  send(500);
  await iteration();
  vi.advanceTimersByTime(1_000);
  pacer.onConnection();
  await iteration();
  expect(started).toHaveLength(500);
});

it('a burst of requests starts 128 at a time, in order', async () => {
  const { begun: started, ask: send } = rig();
  send(300);
  expect(started).toHaveLength(128);
  await iteration();
  expect(started).toHaveLength(256);
  await iteration();
  expect(started).toEqual(Array.from({ length: 300 }, (_, n) => n));
});

it('waiting requests count against --requests-max, and a request over the limit does not wait behind them', async () => {
  const { count, begun: started, ask: send } = rig(100);
  send(128 + 100);
  expect(started).toHaveLength(128);
  expect(count.isFull).toBe(true);
  send();
  expect(started.at(-1)).toBe(228);
  await iteration();
  expect(started).toHaveLength(229);
  expect(count.isFull).toBe(false);
});

it('no more than 8,192 requests wait, however many arrive', () => {
  const { pacer, begun: started, ask: send } = rig();
  pacer.onConnection();
  send(50_000);
  expect(50_000 - started.length).toBeLessThanOrEqual(8_192);
  expect(started).toEqual(started.map((_, n) => n));
});
