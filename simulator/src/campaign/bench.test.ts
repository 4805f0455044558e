import { expect, it } from 'vitest';
import { bench } from './bench.ts';
import { fakeOutcome, fakePlan } from '../../testing/fakes.ts';

const HOUR_MS = 3_600_000;

function runBench(virtualMs: number): { readonly passed: boolean; readonly text: string } {
  const lines: string[] = [];
  const passed = bench(
    fakePlan,
    ({ seed }) => ({ ...fakeOutcome(seed), virtualMs }),
    (line) => lines.push(line),
  );
  return { passed, text: lines.join('\n') };
}

it('the benchmark fails when the simulation is too slow, and prints the minimum', () => {
  const slow = runBench(0);
  expect(slow.passed).toBe(false);
  expect(slow.text).toContain('This is too slow: the minimum is 4.');
  const fast = runBench(1_000 * HOUR_MS);
  expect(fast.passed).toBe(true);
  expect(fast.text).not.toContain('too slow');
});
