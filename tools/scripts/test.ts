import { existsSync, globSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { findNatsServer, NATS_SERVER_MISSING } from '@circlet/cluster/nats-server.ts';
import { SEARCH_PATH } from './ensure-programs.ts';
import { runLabelled } from './run-labelled.ts';

/** `npm test` and `npm run test:long`. The projects are described in vitest.config.ts. */
const isLong = process.argv[2] === '--long';
const filters = process.argv.slice(isLong ? 3 : 2);

/**
 * The long tests that `.ci/run` includes (`--ci`), and `npm run verify` therefore leaves out (`--except-ci`): browsers, other
 * runtimes and proxies, real processes under kills, and the Python and Go clients. Of the package's tests, CI runs one group.
 */
const CI_FILES = [
  'console/',
  'client/src/runtimes.long.test.ts',
  'client/src/proxies.long.test.ts',
  'cluster/e2e/failover.cluster.long.test.ts',
  'clients/clients.long.test.ts',
];
const CI_PACKAGE = {
  file: 'tools/scripts/build/package.cluster.long.test.ts',
  group: 'the package installed from a tarball',
};

process.env['PATH'] = SEARCH_PATH;
const hasNats = findNatsServer() !== undefined;
if (!hasNats && process.env['CI']) throw new Error(NATS_SERVER_MISSING);
if (!hasNats) process.stdout.write(`SKIPPED: the tests with real processes. ${NATS_SERVER_MISSING}\n`);

const failed: string[] = [];
if (isLong && filters.join() === '--ci') await runLongOfCi();
else if (isLong && filters.join() === '--except-ci') await runLongExceptCi();
else if (filters.length > 0) await runFiltered(filters);
else if (isLong) await runLong([]);
else await Promise.all([vitest(['unit', 'isolated']), hasNats && vitest(['cluster'])]);

if (failed.length > 0) {
  process.stderr.write(`FAILED: ${failed.join('; ')}\n`);
  process.exitCode = 1;
}

function runFiltered(args: readonly string[]): Promise<void> {
  const quick = ['unit', 'isolated', ...(hasNats ? ['cluster'] : [])];
  const long = ['long', ...(hasNats ? ['cluster-long', 'waiting'] : [])];
  // With a path, `npm test` runs whatever tests are there, long or not.
  const hasPath = args.some((path) => existsSync(path));
  return vitest(isLong ? long : [...quick, ...(hasPath ? long : [])], args);
}

async function runLongOfCi(): Promise<void> {
  await runFiltered(CI_FILES);
  await runFiltered([CI_PACKAGE.file, '-t', CI_PACKAGE.group]);
}

function runLongExceptCi(): Promise<void> {
  const files = testFiles().filter(
    (file) => /\.(long|waiting)\./.test(file) && !CI_FILES.some((path) => file.startsWith(path)),
  );
  return runLong([...files, `--testNamePattern=^(?!${CI_PACKAGE.group})`]);
}

async function runLong(args: readonly string[]): Promise<void> {
  await Promise.all([runLongBesideClusters(args), hasNats && vitest(['cluster-long'], args)]);
}

/** Leaves half of the cores to `cluster-long`, whose processes have real timeouts. */
async function runLongBesideClusters(args: readonly string[]): Promise<void> {
  const half = [...args, '--maxWorkers=50%'];
  // `npm test` tries only some cases of the randomised tests.
  const env = { CIRCLET_ALL_CASES: '1' };
  await Promise.all([
    vitest(['unit'], [...randomisedTests(), ...half], env),
    hasNats && vitest(['waiting'], args),
  ]);
  await vitest(['long'], half, env);
}

/**
 * Returns the tests that import shared/testing/cases.ts, directly or through a helper. `vitest related` would compile
 * every source to find them, which takes two minutes.
 */
function randomisedTests(): readonly string[] {
  const helpers = globSync('*/testing/*.ts').filter((file) => imports(file, '/cases.ts'));
  const names = ['cases.ts', ...helpers.map((file) => basename(file))];
  return testFiles().filter((file) => names.some((name) => imports(file, `testing/${name}`)));
}

function imports(file: string, name: string): boolean {
  return readFileSync(file, 'utf8').includes(`${name}';`);
}

function testFiles(): readonly string[] {
  return globSync('**/*.test.ts', { exclude: (path) => basename(path) === 'node_modules' });
}

async function vitest(projects: readonly string[], args: readonly string[] = [], env = {}): Promise<void> {
  const command = ['vitest', 'run', ...args, ...projects.map((name) => `--project=${name}`)];
  if ((await runLabelled('', command, env)) !== 0) failed.push(`the tests of ${projects.join(', ')}`);
}
