import { expect, it } from 'vitest';
import type { Cycle } from '../effects.ts';
import { JOBS } from '../jobs.ts';
import { BUDGET } from './budget.ts';
import type { JobName } from './job.ts';
import { Runner } from './runner.ts';

const ALL = Object.keys(JOBS) as JobName[];
const NO_LIMITS = { transfer: Number.POSITIVE_INFINITY, repair: Number.POSITIVE_INFINITY };
/** 600 requests a second cause 1,100 disk operations. */
const USUAL = {
  perSecond: 600,
  requestWrites: 1.83,
  iops: 3_000,
  rowMs: 0.02,
  rowReads: 0,
  rowBytes: 400,
  syncMs: 1,
};

/**
 * Runs endless jobs on one thread, as the host would, and measures the last ten of twelve virtual seconds. A request
 * takes 0.2 ms, and a commit group has at most 25. The volume never slows down, so time does not reveal its limit.
 */
function run(names: readonly JobName[], changes: Partial<typeof USUAL> = {}) {
  const { perSecond, requestWrites, iops, rowMs, rowReads, rowBytes, syncMs } = { ...USUAL, ...changes };
  let [nowMs, requestMs, reads, writes, waitMs, busyMs] = [0, 1_000 / perSecond, 0, 0, 0, 0];
  const runner = new Runner(JOBS, NO_LIMITS, { iops, reads: () => reads, writes: () => writes });
  const rates = new Map(names.map((name) => [name, 0]));
  const windows = new Map<number, number>();
  const use = (read: number, written: number) => {
    reads += read;
    writes += written;
    const window = Math.floor(nowMs / 100);
    if (nowMs > 2_000) windows.set(window, (windows.get(window) ?? 0) + read + written);
  };
  let cycle: Cycle = { now: { monoMs: 0, wallMs: 0 }, effects: [] };
  for (const name of names)
    runner.repeat(cycle, name, (_step, size) => {
      const { isWriting, isAppending, rows: layout } = JOBS[name];
      const rows = Math.min(size.rows, Math.ceil(size.bytes / rowBytes));
      const tookMs = rows * rowMs + (isWriting ? syncMs : 0);
      const pages = layout === 'scattered' ? rows : (rows * rowBytes) / 3_000;
      use(rows * rowReads, isWriting ? 2 + pages / (isAppending ? 4 : 1) : 0);
      nowMs += tookMs;
      if (nowMs > 2_000) busyMs += tookMs;
      if (nowMs > 2_000) rates.set(name, (rates.get(name) ?? 0) + rows / 10);
      return { rows, bytes: rows * rowBytes, ...(name === 'sweep' && { rowsWritten: rows }) };
    });
  for (let timer = { id: 0, dueMs: 0 }; nowMs < 12_000;) {
    for (const effect of cycle.effects)
      if (effect.kind === 'schedule' && effect.timer.kind === 'job')
        timer = { id: effect.timer.id, dueMs: cycle.now.monoMs + effect.afterMs };
    nowMs = Math.max(nowMs + 0.001, Math.min(timer.dueMs, requestMs));
    cycle = { now: { monoMs: nowMs, wallMs: 0 }, effects: [] };
    const oldestMs = requestMs;
    for (
      let batch = 0;
      batch < 25 && requestMs <= cycle.now.monoMs;
      batch++, requestMs += 1_000 / perSecond
    ) {
      runner.onRequest(cycle.now.monoMs);
      use(0, requestWrites);
      nowMs += 0.2;
    }
    if (timer.dueMs <= cycle.now.monoMs) runner.onTimer(cycle, timer.id);
    if (nowMs > 2_000 && oldestMs < requestMs) waitMs = Math.max(waitMs, nowMs - oldestMs);
  }
  const peakIops = 10 * Math.max(...windows.values());
  return {
    rates,
    rowsPerSecond: Math.min(...rates.values()),
    waitMs,
    threadShare: busyMs / 10_000,
    peakIops,
  };
}

it.each<[string, readonly JobName[], Partial<typeof USUAL>]>([
  ['a refill', ['transfer'], {}],
  ['a refill of large rows', ['transfer'], { rowBytes: 20_000 }],
  ['a refill on a volume that clients half fill', ['transfer'], { requestWrites: 2.8 }],
  ['a handoff of hints', ['hint_merge'], {}],
  ['a vacuum', ['vacuum'], {}],
  ['a tree build from the cache', ['tree_build'], {}],
  ['a scrub whose misses are fast', ['scrub'], { rowReads: 1 }],
  ['a scrub whose misses take 1 ms', ['scrub'], { rowReads: 1, rowMs: 1 }],
  ['all work at once', ALL, { rowReads: 0.1 }],
])('beside clients, %s takes short steps and leaves the volume room in every 100 ms', (_, names, changes) => {
  const { rowsPerSecond, waitMs, peakIops } = run(names, changes);
  expect(peakIops).toBeLessThan(0.9 * USUAL.iops);
  expect(waitMs).toBeLessThan(names.some((name) => JOBS[name].restoresCopies) ? 7 : 4);
  expect(rowsPerSecond).toBeGreaterThan(20);
});

