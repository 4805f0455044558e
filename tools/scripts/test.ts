import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { findNatsServer, NATS_SERVER_MISSING } from '@circlet/cluster/nats-server.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { SEARCH_PATH } from './ensure-programs.ts';

/** `npm test` and `npm run test:long`. The projects are described in vitest.config.ts. */
const isLong = process.argv[2] === '--long';
const filters = process.argv.slice(isLong ? 3 : 2);

process.env['PATH'] = SEARCH_PATH;
const hasNats = findNatsServer() !== undefined;
if (!hasNats && process.env['CI']) throw new Error(NATS_SERVER_MISSING);
if (!hasNats) process.stdout.write(`SKIPPED: the tests with real processes. ${NATS_SERVER_MISSING}\n`);

process.exitCode = (await allPass()) ? 0 : 1;

async function allPass(): Promise<boolean> {
  if (filters.length > 0) {
    const quick = ['unit', 'isolated', ...(hasNats ? ['cluster'] : [])];
    const long = ['long', ...(hasNats ? ['cluster-long', 'waiting'] : [])];
    // With a path, `npm test` runs whatever tests are there, long or not.
    const hasPath = filters.some((path) => existsSync(path));
    return await passes(isLong ? long : [...quick, ...(hasPath ? long : [])]);
  }
  if (!isLong) return await passBeside(['unit', 'isolated'], 'cluster');
  // `npm test` tries only some cases of the randomised tests.
  process.env['CIRCLET_ALL_CASES'] = '1';
  // The long suites all run, so that one run shows every failure.
  const results = [await passes(['unit'], undefined, ['related', 'shared/testing/cases.ts'])];
  results.push(await passes(['long']));
  // Real processes would warn about this variable as an unknown setting.
  delete process.env['CIRCLET_ALL_CASES'];
  if (hasNats) results.push(await passBeside(['cluster-long'], 'waiting'));
  return !results.includes(false);
}

/** Tests with real processes that mostly wait run concurrently with others, and their output is printed last. */
async function passBeside(projects: readonly string[], waiting: string): Promise<boolean> {
  const buffered: Buffer[] = [];
  const results = await Promise.all([passes(projects), !hasNats || passes([waiting], buffered)]);
  process.stdout.write(Buffer.concat(buffered));
  return !results.includes(false);
}

/** Runs the projects. Their output is collected in `buffered` if that is given. */
async function passes(
  projects: readonly string[],
  buffered?: Buffer[],
  selection = ['run', ...filters],
): Promise<boolean> {
  const output = buffered === undefined ? 'inherit' : 'pipe';
  const args = [...selection, '--run', ...projects.map((name) => `--project=${name}`)];
  const tests = spawn('vitest', args, { stdio: ['inherit', output, output] });
  atExit(() => tests.kill('SIGINT'));
  for (const stream of [tests.stdout, tests.stderr])
    stream?.on('data', (chunk: Buffer) => buffered?.push(chunk));
  const [status] = await once(tests, 'close');
  return status === 0;
}
