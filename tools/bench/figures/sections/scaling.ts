import { must } from '@circlet/shared/assert.ts';
import { markdownTable } from '../../../docs/markdown-table.ts';
import { findProgram } from '../../../scripts/ensure-programs.ts';
import { circletTarget } from '../../peers/circlet.ts';
import { startEtcd } from '../../peers/etcd.ts';
import { Samples } from '../../runner/rounds.ts';
import { startOnSmallMachines, titleOf } from '../../scaling/small-machines.ts';
import {
  type Case,
  type Contender,
  measureThroughput,
  nameOf,
  OVERLOAD_CLIENTS,
  warmedUp,
} from '../../scaling/throughput.ts';
import { counted, meanOf, medianOf, ratioOf, rounded, sumOf } from '../cells.ts';
import { type Bar, barChart } from '../chart.ts';
import type { Section } from '../section.ts';

const SIZES = [3, 6, 12];
const IOPS = 200;
const DISK = { kind: 'iops', iops: IOPS } as const;
/**
 * The shares of a core are the largest at which twelve nodes, their coordinator and the clients fit on two cores. They come
 * first, because a node that has met a slow disk reads through other threads for half a minute.
 */
const CASES: readonly Case[] = [
  { limit: { kind: 'cpu', percent: 6 }, kind: 'put', rounds: 9, seconds: 5 },
  { limit: { kind: 'cpu', percent: 6 }, kind: 'atomic', rounds: 9, seconds: 5 },
  { limit: { kind: 'cpu', percent: 4 }, kind: 'get', rounds: 9, seconds: 3 },
  { limit: DISK, kind: 'put', rounds: 3, seconds: 6 },
  { limit: DISK, kind: 'atomic', rounds: 3, seconds: 6 },
  { limit: DISK, kind: 'get', rounds: 3, seconds: 6 },
];

function requestsOf({ limit, kind }: Case): string {
  return { put: 'puts', atomic: 'atomic writes', get: limit.kind === 'iops' ? 'gets from disk' : 'gets' }[
    kind
  ];
}

export const scaling: Section = {
  name: 'scaling',

  async measure() {
    await using running = new AsyncDisposableStack();
    const contenders: Contender[] = [];
    for (const nodes of SIZES) {
      const cluster = await startOnSmallMachines(nodes, IOPS, OVERLOAD_CLIENTS);
      contenders.push(await warmedUp(running.use(await circletTarget('circlet', cluster)), nodes));
    }
    const etcd = running.use(await startEtcd(must(findProgram('etcd'), 'etcd is installed')));
    contenders.push(await warmedUp(etcd, 3));
    const samples = new Samples();
    for (const each of CASES) samples.include(await measureThroughput(contenders, each));
    return samples;
  },

  tables: (samples) => ({
    scaling: markdownTable(
      ['Each node has', 'Requests a second', '3 nodes', '6 nodes', '12 nodes', '12 to 3', 'etcd, 3 members'],
      CASES.map((each) => {
        // With means, the ratio of all rounds is also the ratio of the bars in the chart.
        const rateOf = (nodes: number) => meanOf(samples, nameOf('circlet', nodes, each));
        const ofEtcd = nameOf('etcd', 3, each);
        return [
          titleOf(each.limit),
          requestsOf(each),
          ...SIZES.map((nodes) => rounded(rateOf(nodes))),
          ratioOf(samples, nameOf('circlet', 12, each), nameOf('circlet', 3, each), rateOf(12) / rateOf(3)),
          samples.has(ofEtcd) ? rounded(meanOf(samples, ofEtcd)) : '',
        ];
      }),
    ),
    saturation: markdownTable(
      ['Each node has', 'Nodes', 'Puts a second', 'Responses of 429', 'Other failures'],
      CASES.filter(({ kind }) => kind === 'put').flatMap((puts) =>
        SIZES.map((nodes) => {
          const name = nameOf('circlet', nodes, puts);
          const alike = CASES.filter(({ limit }) => limit.kind === puts.limit.kind);
          return [
            titleOf(puts.limit),
            `${nodes}`,
            rounded(medianOf(samples, `${name} overloaded`)),
            counted(sumOf(samples, `${name} refused`)),
            counted(sumOf(samples, ...alike.map((each) => `${nameOf('circlet', nodes, each)} failed`))),
          ];
        }),
      ),
    ),
  }),

  chart(samples) {
    const barOf = (name: string, label: string, colour: Bar['colour']): readonly Bar[] =>
      samples.has(name)
        ? [{ label, colour, value: meanOf(samples, name), text: rounded(meanOf(samples, name)) }]
        : [];
    const panels = CASES.map((each) => ({
      title: `${titleOf(each.limit)} each: ${requestsOf(each)}`,
      bars: [
        ...SIZES.flatMap((nodes) => barOf(nameOf('circlet', nodes, each), `${nodes} nodes`, 'blue')),
        ...barOf(nameOf('etcd', 3, each), 'etcd, 3', 'amber'),
      ],
    }));
    return barChart('Requests a second, with a small machine for each node', panels, {
      columns: 3,
      labelWidth: 68,
      textWidth: 56,
    });
  },
};
