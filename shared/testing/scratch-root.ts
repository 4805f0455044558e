import { accessSync, constants, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';

const SHARED_MEMORY = '/dev/shm';
const TMPFS = 0x01021994;
/** Five disks with full WALs (16 MB), each copied once, need 200 MB. Containers often have only 64 MB. */
const ROOM_BYTES_MIN = 512 * 1024 * 1024;

/**
 * Returns the folder for temporary stores. It prefers tmpfs, because every commit syncs: 5 us in memory against
 * 100 us to 10 ms on a disk.
 */
export function scratchRoot(): string {
  try {
    const { type, bavail, bsize } = statfsSync(SHARED_MEMORY);
    accessSync(SHARED_MEMORY, constants.W_OK);
    return type === TMPFS && bavail * bsize >= ROOM_BYTES_MIN ? SHARED_MEMORY : tmpdir();
  } catch {
    // This system has no such folder, or this user cannot write to it.
    return tmpdir();
  }
}
