/**
 * The names in a backup location, which several clusters may share:
 *
 *     storage-0-2026-12-17T060000Z                    one node's backup, under its plain name
 *     storage-0.1f0c93ab-2026-12-17T060000Z           the same, if another generation has taken the plain name
 *     .storage-0.1f0c93ab-2026-12-17T060000Z.part     the marker of that folder, while it is being written or deleted
 *     .storage-0.1f0c93ab-2026-12-17T060000Z.plain    the marker of the folder with the plain name
 *     storage-0.1f0c93ab.has-left                     the node has left the cluster
 *
 * Earlier releases write markers without the short id of the generation.
 */
export interface BackupName {
  readonly node: string;
  readonly shortId: string | undefined;
  readonly stamp: string;
}

/** The time in the name of a backup. It is the whole name of a cluster backup. */
export const STAMP = String.raw`\d{4}-\d\d-\d\dT\d{6}Z`;
export const CLUSTER_BACKUP_NAME = new RegExp(`^${STAMP}$`);
const SHORT_ID = String.raw`(?:\.([\da-f]{8}))?`;
const FOLDER = new RegExp(`^([^.].*?)${SHORT_ID}-(${STAMP})$`);
const CLUSTER_BACKUP_PATH = new RegExp(`^(.*/)?(${STAMP})${SHORT_ID}/*$`);

/** Returns the part of a generation's id that names and listings show. */
export const shortIdOf = (generation: string): string => generation.slice(0, 8);

/** Formats a time as in the names of backups, which sort by it. */
export function timestampOf(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+/, '').replaceAll(':', '');
}

export const timeOf = (stamp: string): number => Date.parse(stamp.replace(/(..)(..)Z$/, ':$1:$2Z'));

const withId = (node: string, shortId: string | undefined): string =>
  shortId === undefined ? node : `${node}.${shortId}`;

const folderOf = ({ node, shortId, stamp }: BackupName): string => `${withId(node, shortId)}-${stamp}`;

export interface BackupMarker extends BackupName {
  readonly isPlain: boolean;
}

export const markerOf = (marker: BackupMarker): string =>
  `.${folderOf(marker)}.${marker.isPlain ? 'plain' : 'part'}`;

export const markedFolderOf = (marker: BackupMarker): string =>
  folderOf(marker.isPlain ? { ...marker, shortId: undefined } : marker);

/** It stops `restore --if-any`, because the node can only rejoin with an empty store. */
export const leftMarkerOf = (node: string, generation: string | undefined): string =>
  `${withId(node, generation && shortIdOf(generation))}.has-left`;

export function parseFolder(folder: string): BackupName | undefined {
  const [, node, shortId, stamp] = FOLDER.exec(folder) ?? [];
  return node === undefined || stamp === undefined ? undefined : { node, shortId, stamp };
}

/** Returns the markers of all generations for a node's name. */
export function markersIn(names: readonly string[], node: string): readonly BackupMarker[] {
  return names.flatMap((file) => {
    const [, folder = '', ending] = /^\.(.*)\.(part|plain)$/.exec(file) ?? [];
    const name = parseFolder(folder);
    return name?.node === node ? { ...name, isPlain: ending === 'plain' } : [];
  });
}

export interface ClusterBackupPath extends Omit<BackupName, 'node'> {
  readonly location: string;
}

/** Splits `LOCATION/TIME` or `LOCATION/TIME.GENERATION`. */
export function parseClusterBackupPath(path: string): ClusterBackupPath | undefined {
  const [, parent = '.', stamp, shortId] = CLUSTER_BACKUP_PATH.exec(path) ?? [];
  return stamp === undefined ? undefined : { location: withoutLastSlash(parent), stamp, shortId };
}

export const withoutLastSlash = (path: string): string => path.replace(/(?<=[^/:])\/+$/, '');
