import { markdownTable } from '../../../docs/markdown-table.ts';
import { peaksOf, startCappedCluster } from '../../overload/capped-cluster.ts';
import { flood } from '../../overload/flood.ts';
import { LOADS } from '../../overload/loads.ts';
import { print } from '../../runner/report.ts';
import { Samples } from '../../runner/rounds.ts';
import { counted, medianOf, rounded } from '../cells.ts';
import type { Section } from '../section.ts';

const TITLES: Readonly<Record<string, string>> = {
  connections: '4,000 clients put 256 B',
  'put-512k': '1,000 put 512 KiB',
  'get-512k': '1,000 get 512 KiB',
  mixed: '1,000 mix large puts, gets, batches and listings',
};
const SECONDS = 8;

export const overload: Section = {
  name: 'overload',

  async measure() {
    await using running = new AsyncDisposableStack();
    const cluster = await startCappedCluster(running);
    const samples = new Samples();
    for (const load of LOADS.filter(({ name }) => name in TITLES)) {
      print(`flooding with ${load.name}`);
      const few = await flood(cluster, { ...load, clients: 64 }, { seconds: SECONDS });
      const { goodput, statuses } = await flood(cluster, load, { seconds: SECONDS });
      const failed = Object.entries(statuses).filter(([status]) => !/^(?:20\d|300|429)$/.test(status));
      const figures = {
        goodput: goodput / few.goodput,
        failed: failed.reduce((sum, [, count]) => sum + count, 0),
        ...peaksOf(cluster),
      };
      for (const [name, figure] of Object.entries(figures)) samples.add(`${load.name} ${name}`, figure);
    }
    return samples;
  },

  tables: (samples) => ({
    overload: markdownTable(
      ['Load', 'Throughput, to 64 clients', 'Failures other than 429', "Coordinator's peak, MiB", "A node's"],
      Object.entries(TITLES).map(([load, title]) => [
        title,
        rounded(medianOf(samples, `${load} goodput`)),
        ...['failed', 'coordinator', 'storage'].map((figure) =>
          counted(medianOf(samples, `${load} ${figure}`)),
        ),
      ]),
    ),
  }),
};
