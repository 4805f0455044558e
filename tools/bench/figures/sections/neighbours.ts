import { markdownTable } from '../../../docs/markdown-table.ts';
import { measureNeighbours } from '../../neighbours/main.ts';
import { counted, medianOf, rounded, sumOf } from '../cells.ts';
import type { Section } from '../section.ts';

const ROWS = Object.entries({
  puts: '256 clients put',
  batches: '32 send batches of 256 puts',
  listings: '64 list 1,000 values',
  'one-counter': '600 increment one counter',
  transactions: '100 send transactions of 12 keys',
  'large-values': '64 replace values of 256 KiB',
  'three batches': 'Batches, through three coordinators',
});
const OPTIONS = { seconds: 5, rounds: 3 };

export const neighbours: Section = {
  name: 'neighbours',

  async measure() {
    const ofThree = await measureNeighbours(['batches'], { ...OPTIONS, coordinators: 3 });
    const floods = ROWS.map(([flood]) => flood);
    return (await measureNeighbours(floods, { ...OPTIONS, coordinators: 1 })).include(ofThree, 'three ');
  },

  tables: (samples) => ({
    neighbours: markdownTable(
      ['Flood', 'Quiet p50, ms', 'Ratio to idle', 'Quiet p95, ms', 'Quiet failures'],
      ROWS.map(([flood, title]) => [
        title,
        ...['p50Ms', 'toIdle', 'p95Ms'].map((figure) =>
          rounded(medianOf(samples, `${flood} circlet ${figure}`)),
        ),
        counted(sumOf(samples, `${flood} circlet failed`)),
      ]),
    ),
  }),
};
