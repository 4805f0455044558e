import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { findNatsServer, NATS_SERVER_MISSING } from '@circlet/cluster/nats-server.ts';
import { atExit } from '@circlet/shared/adapters/at-exit.ts';

/** `npm test` and `npm run test:long`. The projects are described in vitest.config.ts. */
const isLong = process.argv[2] === '--long';
const filters = process.argv.slice(isLong ? 3 : 2);
const hasNats = findNatsServer() !== undefined;

process.exitCode = (await (isLong ? longTests() : usualTests())) ? 0 : 1;

async function usualTests(): Promise<boolean> {
  if (!(await passes('unit'))) return false;
  if (hasNats) return passes('cluster');
  process.stdout.write(`SKIPPED: the tests with real processes. ${NATS_SERVER_MISSING}\n`);
  return true;
}

/** The tests that mostly wait run beside the others, and their output comes last. */
async function longTests(): Promise<boolean> {
  if (!hasNats) {
    process.stderr.write(`${NATS_SERVER_MISSING}\n`);
    return false;
  }
  const held: Buffer[] = [];
  const results = await Promise.all([passes('long'), passes('waiting', held)]);
  process.stdout.write(Buffer.concat(held));
  return !results.includes(false);
}

/** Runs one project. Its output is collected in `held` if that is given. */
async function passes(project: string, held?: Buffer[]): Promise<boolean> {
  const output = held === undefined ? 'inherit' : 'pipe';
  // A file that is named is in one of the projects only. One that is misspelt is not there, and fails.
  const mayBeEmpty = filters.some((path) => existsSync(path)) ? ['--passWithNoTests'] : [];
  const args = ['run', '--project', project, ...filters, ...mayBeEmpty];
  const tests = spawn('vitest', args, { stdio: ['inherit', output, output] });
  atExit(() => tests.kill('SIGINT'));
  for (const stream of [tests.stdout, tests.stderr]) stream?.on('data', (chunk: Buffer) => held?.push(chunk));
  const [status] = await once(tests, 'close');
  return status === 0;
}
