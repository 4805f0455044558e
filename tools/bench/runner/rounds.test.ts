import { expect, it } from 'vitest';
import { runRounds } from './rounds.ts';

it.each([
  [[1.2], '1.20 (one round: uncertainty unknown)'],
  [[1.2, 0.8, 1], '1.00 (0.80 to 1.20, 75 % confidence)'],
  [[5, 1, 4, 2, 3], '3.00 (1.00 to 5.00, 93 % confidence)'],
  [[1, 2, 3, 4, 5, 6, 7, 8, 9, 10], '5.50 (2.00 to 9.00, 97 % confidence)'],
  [[1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11], '6.00 (3.00 to 9.00, 93 % confidence)'],
])(
  'rounds with the ratios %j are summed up as %s, whatever the warm-up measured',
  async (ratios, summary) => {
    const samples = await runRounds(
      ratios.length,
      async (each, round) => {
        each.add('other', 10 + round);
        each.add('own', (10 + round) * (ratios[round] ?? 100));
      },
      1,
    );
    expect(samples.ratio('own', 'other')).toBe(summary);
  },
);
