import { markdownTable } from '../../../docs/markdown-table.ts';
import { measureWatches } from '../../peers/main.ts';
import { storesOf } from '../../peers/stores.ts';
import { medianOf, rounded } from '../cells.ts';
import type { Section } from '../section.ts';

const ROWS = Object.entries({
  'sent put to event, p50, ms': 'From sending a put to its event, p50 in ms',
  'sent put to event, p99, ms': 'The same, p99',
  '1,000 watchers: sent put to last event, p50, ms':
    'From sending a put to the last of 1,000 watchers, p50 in ms',
  'handovers of a lock a second, 4 workers': 'Handovers of a lock a second, among 4 workers',
  'handovers of a lock a second, 64 workers': 'The same among 64',
});
const OPTIONS = { clients: 64, keys: 1, operations: 9_000, valueBytes: 256, rounds: 3 };

export const watches: Section = {
  name: 'watches',

  measure: async () =>
    (await measureWatches(storesOf({ etcd: true }, OPTIONS.clients, 'load'), () => true, OPTIONS)).samples,

  tables: (samples) => ({
    watches: markdownTable(
      ['Figure', 'Circlet', 'etcd'],
      ROWS.map(([name, title]) => [
        title,
        ...['circlet', 'etcd'].map((store) => rounded(medianOf(samples, `${store} ${name}`))),
      ]),
    ),
  }),
};
