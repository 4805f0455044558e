import type { ListedBackup, Listing } from './catalog.ts';
import { MANIFEST_FILE } from './manifest.ts';
import { type BackupName, folderOf, leftMarkerOf, markerOf, markersIn, shortIdOf, stampOf } from './names.ts';
import type { Repository } from './repository/repository.ts';

/**
 * Creates and deletes the folders of one node of one founding. Another cluster may use the same location, node names
 * and schedule, so a folder counts as this node's only by its manifest, or by the node's marker while it has none.
 *
 *     write the marker --> write the rows      --> write the manifest --> delete the marker
 *     write the marker --> delete the manifest --> delete the rows    --> delete the marker
 *
 * No file is written twice, and no backup needs a delete, because a bucket with a retention lock refuses both.
 */
export class OwnFolders {
  private readonly repository: Repository;
  private readonly node: string;
  private readonly founding: string;
  /** The stamp of the backup that is being written. */
  private writing: string | undefined;

  constructor(repository: Repository, node: string, founding: string) {
    this.repository = repository;
    this.node = node;
    this.founding = founding;
  }

  /** Calls `write` with the name of a folder that no other process uses. Later calls must give a later time. */
  async create<T>(stampMs: number, signal: AbortSignal, write: (folder: string) => Promise<T>): Promise<T> {
    const { repository } = this;
    const before = await repository.list('');
    let name = this.nameAt(stampOf(stampMs));
    for (let ms = stampMs; before.includes(markerOf(name)) || before.includes(folderOf(name)); )
      name = this.nameAt(stampOf((ms += 1_000)));
    this.writing = name.stamp;
    try {
      // Of two nodes that write a marker and then list, at least one sees the other's.
      await repository.write(markerOf(name), [], signal);
      const names = await repository.list('');
      const isTaken = names.includes(plainFolderOf(name)) || isContested(name, names);
      return await write(isTaken ? folderOf(name) : plainFolderOf(name));
    } finally {
      this.writing = undefined;
    }
  }

  /** Deletes `outdated`, the node's markers and its unfinished backups. Returns the errors, none of which stops it. */
  async cleanUp({ names }: Listing, outdated: readonly ListedBackup[]): Promise<readonly unknown[]> {
    const errors: unknown[] = [];
    const record = (error: unknown): void => void errors.push(error);
    for (const backup of outdated) await this.deleteBackup(backup, names).catch(record);
    for (const marker of markersIn(names, this.node)) {
      const isOwn = marker.shortId === shortIdOf(this.founding);
      const isHandled = outdated.some(({ stamp }) => stamp === marker.stamp);
      if (isOwn && !isHandled && marker.stamp !== this.writing)
        await this.deleteMarker(marker, names).catch(record);
    }
    const leftMarker = leftMarkerOf(this.node, this.founding);
    if (names.includes(leftMarker)) await this.repository.remove(leftMarker).catch(record);
    return errors;
  }

  private async deleteBackup({ folder, stamp }: ListedBackup, names: readonly string[]): Promise<void> {
    const marker = markerOf(this.nameAt(stamp));
    if (!names.includes(marker)) await this.repository.write(marker, []);
    for (const path of [`${folder}/${MANIFEST_FILE}`, folder, marker]) await this.repository.remove(path);
  }

  private async deleteMarker(name: BackupName, names: readonly string[]): Promise<void> {
    const { repository } = this;
    const folders = isContested(name, names) ? [folderOf(name)] : [plainFolderOf(name), folderOf(name)];
    for (const folder of folders)
      if (!(await repository.list(folder)).includes(MANIFEST_FILE)) await repository.remove(folder);
    await repository.remove(markerOf(name));
  }

  private nameAt(stamp: string): BackupName {
    return { node: this.node, shortId: shortIdOf(this.founding), stamp };
  }
}

const plainFolderOf = (name: BackupName): string => folderOf({ ...name, shortId: undefined });

/** Returns whether a node of another founding may be writing to the plain folder. */
function isContested({ node, shortId, stamp }: BackupName, names: readonly string[]): boolean {
  return markersIn(names, node).some((marker) => marker.stamp === stamp && marker.shortId !== shortId);
}
