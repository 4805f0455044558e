import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { markdownTable } from '../../../docs/markdown-table.ts';
import { ROOT } from '../../../docs/repository-files.ts';
import { anonymousMiB, cpuUs, residentMiB } from '../../runner/cpu.ts';
import { Samples } from '../../runner/rounds.ts';
import { counted, medianOf, rounded } from '../cells.ts';
import type { Section } from '../section.ts';
import { STORES, startersOf } from '../stores.ts';

const SETTLE_MS = 10_000;
const MEASURE_MS = 10_000;

export const idle: Section = {
  name: 'idle',

  async measure() {
    // A process that runs from the sources also holds a TypeScript parser, which no image does.
    execFileSync('npm', ['run', '--silent', 'build'], { cwd: ROOT, stdio: 'inherit' });
    const samples = new Samples();
    for (const start of startersOf(1, {}, join(ROOT, 'dist'))) {
      await using target = await start();
      const pids = Object.values(target.servers).flat();
      const total = (mibOf: (pid: number) => number) => pids.reduce((sum, pid) => sum + mibOf(pid), 0);
      await setTimeout(SETTLE_MS);
      const beforeUs = cpuUs(pids);
      await setTimeout(MEASURE_MS);
      samples.addAll(target.name, {
        processes: pids.length,
        resident: total(residentMiB),
        anonymous: total(anonymousMiB),
        cores: (cpuUs(pids) - beforeUs) / 1_000 / MEASURE_MS,
      });
    }
    return samples;
  },

  tables: (samples) => ({
    idle: markdownTable(
      ['An empty, idle cluster', 'Processes', 'Resident, MiB', 'Not shared, MiB', 'Cores'],
      Object.entries(STORES).map(([store, title]) => [
        title,
        ...['processes', 'resident', 'anonymous'].map((name) =>
          counted(medianOf(samples, `${store} ${name}`)),
        ),
        rounded(medianOf(samples, `${store} cores`)),
      ]),
    ),
  }),
};
