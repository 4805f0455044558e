import { Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { id, type Infer, struct, varint } from '@circlet/shared/codec/schema.ts';
import type { Store } from '../store/store.ts';

/** The meta records that a restore leaves for the node that starts on the store. */

/** The generation and epoch in which a backup began. They show whose rows it has, and which reap rounds they reflect. */
export const backupOrigin = struct({ generation: id(16), epoch: varint });

export type BackupOrigin = Infer<typeof backupOrigin>;

const ORIGIN = 'origin';

export function setOrigin(store: Store, from: BackupOrigin): void {
  const writer = new Writer();
  backupOrigin.write(writer, from);
  store.writeMeta(ORIGIN, writer.finish());
}

/** Returns the origin of the backup from which this store was restored, if any. */
export function originOf(store: Store): BackupOrigin | undefined {
  const record = store.readMeta(ORIGIN);
  return record && backupOrigin.read(new Reader(record));
}

/**
 * The origin's epoch in a store that was filled from several backups in order to found a cluster. If it replaces a disk
 * of a running cluster instead, its rows count as older than every reap round.
 */
export const BEFORE_ALL_ROUNDS = 0;

/** The store may replace a member's disk, but not found a cluster. */
export const ONLY_TO_REJOIN = 'only_to_rejoin';

/** Nobody chose the backup, so nobody may know that a cluster which is founded on the store has gone back to it. */
export const UNATTENDED = 'unattended';

/** The operator wants the rows merged into a running cluster even if another generation wrote them. */
export const MERGE_FOREIGN = 'merge_foreign';

/** One byte: the N of a cluster that is founded on the store, unless the node is given another. */
export const RESTORED_REPLICAS = 'restored_replicas';
