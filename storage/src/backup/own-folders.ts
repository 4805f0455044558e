import type { ListedBackup, Listing } from './catalog.ts';
import { MANIFEST_FILE, ROWS_FILE } from './manifest.ts';
import {
  leftMarkerOf,
  markedFolderOf,
  type BackupMarker,
  markerOf,
  markersIn,
  shortIdOf,
  timestampOf,
} from './names.ts';
import type { Repository } from './repository/repository.ts';

/**
 * Creates and deletes the folders of one node of one generation. Another cluster may use the same location, node names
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
  private readonly generation: string;
  /** The stamp of the backup that is being written. */
  private writing: string | undefined;

  constructor(repository: Repository, node: string, generation: string) {
    this.repository = repository;
    this.node = node;
    this.generation = generation;
  }

  /** Calls `write` with the name of a folder that no other process uses. Later calls must give a later time. */
  async create<T>(stampMs: number, signal: AbortSignal, write: (folder: string) => Promise<T>): Promise<T> {
    const { repository } = this;
    const before = await repository.list('');
    let marker = this.markerAt(timestampOf(stampMs));
    for (let ms = stampMs; before.some((name) => name.includes(markedFolderOf(marker)));)
      marker = this.markerAt(timestampOf((ms += 1_000)));
    const plain = { ...marker, isPlain: true };
    this.writing = marker.stamp;
    try {
      // Of two nodes that write a marker and then list, at least one sees the other's.
      await repository.write(markerOf(marker), [], signal);
      const names = await repository.list('');
      const isContested = markersIn(names, this.node).some(
        ({ stamp, shortId }) => stamp === plain.stamp && shortId !== plain.shortId,
      );
      if (isContested || names.includes(markedFolderOf(plain))) return await write(markedFolderOf(marker));
      await repository.write(markerOf(plain), [], signal);
      return await write(markedFolderOf(plain));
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
      const isOwn = marker.shortId === shortIdOf(this.generation);
      if (isOwn && marker.stamp !== this.writing) await this.deleteMarker(marker).catch(record);
    }
    const leftMarker = leftMarkerOf(this.node, this.generation);
    if (names.includes(leftMarker)) await this.repository.remove(leftMarker).catch(record);
    return errors;
  }

  private async deleteBackup(
    { folder, shortId, stamp }: ListedBackup,
    names: readonly string[],
  ): Promise<void> {
    const marker = { ...this.markerAt(stamp), isPlain: shortId === undefined };
    const isMarked = names.includes(markerOf(marker));
    if (!isMarked) await this.repository.write(markerOf(marker), []);
    await this.repository.remove(`${folder}/${MANIFEST_FILE}`);
    // The caller goes on with the markers that were listed.
    if (!isMarked) await this.deleteMarker(marker);
  }

  /** Deletes the marked folder first, unless it has a manifest. */
  private async deleteMarker(marker: BackupMarker): Promise<void> {
    const { repository } = this;
    const folder = markedFolderOf(marker);
    const isFinished = (await repository.list(folder)).includes(MANIFEST_FILE);
    // MinIO finds an unfinished upload only by its exact key.
    if (!isFinished) for (const path of [`${folder}/${ROWS_FILE}`, folder]) await repository.remove(path);
    await repository.remove(markerOf(marker));
  }

  private markerAt(stamp: string): BackupMarker {
    return { node: this.node, shortId: shortIdOf(this.generation), stamp, isPlain: false };
  }
}
