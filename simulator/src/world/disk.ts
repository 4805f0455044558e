import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { RESTORED_DISK } from '@circlet/shared/ring/topology.ts';
import { piecesOf, putPiece } from '@circlet/storage/core/backup/pieces.ts';
import { MemoryStore } from '@circlet/storage/core/store/memory-store.ts';
import type { Store } from '@circlet/storage/core/store/store.ts';
import { isDamage } from '@circlet/storage/sqlite/errors.ts';

/** What survives a pod's process. Opened anew after each crash; only committed turns are in it. */
export interface Disk {
  open(): Store;
  /** A copy of what is committed now, under the same disk id. */
  snapshot?(): Disk;
  /** Remembers where the log ends, for a commit that is to be torn. */
  markLog?(): void;
  /** The power failed while the last commit was synced. */
  tearLastCommit?(random: () => number): boolean;
  /** One bit near the end of the log is flipped: for the engine it ends there. */
  flipLog?(random: () => number): boolean;
  /** One bit of one row is flipped in the closed file. */
  flipRow?(random: () => number): boolean;
  /** The process ended for this reason: an engine may have to remember it. */
  failed?(error: unknown): void;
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
    // As an empty file takes the place of one that is set aside.
    failed: (error) => {
      if (isDamage(error)) store = new MemoryStore(store.disk.slice(1) + store.disk.slice(0, 1));
    },
  };
};

const META = ['topology', 'signature', 'sorted', 'last-reap', 'folded'];

/** A copy of what a store holds now, under the same disk id: a backup, or a volume that was cloned. */
export function copyOf(store: Store, onto: NewDisk): Disk {
  const disk = onto(store.disk);
  const copy = disk.open();
  copy.begin();
  for (const table of ['rows', 'hints'] as const) {
    for (const entry of store.scan(table, undefined, Number.MAX_SAFE_INTEGER)) {
      if (entry.kind === 'found') copy.put(table, entry.at, entry.value);
    }
  }
  for (const name of META) {
    const value = store.readMeta(name);
    if (value !== undefined) copy.writeMeta(name, value);
  }
  copy.commit();
  return disk;
}

/** What a store would put into a backup now. */
export function backupOf(store: Store): readonly Uint8Array[] {
  return [...piecesOf(store)].map(({ encoded }) => encoded);
}

/** The disk that a backup is restored to: another one than any before. */
export function restoredTo(disk: Disk, backup: readonly Uint8Array[], key: SipKey): Disk {
  const store = disk.open();
  store.begin();
  for (const piece of backup) putPiece(store, key, piece);
  store.commit();
  return disk;
}

export function restoredId(random: string): string {
  return RESTORED_DISK + random.slice(RESTORED_DISK.length);
}
