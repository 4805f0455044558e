import { markdownTable } from '../../../docs/markdown-table.ts';
import { measureBusy } from '../../busy.ts';
import { counted, medianOf, rounded } from '../cells.ts';
import type { Section } from '../section.ts';

const JOBS = {
  refill: 'Refill',
  join: 'Join',
  hints: 'Catching up by hints',
  repair: 'Catching up by anti-entropy',
  trees: 'Tree build after a crash',
  backup: 'Backup',
};

export const background: Section = {
  name: 'background',

  measure: () =>
    measureBusy({
      keys: 100_000,
      missed: 10_000,
      valueBytes: 256,
      rates: ['0', '400'],
      volume: 3_000,
      only: Object.keys(JOBS),
    }),

  tables: (samples) => ({
    background: markdownTable(
      [
        'Rows a second on one node',
        'Idle',
        'Beside 400 requests a second',
        'Their p99, as a ratio to no job',
        'Failures',
      ],
      Object.entries(JOBS).map(([job, title]) => [
        title,
        ...['0 rows a second', '400 rows a second', '400 p99 ratio'].map((figure) =>
          rounded(medianOf(samples, `${job} ${figure}`)),
        ),
        counted(medianOf(samples, `${job} 400 failed`)),
      ]),
    ),
  }),
};
