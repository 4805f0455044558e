import { markdownTable } from '../../../docs/markdown-table.ts';
import { measureNeighbours } from '../../neighbours/main.ts';
import { counted, medianOf, rounded, sumOf } from '../cells.ts';
import { type Bar, barChart } from '../chart.ts';
import type { Section } from '../section.ts';

const FLOODS = Object.entries({
  puts: '256 clients put',
  batches: '32 send batches of 256 puts',
  listings: '64 list 1,000 values',
  'one-counter': '600 increment one counter',
  'one-key': '600 replace one key',
  'one-item': '600 order one item',
  transactions: '100 send transactions of 12 keys',
  'large-values': '64 replace values of 256 KiB',
});
const THREE_COORDINATORS = Object.entries({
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
      [...FLOODS, ...THREE_COORDINATORS].map(([flood, title]) => [
        title,
        ...['p50Ms', 'toIdle', 'p95Ms'].map((figure) =>
          rounded(medianOf(samples, `${flood} circlet ${figure}`)),
        ),
        counted(sumOf(samples, `${flood} circlet failed`)),
      ]),
    ),
  }),

  chart(samples) {
    const barOf = (label: string, name: string, colour: Bar['colour']): Bar => {
      const value = medianOf(samples, name);
      return { label, colour, value, text: `${rounded(value)} ms` };
    };
    const bars = [
      barOf('No flood', 'puts circlet idleMs', 'dim'),
      ...FLOODS.map(([flood, title]) => barOf(title, `${flood} circlet p50Ms`, 'blue')),
    ];
    return barChart(
      'A quiet application beside a flood',
      [{ title: "Median latency of the quiet application's requests", bars }],
      {
        columns: 1,
        labelWidth: 230,
        textWidth: 60,
      },
    );
  },
};
