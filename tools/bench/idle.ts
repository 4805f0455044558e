import { randomBytes } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { must } from '@circlet/shared/assert.ts';
import { Command } from 'commander';
import { BenchCluster } from './runner/cluster.ts';
import { residentMiB } from './runner/cpu.ts';
import { againstOption, checkoutsOf, positive } from './runner/flags.ts';
import { measureAndPrint } from './runner/load.ts';
import { print } from './runner/report.ts';
import { inTurn, runRounds } from './runner/rounds.ts';

type Options = Record<'seconds' | 'operations' | 'rounds', number> & { against?: string };

const CLIENTS = 64;
const KEYS = 10_000;
const WARM_UPS = 3;

/** A coordinator's CPU for a put after an idle time, as a ratio to before, and its memory. Each round has new clusters. */
export const preset = new Command('idle')
  .option('--seconds <n>', 'the idle time', positive, 120)
  .option('--operations <n>', 'puts in each phase', positive, 20_000)
  .option('--rounds <n>', 'repetitions', positive, 3)
  .addOption(againstOption)
  .action(async (options: Options) => {
    const checkouts = checkoutsOf(options);
    const figures = await runRounds(options.rounds, async (samples, round) => {
      await using running = new AsyncDisposableStack();
      const clusters = new Map<string, BenchCluster>();
      for (const { name, root } of inTurn(round, checkouts))
        clusters.set(name, running.use(await BenchCluster.start(CLIENTS, { root })));
      const putAll = async (phase: string) => {
        for (const [name, cluster] of clusters)
          samples.add(`${name} ${phase}`, await coordinatorUs(`${name} ${phase}`, cluster, options));
      };
      for (let i = 0; i < WARM_UPS; i++) await putAll('warm-up');
      await putAll('before');
      await setTimeout(1_000 * options.seconds);
      for (const [name, { servers }] of clusters)
        samples.add(`${name} MiB`, residentMiB(must(servers.coordinator[0], 'a coordinator')));
      await putAll('after');
    });
    for (const { name } of checkouts) {
      print(
        `${name}: CPU after the idle time, to before: ${figures.ratio(`${name} after`, `${name} before`)}`,
      );
      print(`${name}: MiB while idle: ${figures.spread(`${name} MiB`)}`);
    }
  });

async function coordinatorUs(title: string, cluster: BenchCluster, { operations }: Options): Promise<number> {
  const value = randomBytes(256);
  const run = (client: number, n: number) => cluster.put(client, n % KEYS, value);
  const { cpuUsByRole } = await measureAndPrint(title, cluster.servers, {
    clients: CLIENTS,
    operations,
    run,
  });
  return must(cpuUsByRole['coordinator'], 'the CPU of each role');
}
