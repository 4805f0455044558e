import { markdownTable } from '../../../docs/markdown-table.ts';
import { measureNeighbours } from '../../neighbours/main.ts';
import { median } from '../../runner/statistics.ts';
import { counted, medianOf, rounded, roundsOf, sumOf } from '../cells.ts';
import { type Bar, barChart } from '../chart.ts';
import type { Section } from '../section.ts';

const ROWS = Object.entries({
  puts: '256 clients put',
  batches: '32 send batches of 256 puts',
  listings: '64 list 1,000 values',
  'one-counter': '600 increment one counter',
  'one-key': '600 replace one key',
  'one-item': '600 order one item',
  transactions: '100 send transactions of 12 keys',
  'large-values': '64 replace values of 256 KiB',
  'three batches': 'Batches, through three coordinators',
  'one of three batches': 'Batches, through one of the three',
});
const OPTIONS = { seconds: 5, rounds: 3 };

export const neighbours: Section = {
  name: 'neighbours',

  async measure() {
    const ofThree = { ...OPTIONS, coordinators: 3 };
    return (await measureNeighbours([], { ...OPTIONS, coordinators: 1 }))
      .include(await measureNeighbours(['batches'], ofThree), 'three ')
      .include(await measureNeighbours(['batches'], { ...ofThree, throughOne: true }), 'one of three ');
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

  chart(samples) {
    const idle = ROWS.flatMap(([flood]) => roundsOf(samples, `${flood} circlet idleMs`));
    const bars = [
      barOf('No flood', median(idle), 'dim'),
      ...ROWS.map(([flood, title]) => barOf(title, medianOf(samples, `${flood} circlet p50Ms`), 'blue')),
    ];
    return barChart(
      'A quiet application beside a flood',
      [{ title: "Median latency of the quiet application's requests", bars }],
      {
        columns: 1,
        labelWidth: 250,
        textWidth: 60,
      },
    );
  },
};

function barOf(label: string, ms: number, colour: Bar['colour']): Bar {
  return { label, colour, value: ms, text: `${rounded(ms)} ms` };
}
