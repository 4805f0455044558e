import { must } from '@circlet/shared/assert.ts';
import { markdownTable } from '../../../docs/markdown-table.ts';
import { findProgram } from '../../../scripts/ensure-programs.ts';
import { circletTarget } from '../../peers/circlet.ts';
import { startEtcd } from '../../peers/etcd.ts';
import { Samples } from '../../runner/rounds.ts';
import { type Limit, startOnSmallMachines, titleOf } from '../../scaling/small-machines.ts';
import { KINDS, measureThroughput, OVERLOAD_CLIENTS } from '../../scaling/throughput.ts';
import { counted, medianOf, rounded, sumOf } from '../cells.ts';
import { type Bar, barChart } from '../chart.ts';
import type { Section } from '../section.ts';

const SIZES = [3, 6, 12];
const IOPS = 200;
/** Twelve nodes, their coordinator and the clients must fit on two cores. */
const LIMITS: readonly Limit[] = [
  { kind: 'iops', iops: IOPS },
  { kind: 'cpu', percent: 4 },
];
const OPTIONS = { limits: LIMITS, rounds: 3, seconds: 4 };
const TITLES = { put: 'puts', get: 'gets', atomic: 'atomic writes' };

const CASES = LIMITS.flatMap((limit) =>
  KINDS.map((kind) => ({
    machine: titleOf(limit),
    requests: limit.kind === 'iops' && kind === 'get' ? 'gets from disk' : TITLES[kind],
    nameOf: (store: string, nodes: number) => `${store} ${nodes} ${limit.kind} ${kind}`,
  })),
);

export const scaling: Section = {
  name: 'scaling',

  async measure() {
    const samples = new Samples();
    for (const nodes of SIZES) {
      await using target = await circletTarget(
        'circlet',
        await startOnSmallMachines(nodes, IOPS, OVERLOAD_CLIENTS),
      );
      samples.include(await measureThroughput(target, nodes, OPTIONS));
    }
    await using etcd = await startEtcd(must(findProgram('etcd'), 'etcd is installed'));
    return samples.include(await measureThroughput(etcd, 3, OPTIONS));
  },

  tables: (samples) => ({
    scaling: markdownTable(
      ['Each node has', 'Requests a second', '3 nodes', '6 nodes', '12 nodes', '12 to 3', 'etcd, 3 members'],
      CASES.map(({ machine, requests, nameOf }) => {
        const rateOf = (nodes: number) => medianOf(samples, nameOf('circlet', nodes));
        const etcd = samples.has(nameOf('etcd', 3)) ? rounded(medianOf(samples, nameOf('etcd', 3))) : '';
        return [
          machine,
          requests,
          ...SIZES.map((nodes) => rounded(rateOf(nodes))),
          `${rounded(rateOf(12) / rateOf(3))}×`,
          etcd,
        ];
      }),
    ),
    saturation: markdownTable(
      ['Each node has', 'Nodes', 'Puts a second', 'Responses of 429', 'Other failures'],
      LIMITS.flatMap((limit) =>
        SIZES.map((nodes) => {
          const name = `circlet ${nodes} ${limit.kind}`;
          return [
            titleOf(limit),
            `${nodes}`,
            rounded(medianOf(samples, `${name} put overloaded`)),
            counted(sumOf(samples, `${name} put refused`)),
            counted(sumOf(samples, ...KINDS.map((kind) => `${name} ${kind} failed`))),
          ];
        }),
      ),
    ),
  }),

  chart(samples) {
    const barOf = (name: string, label: string, colour: Bar['colour']): readonly Bar[] =>
      samples.has(name)
        ? [{ label, colour, value: medianOf(samples, name), text: rounded(medianOf(samples, name)) }]
        : [];
    const panels = CASES.map(({ machine, requests, nameOf }) => ({
      title: `${machine} each: ${requests}`,
      bars: [
        ...SIZES.flatMap((nodes) => barOf(nameOf('circlet', nodes), `${nodes} nodes`, 'blue')),
        ...barOf(nameOf('etcd', 3), 'etcd, 3', 'amber'),
      ],
    }));
    return barChart('Requests a second, with a small machine for each node', panels, {
      columns: 3,
      labelWidth: 68,
      textWidth: 56,
    });
  },
};
