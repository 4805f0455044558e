import { statSync } from 'node:fs';
import { isIP } from 'node:net';
import { resolve } from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { coordinatorOptions } from '@circlet/coordinator/options.ts';
import { ignoredLogEvent, unknownVariables } from '@circlet/shared/config/ignored-settings.ts';
import { refuseRepeatedSelectors } from '@circlet/shared/api/repeated-options.ts';
import { fileErrorText } from '@circlet/shared/io/file-errors.ts';
import { exitOnSignal, stopOnSignal } from '@circlet/shared/io/signals.ts';
import { sendLastSpans } from '@circlet/otel/traces/tracing.ts';
import { createLogger, writeLog, terminalDestination } from '@circlet/otel/log.ts';
import { banner } from './banner.ts';
import { DEFAULT_DATA_DIR, prepareDataDirectory } from './data-directory.ts';
import { DevControls } from './dev/controls.ts';
import { addDevRoutes } from './dev/routes.ts';
import { startEmbedded } from './embedded.ts';
import { ADMIN_PORT_AFTER, isFree } from './free-ports.ts';
import { startLocalTraces } from './local-traces.ts';
import { allowedHostsOption, parsed } from './option-parser.ts';
import { wholeNumber } from './whole-number.ts';
import { VERSION } from './version.ts';

/** `circlet dev` and `npm start`: a cluster in one process, for trying things out. */
const STOP_WITHIN_MS = 15_000;
const LAST_SPANS_MS = 1_000;

const program = new Command('circlet dev')
  .description('Run a Circlet cluster in this process: three storage nodes and a coordinator')
  .option('--data <dir>', 'directory for the data', DEFAULT_DATA_DIR)
  .addOption(new Option('--memory', 'keep the data in memory and write nothing to disk').conflicts('data'))
  .addOption(
    new Option(
      '--restore <backup>',
      'start with the data of a backup, which is only read; needs a new --data',
    ).conflicts('memory'),
  )
  .option(
    '--host <address>',
    'IP address to listen on; whoever reaches it has full access',
    ipAddress,
    '127.0.0.1',
  )
  .option('--port <n>', 'port of the HTTP API', wholeNumber(0, 65_535), 8080)
  .option('--reconcilers <dir>', 'modules that merge concurrent values (docs/concepts/reconciliation.md)')
  .option(
    '--traces',
    'send traces to the collector in OTEL_EXPORTER_OTLP_ENDPOINT, if set, instead of the console',
  )
  .addOption(allowedHostsOption())
  .addOption(
    new Option('--cors-origins <origins>', 'origins of web pages that may call the API, separated by commas')
      .env('CIRCLET_CORS_ORIGINS')
      .argParser((given) => parsed(coordinatorOptions.corsOrigins, given)),
  )
  .addOption(
    new Option('--jaeger-url <url>', "address of Jaeger's UI, to which the console links trace ids")
      .env('CIRCLET_JAEGER_URL')
      .argParser((given) => parsed(coordinatorOptions.jaegerUrl, given)),
  )
  .addOption(
    new Option('--log-level <level>', 'least severe level that is logged')
      .env('CIRCLET_LOG_LEVEL')
      .default('warn'),
  );
refuseRepeatedSelectors(program);

interface StartOptions {
  readonly data: string;
  readonly memory?: true;
  readonly restore?: string;
  readonly host: string;
  readonly port: number;
  readonly logLevel: string;
  readonly reconcilers?: string;
  readonly traces?: true;
  readonly corsOrigins?: readonly string[];
  readonly allowedHosts?: readonly string[];
  readonly jaegerUrl?: string;
}

async function main(): Promise<void> {
  const options = program.parse().opts<StartOptions>();
  const { data, memory, restore, host, port, logLevel, reconcilers, traces } = options;
  const { corsOrigins, allowedHosts, jaegerUrl } = options;
  const dataDir = memory ? undefined : resolve(data);
  if (!(await isFree(0, host)))
    throw new Error(`--host names ${host}, which is not an address of this machine`);
  if (port !== 0 && !(await isFree(port, host))) {
    throw new Error(`port ${port} on ${host} is in use: stop what uses it, or choose another with --port`);
  }
  if (dataDir !== undefined && statSync(dataDir, { throwIfNoEntry: false })?.isDirectory() === false)
    throw new Error(`--data names ${dataDir}, which is not a directory`);
  if (reconcilers !== undefined && statSync(reconcilers, { throwIfNoEntry: false })?.isDirectory() !== true)
    throw new Error(`--reconcilers names ${resolve(reconcilers)}, which is not a directory`);
  const logger = createLogger({
    role: 'local',
    level: logLevel,
    destination: process.stdout.isTTY ? await terminalDestination() : undefined,
  });
  const why = 'a development cluster does not read it: see --help';
  for (const ignored of unknownVariables(
    process.env,
    ['logLevel', 'corsOrigins', 'allowedHosts', 'jaegerUrl'],
    why,
  ))
    writeLog(logger, ignoredLogEvent(ignored));
  if (dataDir !== undefined) prepareDataDirectory(dataDir);
  const drill = restore === undefined ? undefined : await import('./drill.ts');
  if (restore !== undefined) await drill?.restoreInto(resolve(data), restore);
  // Tracing starts before the pods, which check only once whether it is enabled.
  // With --jaeger-url, the console links to Jaeger only if it has no traces of its own.
  const traced = traces || jaegerUrl === undefined ? await startLocalTraces(traces === true) : undefined;
  // A reconciler can delay the start by a minute, which a signal must not wait for.
  exitOnSignal();
  const cluster = await startEmbedded({
    dataDir,
    host,
    port,
    adminPort: await adminPortFor(port, host),
    version: VERSION,
    ...(reconcilers === undefined ? {} : { reconcilers: resolve(reconcilers) }),
    corsOrigins,
    allowedHosts,
    console: { devControls: true, localTraces: traced !== undefined, jaegerUrl },
    addRoutes: (app, pod, replicas) => addDevRoutes(app, new DevControls(pod, replicas), traced),
    log: (pod, event) => writeLog(logger.child({ node: pod }), event),
    fatal: (error) => {
      logger.fatal({ error: String(error) }, 'store_failed');
      process.exit(70);
    },
  });
  stopOnSignal(async () => {
    await cluster.stop();
    await sendLastSpans(LAST_SPANS_MS);
  }, STOP_WITHIN_MS);
  await drill?.untilRefilled(cluster.url);
  process.stdout.write(banner(cluster, host, dataDir, traced !== undefined));
}

function ipAddress(given: string): string {
  if (isIP(given) === 0) throw new InvalidArgumentError('expected an IP address, such as 0.0.0.0');
  return given;
}

/**
 * Returns the usual admin port, or 0 (any free port) if that is taken: the user chose only the HTTP port, so
 * a conflict here is no reason to fail.
 */
async function adminPortFor(port: number, host: string): Promise<number> {
  const usual = port + ADMIN_PORT_AFTER;
  return port !== 0 && usual <= 65_535 && (await isFree(usual, host)) ? usual : 0;
}

main().catch((error: unknown) => {
  process.stderr.write(
    `circlet: ${fileErrorText(error) ?? (error instanceof Error ? error.message : String(error))}\n`,
  );
  process.exit(1);
});
