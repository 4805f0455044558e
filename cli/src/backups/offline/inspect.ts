import type { ClusterBackup } from '@circlet/api/backups.ts';
import { type NodeBackup, worthListing } from '@circlet/storage/backup/catalog.ts';
import { bytesIn, findBackup, type Found, readBackups } from '@circlet/storage/backup/read-backup.ts';
import { decodeRow, stateOf } from '@circlet/storage/core/store/row.ts';
import { EXIT } from '../../output/exit-codes.ts';
import { Failure, usageFailure } from '../../output/failure.ts';
import { formatBytes, printable } from '../../output/human.ts';
import { showLine } from '../../output/progress-display.ts';

/** Lists and verifies backups where they are stored, without a cluster. */

export async function listAt(location: string): Promise<readonly ClusterBackup[]> {
  const found = await explained(findBackup(location));
  if (found.kind !== 'repository')
    throw usageFailure(`${printable(location)} is one backup. Give the directory or URL that holds it.`);
  const all = await explained(found.catalog.all());
  if (all.length === 0) throw new Failure(`${printable(location)} holds no backups.`, EXIT.failure);
  return worthListing(all).map(({ name, nodes, missing, bytes }) => {
    return { name, complete: missing.length === 0, nodes, missing: [...missing], bytes };
  });
}

export interface Verified {
  readonly kind: 'node' | 'cluster';
  readonly nodes: readonly string[];
  /** Each replica of a key counts. */
  readonly rows: number;
  readonly bytes: number;
}

export async function verify(location: string): Promise<Verified> {
  const { kind, parts } = await backupAt(location);
  let rows = 0;
  await withProgress(parts, (progress) =>
    readBackups(parts, ({ entries }, bytesRead) => {
      for (const { value } of entries) stateOf(decodeRow(value));
      rows += entries.length;
      progress(bytesRead);
    }),
  );
  return { kind, nodes: parts.map(({ manifest }) => manifest.node), rows, bytes: bytesIn(parts) };
}

export async function backupAt(location: string): Promise<Exclude<Found, { kind: 'repository' }>> {
  const found = await explained(findBackup(location));
  if (found.kind !== 'repository') return found;
  const all = await explained(found.catalog.all());
  const newest =
    worthListing(all).findLast(({ missing }) => missing.length === 0)?.name ?? all.at(-1)?.folder;
  const advice =
    newest === undefined ? '' : `. Name one in it, such as ${found.catalog.repository.locationOf(newest)}`;
  throw new Failure(printable(`${location} is not a backup${advice}.`), EXIT.failure);
}

export async function withProgress<T>(
  parts: readonly NodeBackup[],
  read: (progress: (bytesRead: number) => void) => Promise<T>,
): Promise<T> {
  let bytes = 0;
  const display = showLine(
    () => `read ${formatBytes(bytes)} of ${formatBytes(bytesIn(parts))} of the backup`,
  );
  return await explained(read((bytesRead) => (bytes = bytesRead))).finally(() => display.stop());
}

/** Whatever fails here is the backup, its store or the disk, and the message names it. */
async function explained<T>(work: Promise<T>): Promise<T> {
  return await work.catch((cause: unknown) => {
    const message = cause instanceof Error ? cause.message : String(cause);
    throw new Failure(`${printable(message).replace(/\.$/, '')}.`, EXIT.failure, { cause });
  });
}
