import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { atExit } from '@circlet/shared/testing/at-exit.ts';

/**
 * Runs a command beside others, and returns its exit code. Its output is printed in whole lines, each after `label`,
 * so that the commands do not garble each other's.
 */
export async function runLabelled(
  label: string,
  [program = '', ...args]: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<number | null> {
  const child = spawn(program, args, { env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] });
  for (const name of ['stdout', 'stderr'] as const)
    createInterface(child[name]).on('line', (line) => process[name].write(`${label}${line}\n`));
  const [status] = await once(child, 'close').finally(atExit(() => child.kill('SIGINT')));
  return status;
}
