import { markdownTable } from '../../../docs/markdown-table.ts';
import { measureRequests } from '../../peers/main.ts';
import { storesOf } from '../../peers/stores.ts';
import type { Samples } from '../../runner/rounds.ts';
import { medianOf, ratioOf, rounded } from '../cells.ts';
import type { Section } from '../section.ts';

/** The title of a row, its workload, and etcd's if that is another. */
type Row = readonly [title: string, workload: string, ofEtcd?: string];

const COSTS: readonly Row[] = [
  ['put', 'put'],
  ['put with `replace=1`', 'replace', 'put'],
  ['put in a batch of 64', 'batch-put', 'put'],
  ['put of 64 KiB', 'large-put'],
  ['get', 'get'],
  ['get in a batch of 64', 'batch-get', 'get'],
  ['get of 64 KiB', 'large-get'],
  ['compare-and-set of an atomic key', 'cas'],
  ['get of an atomic key', 'atomic-get'],
  ['transaction that sets three keys', 'transaction'],
];
const LONE: readonly Row[] = [
  ['Median latency of a lone put, ms', 'lone-put'],
  ['Median latency of a lone transaction of three keys, ms', 'lone-transaction'],
];
const CONTENDED: readonly Row[] = [
  ['increment one counter', 'counter'],
  ['put three of ten keys in a transaction', 'contended-puts'],
  ['increment three of ten keys in a transaction', 'contended-increments'],
];
const OPTIONS = { clients: 64, keys: 20_000, operations: 6_000, valueBytes: 256, rounds: 3 };

const isChosen = (name: string) =>
  [...COSTS, ...LONE, ...CONTENDED].some(([, workload]) => workload === name);

const ratioToEtcd = (samples: Samples, [, workload, ofEtcd = workload]: Row) =>
  ratioOf(samples, `circlet ${workload}`, `etcd ${ofEtcd}`);

function besideEtcd(samples: Samples, title: string, rows: readonly Row[]): string {
  return markdownTable(
    [title, 'Circlet', 'etcd', 'Ratio to etcd'],
    rows.map((row) => [
      row[0],
      ...['circlet', 'etcd'].map((store) => rounded(medianOf(samples, `${store} ${row[1]}`))),
      ratioToEtcd(samples, row),
    ]),
  );
}

export const cost: Section = {
  name: 'cost',

  async measure() {
    return (await measureRequests(storesOf({ etcd: true }, OPTIONS.clients, 'load'), isChosen, OPTIONS))
      .samples;
  },

  tables: (samples) => ({
    cost: markdownTable(
      ['CPU in ms', 'All nodes', 'Coordinator', 'NATS', 'Total', 'Ratio to etcd'],
      COSTS.map((row) => [
        row[0],
        ...[', CPU of storage', ', CPU of coordinator', ', CPU of nats', ''].map((part) =>
          rounded(medianOf(samples, `circlet ${row[1]}${part}`) / 1_000),
        ),
        ratioToEtcd(samples, row),
      ]),
    ),
    lone: besideEtcd(samples, 'One client', LONE),
    contended: besideEtcd(samples, 'Operations a second, when 64 clients', CONTENDED),
  }),
};
