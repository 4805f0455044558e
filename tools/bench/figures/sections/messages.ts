import { markdownTable } from '../../../docs/markdown-table.ts';
import { countMessages } from '../../messages.ts';
import { Samples } from '../../runner/rounds.ts';
import { medianOf } from '../cells.ts';
import type { Section } from '../section.ts';

const SIZES = [3, 30, 99];
const ROWS = Object.entries({
  put: 'A put',
  get: 'A get',
  miss: 'A get of a missing key',
  'first atomic write': "An atomic key's first write",
  'atomic write': 'A later one',
  'page of 10 keys': 'A page of 10 keys',
  'start of a prefix watch': 'The start of a prefix watch',
  'idle node, per second': 'The background of an idle node, per second',
  'writing node, per second': 'That of a node that writes',
});

export const messages: Section = {
  name: 'messages',

  async measure() {
    const samples = new Samples();
    for (const nodes of SIZES)
      for (const row of countMessages(nodes, { keys: 200, seconds: 5 }))
        for (const figure of ['messages', 'crossings'])
          samples.add(`${nodes} ${row['traffic']} ${figure}`, Number(row[figure]));
    return samples;
  },

  tables: (samples) => ({
    messages: markdownTable(
      ['Messages (between zones)', ...SIZES.map((nodes) => `${nodes} nodes`), '99, with a zone down'],
      ROWS.map(([traffic, title]) => [
        title,
        ...[...SIZES.map((nodes) => `${nodes} healthy`), '99 zone down'].map((cluster) => {
          const of = (figure: string) => medianOf(samples, `${cluster}: ${traffic} ${figure}`);
          return `${of('messages')} (${of('crossings')})`;
        }),
      ]),
    ),
  }),
};
