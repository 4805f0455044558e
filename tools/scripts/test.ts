import { existsSync } from 'node:fs';
import { findNatsServer, NATS_SERVER_MISSING } from '@circlet/cluster/nats-server.ts';
import { SEARCH_PATH } from './ensure-programs.ts';
import { runLabelled } from './run-labelled.ts';

/** `npm test` and `npm run test:long`. The projects are described in vitest.config.ts. */
const isLong = process.argv[2] === '--long';
const filters = process.argv.slice(isLong ? 3 : 2);

process.env['PATH'] = SEARCH_PATH;
const hasNats = findNatsServer() !== undefined;
if (!hasNats && process.env['CI']) throw new Error(NATS_SERVER_MISSING);
if (!hasNats) process.stdout.write(`SKIPPED: the tests with real processes. ${NATS_SERVER_MISSING}\n`);

const failed: string[] = [];
if (filters.length > 0) await runFiltered();
else if (isLong) await Promise.all([runLongBesideClusters(), hasNats && vitest(['cluster-long'])]);
else await Promise.all([vitest(['unit', 'isolated']), hasNats && vitest(['cluster'])]);

if (failed.length > 0) {
  process.stderr.write(`FAILED: ${failed.join('; ')}\n`);
  process.exitCode = 1;
}

function runFiltered(): Promise<void> {
  const quick = ['unit', 'isolated', ...(hasNats ? ['cluster'] : [])];
  const long = ['long', ...(hasNats ? ['cluster-long', 'waiting'] : [])];
  // With a path, `npm test` runs whatever tests are there, long or not.
  const hasPath = filters.some((path) => existsSync(path));
  return vitest(isLong ? long : [...quick, ...(hasPath ? long : [])], ['run', ...filters]);
}

/** Leaves half of the cores to `cluster-long`, whose processes have real timeouts. */
async function runLongBesideClusters(): Promise<void> {
  const half = '--maxWorkers=50%';
  // `npm test` tries only some cases of the randomised tests.
  const env = { CIRCLET_ALL_CASES: '1' };
  await Promise.all([
    vitest(['unit'], ['related', 'shared/testing/cases.ts', '--run', half], env),
    hasNats && vitest(['waiting']),
  ]);
  await vitest(['long'], ['run', half], env);
}

async function vitest(projects: readonly string[], args = ['run'], env = {}): Promise<void> {
  const command = ['vitest', ...args, ...projects.map((name) => `--project=${name}`)];
  if ((await runLabelled('', command, env)) !== 0) failed.push(command.join(' '));
}
