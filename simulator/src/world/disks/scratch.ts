import { accessSync, constants, mkdtempSync, readdirSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/**
 * The directory for this process's simulated disks, created on first use and removed on exit. If the process
 * is killed, the next one removes the directory. A signal handler is not an option: it would make a loop that
 * never yields ignore signals.
 */
let directory: string | undefined;

export function scratch(): string {
  directory ??= newScratch(memoryOr(tmpdir()));
  return directory;
}

const PREFIX = 'circlet-sim-';
const SHARED_MEMORY = '/dev/shm';
const TMPFS = 0x01021994;
/** Five disks with full WALs (16 MB), each copied once, need 200 MB. Containers often have only 64 MB. */
const ROOM_BYTES_MIN = 512 * 1024 * 1024;

function newScratch(root: string): string {
  sweep(root);
  const path = mkdtempSync(join(root, `${PREFIX}${process.pid}-`));
  process.once('exit', () => rmSync(path, { recursive: true, force: true }));
  return path;
}

/** Prefers tmpfs, because every commit syncs: 5 us in memory against 100 us to 10 ms on a disk. */
function memoryOr(otherwise: string): string {
  try {
    const { type, bavail, bsize } = statfsSync(SHARED_MEMORY);
    accessSync(SHARED_MEMORY, constants.W_OK);
    return type === TMPFS && bavail * bsize >= ROOM_BYTES_MIN ? SHARED_MEMORY : otherwise;
  } catch {
    return otherwise;
  }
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
