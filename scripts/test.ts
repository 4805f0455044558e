import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { atExit } from '@circlet/shared/adapters/at-exit.ts';
import { ensurePrograms } from './ensure-programs.ts';

/**
 * `npm test`: everything. Unit tests in parallel, then those with real processes one after the other, and beside them those that
 * hardly do anything but wait: what they say comes at the end.
 */
try {
  ensurePrograms();
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
  process.exit(1);
}
if (await passes('unit')) {
  const said: Buffer[] = [];
  const both = await Promise.all([passes('cluster'), passes('waiting', said)]);
  process.stdout.write(Buffer.concat(said));
  process.exitCode = both.includes(false) ? 1 : 0;
} else {
  process.exitCode = 1;
}

/** Whether the tests of a project pass. What they say goes to `said`, or out at once. */
async function passes(project: string, said?: Buffer[]): Promise<boolean> {
  const output = said === undefined ? 'inherit' : 'pipe';
  const given = process.argv.slice(2);
  // A file that is named is in one of the projects only. One that is misspelt is not there, and fails.
  const mayBeEmpty = given.some((path) => existsSync(path)) ? ['--passWithNoTests'] : [];
  const args = ['run', '--project', project, ...given, ...mayBeEmpty];
  const tests = spawn('vitest', args, { stdio: ['inherit', output, output] });
  atExit(() => tests.kill('SIGINT'));
  for (const stream of [tests.stdout, tests.stderr]) stream?.on('data', (chunk: Buffer) => said?.push(chunk));
  const [status] = await once(tests, 'close');
  return status === 0;
}
