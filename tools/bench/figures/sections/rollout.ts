import { markdownTable } from '../../../docs/markdown-table.ts';
import { Samples } from '../../runner/rounds.ts';
import { measureRollout } from '../../volume/rollout.ts';
import { counted, medianOf, percent, rounded, sumOf } from '../cells.ts';
import type { Section } from '../section.ts';

/** The example of docs/operations/sizing.md, at a tenth of its load and IOPS. */
const EXAMPLE = { nodes: 6, coordinators: 3, zones: 3, perSecond: 300 };
const ENGINES = [
  { engine: 'sqlite', title: 'SQLite', iops: 400 },
  { engine: 'rocksdb', title: 'RocksDB', iops: 300 },
];

export const rollout: Section = {
  name: 'rollout',

  async measure() {
    const samples = new Samples();
    for (const { engine, iops } of ENGINES)
      samples.include(await measureRollout({ ...EXAMPLE, engine, iops }), `${engine} `);
    return samples;
  },

  tables: (samples) => ({
    rollout: markdownTable(
      ['Engine', 'IOPS in use', 'p99, ms', 'Rollout, s', 'Its p99, ms', 'Failed requests'],
      ENGINES.map(({ engine, title, iops }) => {
        const figure = (name: string) => medianOf(samples, `${engine} ${name}`);
        const total = (name: string) =>
          counted(sumOf(samples, `${engine} before ${name}`, `${engine} rolling ${name}`));
        return [
          title,
          `${percent(figure('before iopsShare'))} of ${iops}`,
          ...['before p99Ms', 'rolling seconds', 'rolling p99Ms'].map((name) => rounded(figure(name))),
          `${total('failures')} of ${total('requests')}`,
        ];
      }),
    ),
  }),
};
