import { markdownTable } from '../../../docs/markdown-table.ts';
import { circletTarget } from '../../peers/circlet.ts';
import { startEtcd } from '../../peers/etcd.ts';
import { measureRequests } from '../../peers/main.ts';
import { BenchCluster } from '../../runner/cluster.ts';
import { medianOf, ratioOf, rounded } from '../cells.ts';
import type { Section } from '../section.ts';

const OPTIONS = { clients: 64, keys: 2_000, operations: 8_000, valueBytes: 256, rounds: 5 };
const TITLES = { circlet: 'Three nodes', six: 'Six nodes', etcd: 'etcd' };

const circletOn = (name: string, storage: number) => async () =>
  circletTarget(name, await BenchCluster.start(OPTIONS.clients, { storage }));
const isChosen = (name: string) => name === 'transaction' || name === 'lone-transaction';

/** Three nodes commit jointly, and six nearly always in two phases. */
export const transactions: Section = {
  name: 'transactions',

  async measure() {
    return (
      await measureRequests([circletOn('circlet', 3), circletOn('six', 6), startEtcd], isChosen, OPTIONS)
    ).samples;
  },

  tables: (samples) => ({
    transactions: markdownTable(
      ['A transaction of three keys', 'CPU, ms', 'To etcd', 'A second', "One caller's p50, ms"],
      Object.entries(TITLES).map(([store, title]) => [
        title,
        rounded(medianOf(samples, `${store} transaction`) / 1_000),
        store === 'etcd' ? '' : ratioOf(samples, `${store} transaction`, 'etcd transaction'),
        rounded(medianOf(samples, `${store} transaction, rate`)),
        rounded(medianOf(samples, `${store} lone-transaction`)),
      ]),
    ),
  }),
};
