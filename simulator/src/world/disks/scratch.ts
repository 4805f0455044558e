import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { scratchRoot } from '@circlet/shared/testing/scratch-root.ts';

/**
 * The directory for this process's simulated disks, created on first use and removed on exit. If the process
 * is killed, the next one removes the directory. A signal handler is not an option: it would make a loop that
 * never yields ignore signals.
 */
let directory: string | undefined;

export function scratch(): string {
  directory ??= newScratch(scratchRoot());
  return directory;
}

const PREFIX = 'circlet-sim-';

function newScratch(root: string): string {
  sweep(root);
  const path = mkdtempSync(join(root, `${PREFIX}${process.pid}-`));
  process.once('exit', () => rmSync(path, { recursive: true, force: true }));
  return path;
}

function sweep(root: string): void {
  for (const name of readdirSync(root)) {
    const pid = new RegExp(`^${PREFIX}(\\d+)-`).exec(name)?.[1];
    if (pid === undefined || isRunning(Number(pid))) continue;
    try {
      rmSync(join(root, name), { recursive: true, force: true });
    } catch {
      // The directory belongs to another user, or another process is removing it too.
    }
  }
}

function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // EPERM means that the process is running under another user.
    return !(error instanceof Error && 'code' in error && error.code === 'ESRCH');
  }
}
