import { existsSync, globSync, readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { findNatsServer, NATS_SERVER_MISSING } from '@circlet/cluster/nats-server.ts';
import { SEARCH_PATH } from './ensure-programs.ts';
import { runLabelled } from './run-labelled.ts';

/** `npm test`, `npm run test:integration` and `npm run test:long`. vitest.config.ts has the projects. */
const [first = '', ...rest] = process.argv.slice(2);
const tier = first === '--long' || first === '--integration' ? first : 'quick';
const filters = tier === 'quick' ? process.argv.slice(2) : rest;

const QUICK = ['unit', 'isolated', 'smoke'];
const INTEGRATION = ['integration', 'integration-isolated', 'auto-batch'];

/**
 * The long tests that `.ci/run` includes (`--ci`), and `npm run verify` therefore leaves out (`--except-ci`): browsers, other
 * runtimes and proxies, real processes under kills, and the Python and Go clients.
 */
const CI_FILES = [
  'console/src/',
  'client/src/runtimes.long.test.ts',
  'client/src/proxies.long.test.ts',
  'cluster/e2e/failover.cluster.long.test.ts',
  'clients/clients.long.test.ts',
];

process.env['PATH'] = SEARCH_PATH;
const hasNats = findNatsServer() !== undefined;
const failed: string[] = [];
if (tier === 'quick' && filters.length === 0) await vitest(QUICK);
else await runWithRealParts();

// Runs go side by side, so a run's own report can be thousands of lines above the end of the log.
if (failed.length > 0) {
  process.stderr.write(`${failed.join('\n')}\n`);
  process.exitCode = 1;
}

async function runWithRealParts(): Promise<unknown> {
  if (!hasNats && process.env['CI']) throw new Error(NATS_SERVER_MISSING);
  if (!hasNats) process.stdout.write(`SKIPPED: the tests that need NATS. ${NATS_SERVER_MISSING}\n`);
  if (tier === '--long' && filters.join() === '--ci') return await runFiltered(CI_FILES);
  if (tier === '--long' && filters.join() === '--except-ci') return await runLongExceptCi();
  if (filters.length > 0) return await runFiltered(filters);
  if (tier === '--long') return await runLong([]);
  return await Promise.all([vitest(INTEGRATION), hasNats && vitest(['cluster'])]);
}

function runFiltered(args: readonly string[]): Promise<void> {
  const integration = [...INTEGRATION, ...(hasNats ? ['cluster'] : [])];
  const long = ['long', ...(hasNats ? ['cluster-long', 'waiting'] : [])];
  if (tier === '--long') return vitest(long, args);
  if (tier === '--integration') return vitest(integration, args);
  // With a path, `npm test` runs whatever tests are there. A release's test must be named itself.
  const hasPath = args.some((path) => existsSync(path));
  const release = args.some((path) => path.endsWith('.release.test.ts')) ? ['release'] : [];
  return vitest([...QUICK, ...integration, ...(hasPath ? long : []), ...release], args);
}

function runLongExceptCi(): Promise<void> {
  const files = testFiles().filter(
    (file) => /\.(long|waiting)\./.test(file) && !CI_FILES.some((path) => file.startsWith(path)),
  );
  return runLong(files);
}

async function runLong(args: readonly string[]): Promise<void> {
  await Promise.all([runLongBesideClusters(args), hasNats && vitest(['cluster-long'], args)]);
}

/** Leaves half of the cores to `cluster-long`, whose processes have real timeouts. */
async function runLongBesideClusters(args: readonly string[]): Promise<void> {
  const half = [...args, '--maxWorkers=50%'];
  // The other tiers try only some cases of the randomised tests, and the same ones every time.
  const env = { TEST_ALL_CASES: '1' };
  await Promise.all([
    vitest(['unit', 'isolated', ...INTEGRATION], [...randomisedTests(), ...half], env),
    hasNats && vitest(['waiting'], args),
  ]);
  await vitest(['long'], half, env);
}

/**
 * Returns the tests that import fast-check, or shared/testing/cases.ts directly or through a helper. `vitest related` would compile
 * every source to find them, which takes two minutes.
 */
function randomisedTests(): readonly string[] {
  const helpers = globSync('*/testing/*.ts').filter((file) => imports(file, '/cases.ts'));
  const names = ['fast-check', 'testing/cases.ts', ...helpers.map((file) => `testing/${basename(file)}`)];
  return testFiles().filter((file) => names.some((name) => imports(file, name)));
}

function imports(file: string, name: string): boolean {
  return readFileSync(file, 'utf8').includes(`${name}';`);
}

function testFiles(): readonly string[] {
  return globSync('**/*.test.ts', { exclude: (path) => basename(path) === 'node_modules' });
}

async function vitest(projects: readonly string[], args: readonly string[] = [], env = {}): Promise<void> {
  const command = ['vitest', 'run', ...args, ...projects.map((name) => `--project=${name}`)];
  const causes: string[] = [];
  const status = await runLabelled('', command, env, (line) => {
    if (line.startsWith('FAILED')) causes.push(line);
  });
  const chosen = args === filters && filters.length > 0 ? filters.join(' ') : projects.join(', ');
  if (status !== 0) failed.push(...causes, `FAILED: the tests of ${chosen}`);
}
