import { expect, it } from 'vitest';
import type { Step } from '../effects.ts';
import { Pacer } from './pacer.ts';

/**
 * Runs an endless job for ten seconds on one thread, as the host would. A request arrives every `everyMs` and
 * takes 0.2 ms, and a commit group has at most 25. Returns the rows done, and the longest wait of a request in the
 * second half.
 */
function run(rowMs: number, syncMs: number, everyMs: number) {
  const pacer = new Pacer(Number.POSITIVE_INFINITY);
  let [nowMs, requestMs, rows, waitMs] = [0, everyMs, 0, 0];
  let step: Step = { now: { monoMs: 0, wallMs: 0 }, effects: [] };
  pacer.repeat(step, 'job', 'merge', (_step, size) => {
    nowMs += syncMs + size.rows * rowMs;
    rows += size.rows;
    return { rows: size.rows, bytes: 0 };
  });
  while (nowMs < 10_000) {
    const [effect] = step.effects;
    if (effect?.kind !== 'schedule' || effect.timer.kind !== 'pace') throw new Error('the pacer stopped');
    step = { now: { monoMs: nowMs, wallMs: 0 }, effects: [] };
    const oldestMs = requestMs;
    for (let batch = 0; batch < 25 && requestMs <= step.now.monoMs; batch++, requestMs += everyMs) {
      pacer.onRequest(step.now.monoMs);
      nowMs += 0.2;
    }
    pacer.onTimer(step, effect.timer.id);
    if (nowMs > 5_000 && oldestMs < requestMs) waitMs = Math.max(waitMs, nowMs - oldestMs);
  }
  return { rows, waitMs };
}

it.each([
  { rowMs: 0.005, syncMs: 0.1 },
  { rowMs: 0.02, syncMs: 1 },
  { rowMs: 0.1, syncMs: 1 },
  { rowMs: 0.02, syncMs: 10 },
])(
  'beside requests, bulk work keeps half its rate in short steps ($rowMs ms a row, $syncMs ms a sync)',
  ({ rowMs, syncMs }) => {
    const busy = run(rowMs, syncMs, 5);
    expect(busy.rows).toBeGreaterThan(run(rowMs, syncMs, Number.POSITIVE_INFINITY).rows / 2);
    expect(busy.waitMs).toBeLessThan(1.2 * Math.max(1.5 + syncMs, 2.5 * syncMs));
  },
);

it('bulk work makes progress on a saturated node, and takes little of its time', () => {
  const share = (run(0.02, 0, 0.2).rows * 0.02) / 10_000;
  expect(share).toBeGreaterThan(0.01);
  expect(share).toBeLessThan(0.15);
});
