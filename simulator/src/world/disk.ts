import { positionOf, prefixOf } from '@circlet/shared/ring/position.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { RESTORED_DISK } from '@circlet/shared/ring/topology.ts';
import { decodePiece, piecesOf, putPiece } from '@circlet/storage/core/backup/pieces.ts';
import { HISTORY_RECORD, readHistory } from '@circlet/storage/core/cluster/disk-history.ts';
import { MemoryStore } from '@circlet/storage/core/store/memory-store.ts';
import type { Store, UnsyncedCommit } from '@circlet/storage/core/store/store.ts';
import { isCorruption } from './disks/disk-errors.ts';

/** A pod's persistent storage. It is reopened after each crash and holds only what was committed. */
export interface Disk {
  open(): Store;
  /** Returns a copy of the committed data, with the same disk id. */
  snapshot?(): Disk;
  /** Records the current end of the WAL, so that the next commit can be torn. */
  markWal?(): void;
  /** Simulates a power failure while the last commit was being synced. */
  tearLastCommit?(random: () => number): boolean;
  /** Commits the open store's transaction, and leaves it unsynced if the engine allows that. */
  commitUnsynced?(): UnsyncedCommit | undefined;
  /** Simulates a power failure that loses the commit that `commitUnsynced` left. */
  loseUnsynced?(): void;
  /** Flips one bit near the end of the WAL, which makes the engine truncate the WAL there. */
  flipWalBit?(random: () => number): boolean;
  /** Flips one bit of one row in the closed database file. */
  flipRowBit?(random: () => number): boolean;
  /** Reports the error that ended the process, which the engine may have to record for the next boot. */
  recordFailure?(error: unknown): void;
  remove?(): void;
}

export type NewDisk = (diskId: string) => Disk;

export const memoryDisk: NewDisk = (diskId) => {
  let store = new MemoryStore(diskId);
  return {
    open: () => {
      store.rollback();
      return store;
    },
    // As with SQLite, a corrupt store is quarantined and replaced by an empty one.
    recordFailure: (error) => {
      if (isCorruption(error)) store = new MemoryStore(store.disk.slice(1) + store.disk.slice(0, 1));
    },
  };
};

/** Returns whether the store records a truncated WAL or a rollback from which its node has not recovered yet. */
export function isRecovering(store: Store): boolean {
  return store.mayHaveLostCommits || readHistory(store).isOlderCopy;
}

const META = ['topology', 'signature', 'origin', 'sorted', 'last-reap', 'folded', HISTORY_RECORD] as const;

/** Copies a store's current contents to a disk with the same id, like a cloned volume. */
export function copyOf(store: Store, onto: NewDisk): Disk {
  const disk = onto(store.disk);
  const copy = disk.open();
  copy.begin();
  for (const table of ['rows', 'hints'] as const) {
    for (const entry of store.scan(table, undefined, Number.MAX_SAFE_INTEGER)) {
      if (entry.kind === 'found') copy.put(table, entry.at, entry.value);
    }
  }
  for (const key of store.indexedIntents())
    copy.indexIntent({ prefix: prefixOf(positionOf(key)), key }, true);
  for (const name of META) {
    const value = store.readMeta(name);
    if (value !== undefined) copy.writeMeta(name, value);
  }
  copy.commit();
  return disk;
}

/** Returns the encoded pieces of a backup of the store. */
export function backupOf(store: Store): readonly Uint8Array[] {
  return [...piecesOf(store)].map(({ encoded }) => encoded);
}

/** Restores a backup onto `disk`, which must have an id that was never used before. */
export function restoreOnto(disk: Disk, backup: readonly Uint8Array[], key: SipKey): Disk {
  const store = disk.open();
  store.begin();
  for (const piece of backup) putPiece(store, key, decodePiece(piece));
  store.commit();
  return disk;
}

export function restoredId(random: string): string {
  return RESTORED_DISK + random.slice(RESTORED_DISK.length);
}
