import { beforeEach, describe, expect, it } from 'vitest';
import type { Step } from '../effects.ts';
import { RefillScheduler } from './refill-scheduler.ts';

describe('refills, on both sides', () => {
  let steps: RefillScheduler;
  let turn: Step;
  let done: string[];

  beforeEach(() => {
    steps = new RefillScheduler(1024 * 1024);
    turn = { now: { monoMs: 10_000, wallMs: 0 }, effects: [] };
    done = [];
  });

  const ask = (node: string, what = node) => steps.submit(turn, node, () => void done.push(what));
  const step = (lateMs: number) => steps.runSlice(turn, turn.now.monoMs - lateMs);

  it('stand still while requests wait, and go on a little when that does not end', () => {
    step(100);
    ask('b');
    for (let ms = 0; ms < 900; ms += 50) {
      expect(done).toEqual([]);
      turn = { ...turn, now: { monoMs: turn.now.monoMs + 50, wallMs: 0 } };
      step(100);
    }
    expect(done).toEqual(['b']);
    step(0);
    ask('b');
    expect(done).toEqual(['b', 'b']);
  });

  it('take turns, and each node has one question waiting: its last', () => {
    for (const what of ['first', 'second']) ask('b', what);
    ask('c');
    step(0);
    expect(done).toEqual(['second', 'c']);
  });

  it('make up for what was sent too much, at the rate that is set, and then rest', () => {
    step(0);
    steps.budget.bytes = -100 * 1024;
    ask('b');
    let waited = 0;
    for (; done.length === 0; waited++) step(0);
    expect(waited * 25).toBe(100);
    turn.effects.length = 0;
    step(0);
    expect(turn.effects).toEqual([]);
  });
});
