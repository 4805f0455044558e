import { chmodSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { fileCause } from '@circlet/shared/io/file-errors.ts';

/** The permissions of the group and of others. */
const OF_OTHERS = 0o077;

/** Stores and their copies, with their WALs, events and locks. The other side files are created private, or hold no data. */
const OF_A_STORE =
  /^store\.(?:sqlite|rocksdb)(?:\.(?:damaged(?:-\d+)?|restoring|copy|replaced|unreadable))?(?:-wal|-events|\.lock)?$/;

/**
 * Gives everything that this process and its children create to their user alone. The engines' libraries choose their
 * own modes, so only the umask covers them. Call it in an entry point, and never in a user's process.
 */
export function createPrivately(): void {
  process.umask(OF_OTHERS);
}

/**
 * Closes a store that exists already to other users. A copy or Kubernetes's `fsGroup` may have opened it. The directory
 * and its other files are the operator's, and keep their modes.
 */
export function makeStorePrivate(dataDir: string, log: (entry: LogEvent) => void): void {
  for (const name of readdirSync(dataDir).filter((each) => OF_A_STORE.test(each))) {
    const path = join(dataDir, name);
    try {
      const { mode } = statSync(path);
      if ((mode & OF_OTHERS) !== 0) chmodSync(path, mode & 0o7777 & ~OF_OTHERS);
    } catch (error) {
      // The node can serve a store that it may only write through its group, or whose file system has no modes.
      log({ level: 'warn', event: 'store_not_private', fields: { path, reason: fileCause(error) } });
    }
  }
}
