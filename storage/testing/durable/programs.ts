import { spawnSync } from 'node:child_process';
import { join } from 'node:path';

export const COMMITTER = join(import.meta.dirname, 'committer.ts');

/** Returns whether a system tool works here. If not, prints which test is skipped. */
export function works(skipped: string, command: string, ...args: readonly string[]): boolean {
  const { status } = spawnSync(command, args, { stdio: 'ignore' });
  if (status === 0) return true;
  process.stderr.write(`\nSKIPPED: ${skipped}: "${command} ${args.join(' ')}" does not work here\n\n`);
  return false;
}
