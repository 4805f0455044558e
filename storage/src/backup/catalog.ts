import type { ClusterBackupSummary } from '@circlet/shared/protocol/backup.ts';
import { BackupUnusable, type Manifest, readManifest, STAMP } from './manifest.ts';
import type { Repository } from './repository/repository.ts';

/** One node's backup: a folder such as `storage-0-2026-12-17T060000Z`. */
export interface NodeBackup {
  readonly repository: Repository;
  readonly folder: string;
  readonly manifest: Manifest;
}

/** A cluster backup has no file of its own. Each part names all the others, so no step can fail between them. */
export interface ClusterBackup extends ClusterBackupSummary {
  readonly generation: string;
  readonly parts: readonly NodeBackup[];
}

const FOLDER = new RegExp(`^([^.].*)-(${STAMP})$`);

/** Formats a time as in the names of backups, which sort by it. */
export function stampOf(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+/, '').replaceAll(':', '');
}

function timeIn(folder: string): number {
  const [, day = '', h = '', m = '', s = ''] = /(.{10})T(..)(..)(..)Z$/.exec(folder) ?? [];
  return Date.parse(`${day}T${h}:${m}:${s}Z`);
}

/** Exists while a backup is being written, so that what a killed node leaves behind can be found. */
export const unfinishedMarkerOf = (folder: string): string => `.${folder}.part`;

/** What a repository holds. Manifests never change, so each is read once. */
export class Catalog {
  readonly repository: Repository;
  private manifests = new Map<string, Manifest>();

  constructor(repository: Repository) {
    this.repository = repository;
  }

  /** Returns the usable backups of all nodes, each node's oldest first. */
  async all(): Promise<readonly NodeBackup[]> {
    const { repository } = this;
    const found = new Map<string, Manifest>();
    for (const folder of await repository.list('')) {
      if (!FOLDER.test(folder)) continue;
      const manifest = this.manifests.get(folder) ?? (await this.manifestIfUsable(folder));
      if (manifest !== undefined) found.set(folder, manifest);
    }
    this.manifests = found;
    return Array.from(found, ([folder, manifest]) => ({ repository, folder, manifest }));
  }

  /**
   * Returns a node's newest finished backup. Throws {@link BackupUnusable} if that one is unusable: only an operator
   * may choose an older one.
   */
  async newestOf(node: string): Promise<NodeBackup | undefined> {
    const { repository } = this;
    const names = await repository.list('');
    for (const folder of names.toReversed()) {
      if (nodeOf(folder) !== node || names.includes(unfinishedMarkerOf(folder))) continue;
      // Some S3 stores go on listing a folder whose files have been deleted.
      if ((await repository.list(folder)).length === 0) continue;
      return { repository, folder, manifest: await readManifest(repository, folder) };
    }
    return undefined;
  }

  /**
   * Returns the earliest time for the name of a node's next backup. Retention relies on names sorting in creation
   * order, even if two backups start within a second or the clock has been set back.
   */
  async nextStampMs(node: string): Promise<number> {
    const last = (await this.repository.list('')).findLast((name) => nodeOf(name) === node);
    return last === undefined ? 0 : timeIn(last) + 1_000;
  }

  /** Deletes the remains of a node's interrupted backups. Must not be called while it is writing one. */
  async deleteUnfinished(node: string): Promise<void> {
    for (const name of await this.repository.list('')) {
      const folder = /^\.(.*)\.part$/.exec(name)?.[1];
      if (folder === undefined || nodeOf(folder) !== node) continue;
      if ((await this.manifestIfUsable(folder)) === undefined) await this.repository.remove(folder);
      await this.repository.remove(name);
    }
  }

  /**
   * Deletes a node's backups, except for the newest `keep`, and its part of the newest complete cluster backup. It also
   * keeps the last backup of each of `keep` earlier disks and clusters: after a loss of all disks, backups of the new,
   * empty ones must not displace the only copies of the data.
   */
  async deleteOld(node: string, keep: number): Promise<void> {
    const all = await this.all();
    const own = backupsOf(node, all);
    const complete = clusterBackupsIn(all).filter(({ missing }) => missing.length === 0);
    const lastOfEach = <T>(items: readonly T[], keyOf: (item: T) => string): readonly T[] =>
      [...new Map(items.map((item) => [keyOf(item), item])).values()].slice(-keep - 1);
    const spared = [
      ...lastOfEach(own, ({ manifest }) => manifest.disk),
      ...lastOfEach(complete, ({ generation }) => generation).flatMap(({ parts }) => parts),
    ];
    for (const backup of own.slice(0, -keep))
      if (!spared.includes(backup)) await this.repository.remove(backup.folder);
  }

  private async manifestIfUsable(folder: string): Promise<Manifest | undefined> {
    try {
      return await readManifest(this.repository, folder);
    } catch (error) {
      if (error instanceof BackupUnusable) return undefined;
      throw error;
    }
  }
}

const nodeOf = (folder: string): string | undefined => FOLDER.exec(folder)?.[1];

export function backupsOf(node: string, all: readonly NodeBackup[]): readonly NodeBackup[] {
  return all.filter(({ folder }) => nodeOf(folder) === node);
}

/** Groups the parts of cluster backups, oldest first. */
export function clusterBackupsIn(all: readonly NodeBackup[]): readonly ClusterBackup[] {
  const groups = Map.groupBy(all, ({ manifest }) => manifest.partOf?.id).values();
  const backups = [...groups].flatMap((parts) => {
    const group = parts[0]?.manifest.partOf;
    if (group === undefined) return [];
    // Corrupt rows are left out. On a majority of a key's owners, that could lose a write.
    const corrupt = parts.filter(({ manifest }) => manifest.damaged > 0);
    const usable = parts.filter(
      (part) => corrupt.length <= Math.min(group.replicas, group.nodes.length) / 2 || !corrupt.includes(part),
    );
    const missing = group.nodes.filter((node) => !usable.some(({ manifest }) => manifest.node === node));
    const bytes = parts.reduce((sum, { manifest }) => sum + manifest.bytes, 0);
    return {
      name: group.name,
      generation: group.generation,
      nodes: group.nodes.length,
      parts,
      missing,
      bytes,
    };
  });
  return backups.toSorted((a, b) => Number(a.name > b.name) - Number(a.name < b.name));
}

/** Returns the complete cluster backups, and those that have been started since the last of them. */
export function worthListing(all: readonly NodeBackup[]): readonly ClusterBackup[] {
  const backups = clusterBackupsIn(all);
  const last = backups.findLastIndex(({ missing }) => missing.length === 0);
  return backups.filter(({ missing }, i) => missing.length === 0 || i > last);
}
