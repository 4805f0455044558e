import { Argument, Command } from 'commander';
import { aboveZero } from '../runner/flags.ts';
import { tablePrinter } from '../runner/report.ts';
import { peaksOf, startCappedCluster } from './capped-cluster.ts';
import { type FloodResult, flood } from './flood.ts';
import { type Load, LOADS } from './loads.ts';

type Options = { seconds: number; impatient?: true; uncapped?: true };

/** Goodput and memory under overload. Each load runs with 64 clients and then with its full number, on one cluster. */
export const preset = new Command('overload')
  .addArgument(new Argument('[loads...]', 'loads to run').choices(LOADS.map(({ name }) => name)))
  .option('--seconds <n>', 'length of each flood', aboveZero, 15)
  .option('--impatient', 'ignore Retry-After, and retry at once')
  .option('--uncapped', 'run the processes without memory limits')
  .action(async (names: readonly string[], { seconds, impatient, uncapped }: Options) => {
    if (!(seconds > 0)) throw new Error('--seconds must be a positive number');
    await using running = new AsyncDisposableStack();
    const cluster = await startCappedCluster(running, !uncapped);
    const run = async (load: Load) => {
      const beforeUs = cluster.cpuUs;
      const result = await flood(cluster, load, { seconds, isImpatient: impatient === true });
      // Goodput per CPU time is less sensitive to other work on the machine than goodput per second.
      return { ...result, perCpu: result.good / (cluster.cpuUs - beforeUs) };
    };
    const printRow = tablePrinter(14);
    for (const load of LOADS.filter(({ name }) => names.length === 0 || names.includes(name))) {
      const few = await run({ ...load, clients: 64 });
      const linesBefore = cluster.logOf('coordinator-0').length;
      const many = await run(load);
      printRow({
        load: load.name,
        clients: load.clients,
        'goodput to 64 clients': load.isStalled ? '' : (many.goodput / few.goodput).toFixed(2),
        'the same per server CPU second': load.isStalled ? '' : (many.perCpu / few.perCpu).toFixed(2),
        '429 p50, ms': many.refusalMs ?? '',
        'new connection, longest ms': many.newConnectionMs,
        'peak RSS coordinator / storage / NATS, MiB': Object.values(peaksOf(cluster)).join(' / '),
        'log lines': cluster.logOf('coordinator-0').length - linesBefore,
        'node statuses': [...new Set([...few.nodeStatuses, ...many.nodeStatuses])].join(', '),
        'responses at 64 clients': responsesOf(few),
        responses: responsesOf(many),
      });
    }
  });

function responsesOf({ statuses }: FloodResult): string {
  return Object.entries(statuses)
    .map(([status, count]) => `${count} x ${status}`)
    .join(', ');
}
