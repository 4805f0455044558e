import { must } from '@circlet/shared/assert.ts';
import type { Samples } from '../runner/rounds.ts';
import { median } from '../runner/statistics.ts';

// The cells of tables. Each throws if its figure was not measured, so that no table shows NaN.

export const roundsOf = (samples: Samples, name: string): readonly number[] =>
  must(samples.get(name), `"${name}" was measured`);

export const medianOf = (samples: Samples, name: string): number => median(roundsOf(samples, name));

export const sumOf = (samples: Samples, ...names: readonly string[]): number =>
  names.flatMap((name) => roundsOf(samples, name)).reduce((sum, figure) => sum + figure, 0);

export const meanOf = (samples: Samples, name: string): number =>
  sumOf(samples, name) / roundsOf(samples, name).length;

/** Two significant digits, or three from 100 on. No measurement here is more precise. */
export function rounded(figure: number): string {
  if (!Number.isFinite(figure)) throw new Error(`a figure is ${figure}`);
  const digits = Math.abs(figure) < 99.5 ? 2 : 3;
  return figure.toLocaleString('en-US', {
    minimumSignificantDigits: digits,
    maximumSignificantDigits: digits,
  });
}

export const counted = (count: number): string => Math.round(count).toLocaleString('en-US');

export const percent = (share: number): string => `${Math.round(100 * share)}%`;

/** The median of the rounds and their range, as in "32 (26–38)". */
export function withRange(rounds: readonly number[], middle = median(rounds)): string {
  return `${rounded(middle)} (${rounded(Math.min(...rounds))}–${rounded(Math.max(...rounds))})`;
}

/** The same for the ratios within each round. */
export function ratioOf(samples: Samples, name: string, base: string, middle?: number): string {
  const bases = roundsOf(samples, base);
  return withRange(
    roundsOf(samples, name).map((figure, round) => figure / (bases[round] ?? Number.NaN)),
    middle,
  );
}