it.each([0, 2, 130, 600])('a refill takes most of the thread beside %i requests a second', (perSecond) => {
  expect(run(['transfer'], { perSecond }).threadShare).toBeGreaterThan(0.5);
});

it('a job that restores no copies keeps to its share of the thread, unless requests are rare', () => {
  expect(run(['backup']).threadShare).toBeLessThan(1.1 * BUDGET.routineShare);
  expect(run(['backup'], { perSecond: 2 }).threadShare).toBeGreaterThan(0.85);
});

it('a refill does not sit out the pauses of a backup', () => {
  expect(run(['transfer', 'backup']).threadShare).toBeGreaterThan(0.5);
});

it('a slow fsync makes steps longer, so that they still get rows done', () => {
  expect(run(['transfer'], { syncMs: 10, perSecond: 200 }).rowsPerSecond).toBeGreaterThan(2_500);
});

it('a volume with more IOPS speeds up a refill beside clients', () => {
  const rate = (iops: number) => run(['transfer'], { iops, rowBytes: 2_000, rowMs: 0.005 }).rowsPerSecond;
  expect(rate(16_000)).toBeGreaterThan(2 * rate(3_000));
});

it('every job advances while clients saturate the thread and the volume', () => {
  const { rowsPerSecond, threadShare } = run(ALL, { perSecond: 5_000 });
  expect(rowsPerSecond).toBeGreaterThan(0);
  expect(threadShare).toBeLessThan(0.3);
});

it('chores take few of the turns of a job that restores copies on a saturated node', () => {
  const rate = (...chores: JobName[]) =>
    run(['tree_build', ...chores], { perSecond: 5_000 }).rates.get('tree_build')!;
  expect(rate('scrub', 'key_count', 'backup', 'prune')).toBeGreaterThan(0.85 * rate());
});

it('writes pay for an overdue job that restores copies, within its rate limit', () => {
  const cycle: Cycle = { now: { monoMs: 0, wallMs: 0 }, effects: [] };
  const runner = new Runner(JOBS, { ...NO_LIMITS, transfer: 1 }, undefined);
  const done = { hint_merge: 0, scrub: 0, transfer: 0 };
  for (const name of ['hint_merge', 'scrub', 'transfer'] as const)
    runner.repeat(cycle, name, (_step, { rows }) => {
      done[name] += rows;
      return { rows, bytes: 0, transferred: 1_000 };
    });
  const write = (monoMs: number, count: number) => {
    for (let i = 0; i < count; i++) runner.onWrite(monoMs, 100)?.({ ...cycle, now: { monoMs, wallMs: 0 } });
  };
  write(BUDGET.yieldMs, 16);
  expect(done.hint_merge).toBe(0);
  write(100, 160);
  expect(done).toEqual({ hint_merge: 160, scrub: 0, transfer: 18 });
});

it.each(['sweep', 'hint_merge'] as const)(
  '%s keeps up with clients that write more than the stated IOPS allow',
  (name) => {
    expect(run([name], { perSecond: 2_000, rowBytes: 2_000 }).rowsPerSecond).toBeGreaterThan(1_000);
  },
);

it('in a write stall, a writing job waits for its end, and a reading job goes on', () => {
  let isStalled = true;
  const runner = new Runner(JOBS, NO_LIMITS, {
    iops: 3_000,
    reads: () => 0,
    writes: () => 0,
    isStalled: () => isStalled,
  });
  const ran: JobName[] = [];
  let cycle: Cycle = { now: { monoMs: 0, wallMs: 0 }, effects: [] };
  for (const name of ['transfer', 'scrub'] as const) runner.submit(cycle, name, () => void ran.push(name));
  const fireTimers = () => {
    for (let i = 0; i < 5; i++) {
      const timer = cycle.effects.findLast((effect) => effect.kind === 'schedule');
      if (timer?.timer.kind !== 'job') return;
      cycle = { now: { monoMs: cycle.now.monoMs + timer.afterMs, wallMs: 0 }, effects: [] };
      runner.onTimer(cycle, timer.timer.id);
    }
  };
  fireTimers();
  expect(ran).toEqual(['scrub']);
  isStalled = false;
  fireTimers();
  expect(ran).toEqual(['scrub', 'transfer']);
});
