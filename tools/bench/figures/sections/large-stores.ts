import { markdownTable } from '../../../docs/markdown-table.ts';
import { measureScale } from '../../scale.ts';
import { ratioOf } from '../cells.ts';
import type { Section } from '../section.ts';

export const largeStores: Section = {
  name: 'large-stores',

  measure: () =>
    measureScale({
      small: 100_000,
      large: 3_000_000,
      operations: 5_000,
      newKeys: 12_000,
      rounds: 3,
      randomNames: true,
    }),

  tables: (samples) => ({
    'large-stores': markdownTable(
      ['Among 3,000,000 keys, as a ratio to 100,000', 'CPU', 'Bytes written'],
      Object.entries({ get: 'A get', put: 'An overwrite', 'new key': 'A new key' }).map(([kind, title]) => [
        title,
        ratioOf(samples, `large ${kind} CPU`, `small ${kind} CPU`),
        kind === 'get' ? '' : ratioOf(samples, `large ${kind} bytes`, `small ${kind} bytes`),
      ]),
    ),
  }),
};
