import { markdownTable } from '../../../docs/markdown-table.ts';
import { measureOnVolumes } from '../../volume/main.ts';
import { counted, medianOf, rounded, roundsOf, sumOf, withRange } from '../cells.ts';
import type { Section } from '../section.ts';

const ROWS = Object.entries({
  'circlet overwrite': 'Overwrites: Circlet',
  'circlet replace': 'with `replace=1`',
  'circlet production': 'with TLS, a token and traces',
  'etcd overwrite': 'Overwrites: etcd',
  'etcd production': 'with TLS and authentication',
  'circlet new-key': 'New keys: Circlet',
  'etcd new-key': 'New keys: etcd',
  'circlet atomic': 'Atomic keys: Circlet',
  'etcd atomic': 'Atomic keys: etcd',
});

export const latency: Section = {
  name: 'latency',

  measure: () =>
    measureOnVolumes(3_000, {
      circlet: true,
      etcd: true,
      only: ['overwrite', 'replace', 'new-key', 'atomic', 'production'],
      keys: 100_000,
      valueBytes: 256,
      clients: 64,
      rate: 600,
      overloadRate: 0,
      warmUp: 4,
      seconds: 6,
      rounds: 3,
    }),

  tables: (samples) => ({
    latency: markdownTable(
      [
        'Load',
        'put p50',
        'put p99',
        'get p50',
        'get p99',
        'Disk operations per put',
        'CPU per request',
        'Failures',
      ],
      ROWS.map(([name, title]) => [
        title,
        ...['put', 'get'].flatMap((kind) => [
          rounded(medianOf(samples, `${name} ${kind} p50`)),
          withRange(roundsOf(samples, `${name} ${kind} p99`)),
        ]),
        // Half of the requests are puts, and the gets find their pages in memory.
        rounded(2 * medianOf(samples, `${name} disk ops`)),
        rounded(medianOf(samples, `${name} µs CPU`) / 1_000),
        counted(sumOf(samples, `${name} failed`)),
      ]),
    ),
  }),
};
