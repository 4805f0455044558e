import { COVERED_BY_OTHER_PARTS } from '@circlet/shared/api/backup-gaps.ts';
import type { ClusterBackup } from '@circlet/shared/api/backups.ts';
import { fileErrorText } from '@circlet/shared/io/file-errors.ts';
import { degradedGuarantee } from '@circlet/shared/protocol/operator-node/backup.ts';
import {
  areTorn,
  clusterBackupsIn,
  isComplete,
  isRestorable,
  restoredFrom,
  worthListing,
} from '@circlet/storage/backup/catalog.ts';
import {
  findBackup,
  findNamedBackup,
  type Found,
  uniqueNameOf,
} from '@circlet/storage/backup/find-backup.ts';
import { shortIdOf } from '@circlet/storage/backup/names.ts';
import {
  bytesIn,
  corruptRowsIn,
  gapsIn,
  type NodeBackup,
  readBackups,
} from '@circlet/storage/backup/read-backup.ts';
import { decodeRow, stateOf } from '@circlet/storage/core/store/row.ts';
import { EXIT } from '../../output/exit-codes.ts';
import { Failure, usageFailure } from '../../output/failure.ts';
import { formatBytes, printable } from '../../output/human.ts';
import { showLine } from '../../output/progress-display.ts';
import { sayWarning } from '../../output/terminal.ts';
import type { Maker, SingleBackup, WithGaps } from '../tables.ts';

/** Lists and verifies backups where they are stored, without a cluster. */

export interface Stored {
  readonly backups: readonly (ClusterBackup & Maker & WithGaps)[];
  /** The backups of nodes that are no part of a cluster backup that can be restored. */
  readonly singleBackups: readonly SingleBackup[];
}

export async function listAt(location: string): Promise<Stored> {
  const found = await explained(findBackup(location));
  if (found.kind !== 'repository')
    throw usageFailure(`${printable(location)} is one backup. Give the directory or URL that holds it.`);
  const { backups: all, unreadable } = await explained(found.catalog.list());
  for (const { error } of unreadable) sayWarning(`a backup is left out: ${printable(error.message)}.`);
  if (all.length === 0)
    throw new Failure(`${printable(location)} holds no backups, or does not exist.`, EXIT.failure);
  const groups = clusterBackupsIn(all);
  const parts = new Set(groups.filter(isRestorable).flatMap((each) => each.parts));
  return {
    backups: worthListing(all).map((each) => ({
      name: uniqueNameOf(each, groups),
      complete: isComplete(each),
      ...(each.isTorn && { torn: true as const }),
      ...(each.isDegraded && { degraded: true as const }),
      nodes: each.nodes,
      missing: [...each.missing],
      bytes: each.bytes,
      corruptRows: corruptRowsIn(each.parts) || undefined,
      cluster: each.cluster,
      founding: shortIdOf(each.generation),
      restoredFrom: restoredFrom(each.generation, all),
    })),
    singleBackups: all
      .filter((each) => !parts.has(each))
      .map(({ folder, generation, manifest: { bytes, damaged, cluster } }) => ({
        name: folder,
        bytes,
        corruptRows: damaged || undefined,
        cluster,
        founding: generation === undefined ? null : shortIdOf(generation),
        restoredFrom: restoredFrom(generation, all),
      })),
  };
}

export interface Verified extends WithGaps {
  readonly kind: 'node' | 'cluster';
  readonly nodes: readonly string[];
  readonly degraded?: true;
  readonly torn?: true;
  /** Each replica of a key counts. */
  readonly rows: number;
  readonly bytes: number;
}

export async function verify(location: string): Promise<Verified> {
  const backup = await backupAt(location);
  const { kind, parts } = backup;
  let rows = 0;
  await withProgress(parts, (progress) =>
    readBackups(parts, ({ entries }, bytesRead) => {
      for (const { value } of entries) stateOf(decodeRow(value));
      rows += entries.length;
      progress(bytesRead);
    }),
  );
  const nodes = parts.map(({ manifest }) => manifest.node);
  return {
    kind,
    nodes,
    ...(backup.kind === 'cluster' && backup.isDegraded && { degraded: true }),
    ...(areTorn(parts) && { torn: true }),
    rows,
    bytes: bytesIn(parts),
    corruptRows: corruptRowsIn(parts) || undefined,
  };
}

export async function backupAt(location: string): Promise<Exclude<Found, { kind: 'repository' }>> {
  const found = await explained(findNamedBackup(location));
  if (found.kind === 'cluster' && found.isDegraded)
    sayWarning(`the backup is degraded. ${degradedGuarantee(found.missing)}`);
  if (areTorn(found.parts)) sayWarning('the backup may hold half a transaction.');
  const gaps = gapsIn(found.parts);
  if (gaps !== undefined)
    sayWarning(printable(found.kind === 'cluster' ? `${gaps}. ${COVERED_BY_OTHER_PARTS}` : `${gaps}.`));
  return found;
}

/** `backupAt` returns a cluster backup only if its parts make up for each other's corrupt rows. */
export const hasGaps = ({ kind, parts }: Exclude<Found, { kind: 'repository' }>): boolean =>
  kind === 'node' && corruptRowsIn(parts) > 0;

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
    const message = fileErrorText(cause) ?? (cause instanceof Error ? cause.message : String(cause));
    throw new Failure(`${printable(message).replace(/\.$/, '')}.`, EXIT.failure, { cause });
  });
}
