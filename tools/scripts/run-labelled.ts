import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { atExit } from '@circlet/shared/testing/at-exit.ts';

/**
 * Runs a command beside others, and returns its exit code. Its output is printed in whole lines, each after `label`,
 * so that the commands do not garble each other's. `onLine` also gets each line.
 */
export async function runLabelled(
  label: string,
  [program = '', ...args]: readonly string[],
  env: NodeJS.ProcessEnv = {},
  onLine?: (line: string) => void,
): Promise<number | null> {
  const child = spawn(program, args, { env: { ...process.env, ...env }, stdio: ['ignore', 'pipe', 'pipe'] });
  for (const name of ['stdout', 'stderr'] as const)
    createInterface(child[name]).on('line', (line) => {
      process[name].write(`${label}${line}\n`);
      onLine?.(line);
    });
  const [status] = await once(child, 'close').finally(atExit(() => interrupt(String(child.pid))));
  return status;
}

/**
 * Signals a process and its descendants in this process group, as Ctrl-C would. Vitest does not pass a signal on to its
 * workers, whose clusters would keep running.
 */
function interrupt(pid: string): void {
  // Unlike process.kill, the shell's command does not throw if a process has just ended.
  spawnSync('sh', ['-c', `kill -INT ${withDescendants(pid).join(' ')}`]);
}

function withDescendants(pid: string): readonly string[] {
  const { stdout } = spawnSync('pgrep', ['-P', pid, '-g', '0'], { encoding: 'utf8' });
  return [pid, ...(stdout?.match(/\d+/g) ?? []).flatMap(withDescendants)];
}
