import { rmSync } from 'node:fs';
import { resolve } from 'node:path';
import { Command } from 'commander';
import { refuseRepeatedSelectors } from '@circlet/shared/api/repeated-options.ts';
import { fileErrorText } from '@circlet/shared/io/file-errors.ts';
import { type Command as ControlCommand, isUp, sendControl, serveControl } from './control.ts';
import { prepareDataDirectory } from './data-directory.ts';
import { untilJoinable } from './joinable.ts';
import { planLayout, PortTaken } from './layout.ts';
import { findNatsServer, NATS_SERVER_MISSING } from './nats-server.ts';
import { Supervisor } from './supervisor.ts';
import { environmentWarnings, shapeWarnings } from './up-warnings.ts';
import { allowedHostsOption } from './option-parser.ts';
import { wholeNumber } from './whole-number.ts';

/** `npm run cluster`: a cluster of real processes over real NATS servers on this machine. */
const print = (text: string) => process.stdout.write(`${text}\n`);
const warn = (text: string) => process.stderr.write(`cluster: warning: ${text}\n`);

interface UpOptions {
  readonly data: string;
  readonly storage: number;
  readonly coordinators: number;
  readonly nats: number;
  readonly zones: number;
  readonly port: number;
  readonly replicas: number;
  readonly vnodes: number;
  readonly reconcilers?: string;
  readonly allowedHosts?: readonly string[];
}

async function up(options: UpOptions, parsed: Command): Promise<void> {
  const natsServer = findNatsServer();
  if (natsServer === undefined) throw new Error(NATS_SERVER_MISSING);
  for (const warning of environmentWarnings(process.env)) warn(warning);
  const dataDir = resolve(options.data);
  prepareDataDirectory(dataDir);
  if (await isUp(dataDir))
    throw new Error(`a cluster is already up in ${dataDir}: stop it first, or choose another --data`);
  rmSync(resolve(dataDir, 'cluster.json'), { force: true });
  const reconcilers = options.reconcilers === undefined ? undefined : resolve(options.reconcilers);
  const env = { CIRCLET_ALLOWED_HOSTS: options.allowedHosts?.join(',') ?? '' };
  const layout = await planLayout({ ...options, dataDir, reconcilers, env });
  const supervisor = new Supervisor(layout, natsServer);
  process.once('exit', () => supervisor.killAll());
  let stopping: Promise<void> | undefined;
  const stop = () => {
    stopping ??= supervisor.down().then(() => process.exit(0));
  };
  // Pods have process groups of their own, so the SIGHUP of a closed terminal does not reach them either.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, stop);
  const control = await serveControl(dataDir, async (command, name) => {
    if (command !== 'add-storage') return supervisor[command](name);
    await supervisor.addStorage(name);
    return untilJoinable(layout.coordinators[0]?.adminPort ?? 0, name);
  });
  control.unref();
  try {
    await supervisor.up();
  } catch (error) {
    // Pods that a signal stopped while they were starting did not fail.
    if (stopping === undefined) throw error;
  }
  if (stopping !== undefined) return;
  const { actualShape } = supervisor;
  const isGiven = (flag: string) => parsed.getOptionValueSource(flag) === 'cli';
  for (const warning of actualShape === undefined ? [] : shapeWarnings(layout, actualShape, isGiven))
    warn(warning);
  const urls = layout.coordinators.map(({ port }) => `http://127.0.0.1:${port}`).join(' and ');
  // Scripts wait for "ready" on stdout, so the line for people goes to stderr.
  process.stderr.write(`Circlet is serving at ${urls}, with logs in ${dataDir}/logs. Ctrl-C stops it.\n`);
  print('ready');
}

const program = new Command('cluster').description('Run a Circlet cluster of real processes on this machine');

program
  .command('up')
  .description(
    'start a cluster and run until Ctrl-C; prints "ready" and writes DIR/cluster.json once it serves requests',
  )
  .requiredOption('--data <dir>', 'directory for data, logs and cluster.json')
  .option('--storage <n>', 'storage nodes', wholeNumber(1, 64), 3)
  .option('--coordinators <n>', 'coordinators, on consecutive ports', wholeNumber(1, 16), 1)
  .option('--nats <n>', 'NATS servers', wholeNumber(1, 5), 1)
  .option('--zones <n>', 'zones to spread the processes over', wholeNumber(1, 16), 1)
  .option('--port <n>', 'port of the first coordinator', wholeNumber(1, 65_000), 8080)
  .option('--replicas <n>', 'copies of every key in a new cluster', wholeNumber(1, 7), 3)
  .option('--vnodes <n>', 'vnodes of the ring, a power of two', wholeNumber(1, 4096), 256)
  .option('--reconcilers <dir>', 'modules that merge concurrent values (docs/concepts/reconciliation.md)')
  .addOption(allowedHostsOption())
  .action(up);

const verbs: Readonly<Record<ControlCommand, string>> = {
  start: 'start a stopped process on its existing data; returns when it is ready',
  stop: 'stop a process with SIGTERM; returns when it has exited',
  kill: 'kill a process with SIGKILL',
  drain:
    'make a storage node leave the cluster and exit; returns when it has, and logs/NAME.log shows what it is waiting for',
  restore: 'restore the newest backup of a stopped node whose directory was deleted; run "start" afterwards',
  'add-storage':
    'start another storage node, which serves once you join it with "circlet cluster"; returns when the join can be planned',
};
for (const [verb, description] of Object.entries(verbs)) {
  program
    .command(`${verb} <name>`)
    .description(description)
    .requiredOption('--data <dir>', 'directory of the running cluster')
    .action(async (name: string, options: { data: string }) => {
      await sendControl(resolve(options.data), verb as ControlCommand, name);
    });
}

refuseRepeatedSelectors(program);
program.parseAsync().catch((error: unknown) => {
  process.stderr.write(
    `cluster: ${fileErrorText(error) ?? (error instanceof Error ? error.message : String(error))}\n`,
  );
  process.exit(error instanceof PortTaken ? 69 : 1);
});
