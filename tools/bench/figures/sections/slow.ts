import { markdownTable } from '../../../docs/markdown-table.ts';
import { measureSlowNode } from '../../peers/slow-node.ts';
import { runRounds } from '../../runner/rounds.ts';
import { counted, medianOf, rounded, sumOf } from '../cells.ts';
import type { Section } from '../section.ts';

const ROUNDS = 3;
const OPTIONS = { etcd: true, rate: 200, seconds: 8, warmUp: 10_000, rest: 12 };
const ROWS = Object.entries({
  healthy: 'is healthy',
  traced: 'has `strace` attached',
  'syncs of 100 ms': 'has that, and syncs of 100 ms',
  'stopped for 80 ms in 100': 'is stopped for 80 ms in every 100',
  killed: 'is killed',
});
/** The title of a column, its process and its request. */
const COLUMNS = [
  ['Circlet: put', 'circlet, node', 'put'],
  ['Get', 'circlet, node', 'get'],
  ['Transaction', 'circlet, node', 'transaction'],
  ["etcd's put: follower", 'etcd, follower', 'put'],
  ['Leader', 'etcd, leader', 'put'],
] as const;

export const slow: Section = {
  name: 'slow',

  measure: () =>
    runRounds(ROUNDS, async (samples) => {
      for (const [name, figures] of await measureSlowNode(OPTIONS))
        for (const figure of figures) samples.add(name, figure);
    }),

  tables: (samples) => ({
    slow: markdownTable(
      ['One storage process', ...COLUMNS.map(([title]) => title), 'Failed: Circlet', 'etcd'],
      ROWS.map(([fault, title]) => [
        title,
        ...COLUMNS.map(([, victim, request]) =>
          ['p90', 'p99']
            .map((figure) => rounded(medianOf(samples, `${victim} ${fault}, ${request} ${figure}`)))
            .join(' / '),
        ),
        counted(sumOf(samples, `circlet, node ${fault}, failed`)),
        counted(sumOf(samples, `etcd, follower ${fault}, failed`, `etcd, leader ${fault}, failed`)),
      ]),
    ),
  }),
};
