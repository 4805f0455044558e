import { expect, it } from 'vitest';
import { bench } from './bench.ts';
import { fakeOutcome, fakePlan } from '../../testing/fakes.ts';

const HOUR_MS = 3_600_000;

function benched(virtualMs: number): { readonly well: boolean; readonly text: string } {
  const lines: string[] = [];
  const well = bench(
    fakePlan,
    ({ seed }) => ({ ...fakeOutcome(seed), virtualMs }),
    (line) => lines.push(line),
  );
  return { well, text: lines.join('\n') };
}

it('a simulation that is too slow for campaigns fails, and says what is wanted', () => {
  const slow = benched(0);
  expect(slow.well).toBe(false);
  expect(slow.text).toContain('That is too slow: it should be 4.');
  const fast = benched(1_000 * HOUR_MS);
  expect(fast.well).toBe(true);
  expect(fast.text).not.toContain('too slow');
});
