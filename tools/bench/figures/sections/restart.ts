import { markdownTable } from '../../../docs/markdown-table.ts';
import { measureRestart } from '../../restart.ts';
import { counted, medianOf, percent, rounded } from '../cells.ts';
import type { Section } from '../section.ts';

const PHASES = Object.entries({ before: 'running', away: 'stopped', back: 'catching up' });

export const restart: Section = {
  name: 'restart',

  measure: () => measureRestart({ keys: 512_000, away: 60, rate: 450 }, 'circlet'),

  tables: (samples) => ({
    restart: markdownTable(
      ['The node is', 'Seconds', 'p99, ms', 'Failed requests', 'Machine idle'],
      PHASES.map(([phase, title]) => {
        const figure = (name: string) => medianOf(samples, `${phase} ${name}`);
        return [
          title,
          counted(figure('seconds')),
          rounded(figure('p99Ms')),
          counted(figure('failures')),
          percent(figure('idleShare')),
        ];
      }),
    ),
  }),
};
