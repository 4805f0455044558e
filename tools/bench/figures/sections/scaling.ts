import { markdownTable } from '../../../docs/markdown-table.ts';
import { Samples } from '../../runner/rounds.ts';
import { startOnSmallMachines, titleOf } from '../../scaling/small-machines.ts';
import { type Case, type Contender, measureThroughput, nameOf, warmedUp } from '../../scaling/throughput.ts';
import { meanOf, ratioOf, rounded } from '../cells.ts';
import { type Bar, barChart } from '../chart.ts';
import type { Section } from '../section.ts';

const SIZES = [3, 6, 12];
const IOPS = 200;
const ON_DISKS: Case = { limit: { kind: 'iops', iops: IOPS }, kind: 'put', rounds: 3, seconds: 6 };
/**
 * The shares of a core are the largest at which twelve nodes, their coordinator and the clients fit on two cores. They come
 * first, because a node that has met a slow disk reads through other threads for half a minute.
 */
const CASES: readonly Case[] = [
  { limit: { kind: 'cpu', percent: 6 }, kind: 'put', rounds: 5, seconds: 5 },
  { limit: { kind: 'cpu', percent: 4 }, kind: 'get', rounds: 5, seconds: 3 },
  ON_DISKS,
];

export const scaling: Section = {
  name: 'scaling',

  async measure() {
    await using running = new AsyncDisposableStack();
    const contenders: Contender[] = [];
    for (const nodes of SIZES)
      contenders.push(await warmedUp(running.use(await startOnSmallMachines(nodes, IOPS)), nodes));
    const samples = new Samples();
    for (const each of CASES) samples.include(await measureThroughput(contenders, each));
    return samples;
  },

  tables: (samples) => ({
    scaling: markdownTable(
      ['Each node has', 'Requests a second', '3 nodes', '6 nodes', '12 nodes', '12 to 3'],
      CASES.map((each) => {
        // With means, the ratio of all rounds is also the ratio of the bars in the chart.
        const rateOf = (nodes: number) => meanOf(samples, nameOf(nodes, each));
        return [
          titleOf(each.limit),
          `${each.kind}s`,
          ...SIZES.map((nodes) => rounded(rateOf(nodes))),
          ratioOf(samples, nameOf(12, each), nameOf(3, each), rateOf(12) / rateOf(3)),
        ];
      }),
    ),
  }),

  chart(samples) {
    const bars = SIZES.map((nodes): Bar => {
      const value = meanOf(samples, nameOf(nodes, ON_DISKS));
      return { label: `${nodes} nodes`, colour: 'blue', value, text: rounded(value) };
    });
    const title = `Puts a second on SQLite, with each node's disk held to ${IOPS} IOPS`;
    return barChart('Writes grow with the nodes', [{ title, bars }], {
      columns: 1,
      labelWidth: 68,
      textWidth: 56,
    });
  },
};
