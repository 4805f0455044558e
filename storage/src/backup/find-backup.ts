import {
  Catalog,
  type ClusterBackup,
  clusterBackupsIn,
  hasTooManyCorruptParts,
  isRestorable,
} from './catalog.ts';
import { BackupUnusable, MANIFEST_FILE, ROWS_FILE } from './manifest.ts';
import { type ClusterBackupPath, parseClusterBackupPath, shortIdOf, withoutLastSlash } from './names.ts';
import { gapsIn, locationOf, type NodeBackup, openBackup } from './read-backup.ts';
import { openRepository } from './repository/open.ts';
import type { Repository } from './repository/repository.ts';

/** What a path or URL that an operator gave stands for. */
export type Found =
  | { readonly kind: 'node'; readonly parts: readonly [NodeBackup] }
  | ({ readonly kind: 'cluster' } & ClusterBackup)
  /** The location is no backup, but may hold some. */
  | { readonly kind: 'repository'; readonly catalog: Catalog };

export type OpenLocation = (location: string) => Promise<Repository>;

/**
 * Resolves `LOCATION`, `LOCATION/NODE-TIME` or `LOCATION/TIME`, the last of which is a cluster backup. Throws
 * {@link BackupUnusable} if it names a backup that is absent, incomplete or ambiguous.
 */
export async function findBackup(given: string, open: OpenLocation = openRepository): Promise<Found> {
  const repository = await open(withoutLastSlash(given));
  const names = await repository.list('');
  if (names.includes(MANIFEST_FILE) || names.includes(ROWS_FILE))
    return { kind: 'node', parts: [await openBackup(repository, '')] };
  const path = parseClusterBackupPath(given);
  if (names.length > 0 || path === undefined) return { kind: 'repository', catalog: new Catalog(repository) };
  return { kind: 'cluster', ...(await findClusterBackup(new Catalog(await open(path.location)), path)) };
}

/** Like {@link findBackup}, but a mere location is refused with the name of a backup in it. */
export async function findNamedBackup(given: string): Promise<Exclude<Found, { kind: 'repository' }>> {
  const found = await findBackup(given);
  if (found.kind !== 'repository') return found;
  const { backups } = await found.catalog.list();
  const newest = clusterBackupsIn(backups).findLast(isRestorable)?.name ?? backups.at(-1)?.folder;
  if (newest === undefined) throw new BackupUnusable(`${given} is not a backup`);
  const advice =
    new Set(backups.map(({ generation }) => generation)).size > 1
      ? `It holds those of several incarnations, which "circlet backup --from ${given}" lists`
      : `Name one in it, such as ${found.catalog.repository.locationOf(newest)}`;
  throw new BackupUnusable(`${given} is not a backup. ${advice}`);
}

async function findClusterBackup(catalog: Catalog, path: ClusterBackupPath): Promise<ClusterBackup> {
  const { location, stamp, shortId } = path;
  const { backups, unreadable } = await catalog.list(stamp);
  const named = clusterBackupsIn(backups)
    .filter(({ name, generation }) => name === stamp && generation.startsWith(shortId ?? ''))
    .toSorted(
      (a, b) => Number(isRestorable(b)) - Number(isRestorable(a)) || a.missing.length - b.missing.length,
    );
  const choices = new Set(named.map((each) => uniqueNameOf(each, named)));
  if (choices.size > 1)
    throw new BackupUnusable(
      `several incarnations have a backup named ${stamp} in ${location}: name ${[...choices].join(' or ')} instead, as "circlet backup --from" lists them`,
    );
  const [backup] = named;
  const error = unreadable.find((each) => each.stamp === stamp)?.error;
  // Without the generation in the name, the unreadable backup may be the one that the operator means.
  if (backup !== undefined && isRestorable(backup) && (error === undefined || shortId !== undefined))
    return backup;
  if (error !== undefined) throw error;
  const usable = clusterBackupsIn((await catalog.list()).backups).filter(
    (each) => isRestorable(each) && each.generation.startsWith(backup?.generation ?? ''),
  );
  const others =
    usable.length === 0
      ? 'this machine sees no complete backup there'
      : `the ones that can be restored are ${usable
          .slice(-7)
          .map((each) => uniqueNameOf(each, usable))
          .join(', ')}`;
  if (backup === undefined)
    throw new BackupUnusable(`${location} has no cluster backup named ${stamp}; ${others}`);
  const absent = backup.missing.filter((node) => !backup.parts.some((part) => part.manifest.node === node));
  const causes = [
    absent.length > 0 && `it has no usable part of ${absent.join(', ')}`,
    hasTooManyCorruptParts(backup) && gapsIn(backup.parts),
  ].filter(Boolean);
  throw new BackupUnusable(
    `the cluster backup ${location}/${stamp} is incomplete, because ${causes.join(', and ')}; ${others}. To restore what it has, give its parts to "circlet storage restore": ${backup.parts.map(locationOf).join(' ')}`,
  );
}

/** Returns `TIME`, or `TIME.GENERATION` if another generation has a backup of that time. */
export function uniqueNameOf({ name, generation }: ClusterBackup, all: readonly ClusterBackup[]): string {
  const isShared = all.some((other) => other.name === name && other.generation !== generation);
  return isShared ? `${name}.${shortIdOf(generation)}` : name;
}
