import { beforeEach, describe, expect, it } from 'vitest';
import type { Step } from '../effects.ts';
import { ClientActivity } from '../transfer/client-activity.ts';
import { RefillScheduler } from './refill-scheduler.ts';

describe('the refill scheduler', () => {
  let scheduler: RefillScheduler;
  let clients: ClientActivity;
  let step: Step;
  let done: string[];

  beforeEach(() => {
    clients = new ClientActivity();
    scheduler = new RefillScheduler({ busy: 1024 * 1024, idle: Number.POSITIVE_INFINITY }, clients);
    step = { now: { monoMs: 10_000, wallMs: 0 }, effects: [] };
    done = [];
  });

  const submit = (node: string, label = node) => scheduler.submit(step, node, () => void done.push(label));
  const runIdleSlice = (lateMs: number) => scheduler.runSlice(step, step.now.monoMs - lateMs);
  const runSlice = (lateMs: number) => {
    clients.onRequest(step.now.monoMs);
    runIdleSlice(lateMs);
  };

  it('an idle node runs refill jobs without a limit, and stops at the first client request', () => {
    runIdleSlice(100);
    scheduler.budget.transferred(1e6, 1e9);
    submit('b');
    clients.onRequest(step.now.monoMs);
    submit('c');
    expect(done).toEqual(['b']);
    runSlice(0);
    expect(done).toEqual(['b', 'c']);
  });

  it('refill jobs pause while slices run late, but are not starved indefinitely', () => {
    runSlice(100);
    submit('b');
    for (let ms = 0; ms < 900; ms += 50) {
      expect(done).toEqual([]);
      step = { ...step, now: { monoMs: step.now.monoMs + 50, wallMs: 0 } };
      runSlice(100);
    }
    expect(done).toEqual(['b']);
    runSlice(0);
    submit('b');
    expect(done).toEqual(['b', 'b']);
  });

  it("jobs run in order, and a node's newer job replaces its waiting one", () => {
    for (const label of ['first', 'second']) submit('b', label);
    submit('c');
    runSlice(0);
    expect(done).toEqual(['second', 'c']);
  });

  it('the scheduler repays an overdraft at the configured rate and then goes idle', () => {
    runSlice(0);
    scheduler.budget.bytes = -100 * 1024;
    submit('b');
    let waited = 0;
    for (; done.length === 0; waited++) runSlice(0);
    expect(waited * 25).toBe(100);
    step.effects.length = 0;
    runSlice(0);
    expect(step.effects).toEqual([]);
  });
});
