import { markdownTable } from '../../../docs/markdown-table.ts';
import { measureRequests } from '../../peers/main.ts';
import { STEADY_PER_SECOND } from '../../peers/workloads.ts';
import type { Samples } from '../../runner/rounds.ts';
import { medianOf, percent, ratioOf, rounded, roundsOf } from '../cells.ts';
import type { Section } from '../section.ts';
import { STORES, startersOf } from '../stores.ts';

const WORKLOADS = {
  put: 'Put',
  get: 'Get',
  cas: 'Compare-and-set of an atomic key',
  'large-put': 'Put of 64 KiB',
};
const OPTIONS = { clients: 64, keys: 20_000, operations: 4_000, valueBytes: 256, rounds: 5 };
const NAMES = Object.keys(STORES);

const isChosen = (name: string) => name in WORKLOADS || name === 'steady';
const cpuMs = (samples: Samples, name: string) => rounded(medianOf(samples, name) / 1_000);

export const cost: Section = {
  name: 'cost',

  async measure() {
    return (await measureRequests(startersOf(OPTIONS.clients), isChosen, OPTIONS)).samples;
  },

  tables: (samples) => ({
    throughput: markdownTable(
      ['Requests a second', ...Object.values(STORES)],
      Object.entries(WORKLOADS).map(([workload, title]) => [
        title,
        ...NAMES.map((store) => rounded(medianOf(samples, `${store} ${workload}, rate`))),
      ]),
    ),
    latency: markdownTable(
      [`At ${STEADY_PER_SECOND} requests a second`, 'p50, ms', 'p99, ms', 'CPU for each, ms', 'Machine idle'],
      Object.entries(STORES).map(([store, title]) => [
        title,
        ...['p50', 'p99'].map((figure) => rounded(medianOf(samples, `${store} steady, ${figure}`))),
        cpuMs(samples, `${store} steady`),
        percent(medianOf(samples, `${store} steady, idle`)),
      ]),
    ),
    cost: markdownTable(
      ['CPU in ms', ...Object.values(STORES), 'SQLite to etcd', 'RocksDB to SQLite'],
      Object.entries({ ...WORKLOADS, load: 'Put of a new key, just after the start' }).map(
        ([workload, title]) => [
          title,
          ...NAMES.map((store) => cpuMs(samples, `${store} ${workload}`)),
          ratio(samples, `circlet ${workload}`, `etcd ${workload}`),
          ratio(samples, `rocksdb ${workload}`, `circlet ${workload}`),
        ],
      ),
    ),
    roles: markdownTable(
      ['CPU in ms, on SQLite', 'All nodes', 'Coordinator', 'NATS'],
      Object.entries({ put: 'Put', get: 'Get', steady: 'Either, in the quiet cluster' }).map(
        ([workload, title]) => [
          title,
          ...['storage', 'coordinator', 'nats'].map((role) =>
            cpuMs(samples, `circlet ${workload}, CPU of ${role}`),
          ),
        ],
      ),
    ),
  }),
};

function ratio(samples: Samples, name: string, base: string): string {
  const isSingle = roundsOf(samples, name).length === 1;
  return isSingle ? rounded(medianOf(samples, name) / medianOf(samples, base)) : ratioOf(samples, name, base);
}
