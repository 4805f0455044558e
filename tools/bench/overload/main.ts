import { parseArgs } from 'node:util';
import { cpuUs } from '../cpu.ts';
import { startCappedCluster } from './capped-cluster.ts';
import { flood } from './flood.ts';
import { type Load, LOADS } from './loads.ts';

/**
 * Goodput and memory under overload. Each load runs with 64 clients and then with its full number, on one
 * cluster.
 *
 *    npm run bench:overload -- [--seconds 15] [--impatient] [--uncapped] [LOAD...]
 */
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string', default: '15' },
    impatient: { type: 'boolean', default: false },
    uncapped: { type: 'boolean', default: false },
  },
});
const seconds = Number(values.seconds);
if (!(seconds > 0)) throw new Error(`--seconds: expected a positive number, not "${values.seconds}"`);
const names = LOADS.map(({ name }) => name);
const unknown = positionals.find((name) => !names.includes(name));
if (unknown !== undefined) throw new Error(`there is no load "${unknown}"; there are ${names.join(', ')}`);

const row = (...cells: readonly (string | number)[]) => process.stdout.write(`| ${cells.join(' | ')} |\n`);
const formatStatuses = (statuses: Readonly<Record<number, number>>) =>
  Object.entries(statuses)
    .map(([status, count]) => `${count} x ${status}`)
    .join(', ');

const capped = await startCappedCluster(!values.uncapped);
try {
  if (capped.uncapped !== undefined) process.stdout.write(`No memory cgroups: ${capped.uncapped}\n`);
  const columns = [
    'load',
    'clients',
    'goodput to 64 clients',
    'the same per server CPU second',
    'responses at 64 clients',
    'responses',
    '429 p50, ms',
    'new connection, longest ms',
    'peak RSS coordinator / storage / NATS, MiB',
    'node statuses',
    'log lines',
  ];
  row(...columns);
  row(...columns.map(() => '---'));
  const options = { port: capped.port, seconds, isImpatient: values.impatient };
  const run = async (load: Load) => {
    const beforeUs = cpuUs(capped.cluster.pids());
    const result = await flood(load, options);
    // Goodput per CPU time is less sensitive to other work on the machine than goodput per second.
    return { ...result, perCpu: result.good / (cpuUs(capped.cluster.pids()) - beforeUs) };
  };
  for (const load of LOADS.filter(({ name }) => positionals.length === 0 || positionals.includes(name))) {
    const few = await run({ ...load, clients: 64 });
    const linesBefore = capped.logLines();
    const many = await run(load);
    row(
      load.name,
      load.clients,
      load.isStalled ? '' : (many.goodput / few.goodput).toFixed(2),
      load.isStalled ? '' : (many.perCpu / few.perCpu).toFixed(2),
      formatStatuses(few.statuses),
      formatStatuses(many.statuses),
      many.refusalMs?.toFixed(0) ?? '',
      many.newConnectionMs.toFixed(0),
      Object.values(capped.peaks()).join(' / '),
      [...new Set([...few.nodeStatuses, ...many.nodeStatuses])].join(', '),
      capped.logLines() - linesBefore,
    );
  }
} finally {
  await capped.down();
}
