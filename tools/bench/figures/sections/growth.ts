import { markdownTable } from '../../../docs/markdown-table.ts';
import { Samples } from '../../runner/rounds.ts';
import { measureGrowth } from '../../scaling/growth.ts';
import { type Limit, startOnSmallMachines, titleOf } from '../../scaling/small-machines.ts';
import { counted, medianOf, rounded, sumOf } from '../cells.ts';
import type { Section } from '../section.ts';

const CLIENTS = 1_500;
const LIMITS: readonly Limit[] = [
  { kind: 'iops', iops: 500 },
  { kind: 'cpu', percent: 15 },
];

export const growth: Section = {
  name: 'growth',

  async measure() {
    const samples = new Samples();
    for (const limit of LIMITS) {
      await using cluster = await startOnSmallMachines(
        3,
        limit.kind === 'iops' ? limit.iops : 3_000,
        CLIENTS,
      );
      samples.include(await measureGrowth(cluster, { limit, keys: 20_000, clients: CLIENTS, seconds: 30 }));
    }
    return samples;
  },

  tables: (samples) => ({
    growth: markdownTable(
      [
        'Each node has',
        'Puts a second on 3 nodes',
        'During the move',
        'On 6 nodes',
        'The move takes',
        'Failures other than 429',
      ],
      LIMITS.map((limit) => {
        const of = (figure: string) => medianOf(samples, `${limit.kind} ${figure}`);
        return [
          titleOf(limit),
          rounded(of('before rate')),
          rounded(of('move rate')),
          `${rounded(of('after rate'))} (${rounded(of('after rate') / of('before rate'))}×)`,
          `${rounded(of('move seconds'))} s`,
          counted(
            sumOf(
              samples,
              ...[...samples.keys()].filter((name) => new RegExp(`^${limit.kind} .* failed$`).test(name)),
            ),
          ),
        ];
      }),
    ),
  }),
};
