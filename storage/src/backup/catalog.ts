import type { ClusterBackupSummary } from '@circlet/shared/protocol/operator-node/backup.ts';
import { isRestoredFounder, sourceOfDisk } from '@circlet/shared/ring/founding.ts';
import { isCut } from '../core/backup/cut.ts';
import { NoManifest } from './manifest.ts';
import { type BackupName, markersIn, parseFolder, shortIdOf } from './names.ts';
import { type NodeBackup, openBackup } from './read-backup.ts';
import type { Repository } from './repository/repository.ts';

export interface ListedBackup extends NodeBackup, BackupName {}

/** A folder whose manifest is damaged or cannot be read. It may belong to any generation. */
export interface UnreadableBackup extends BackupName {
  readonly error: Error;
}

/** What a location held when it was listed. */
export interface Listing {
  /** Everything in the root. */
  readonly names: readonly string[];
  /** The backups of all nodes of all generations, oldest first. */
  readonly backups: readonly ListedBackup[];
  readonly unreadable: readonly UnreadableBackup[];
}

/** A cluster backup has no file of its own. Each part names all the others, so no step can fail between them. */
export interface ClusterBackup extends ClusterBackupSummary {
  readonly cluster: string;
  readonly generation: string;
  /** When its first part began. */
  readonly begunMs: number;
  readonly parts: readonly ListedBackup[];
  /** It has all the parts that were planned, but may hold half a transaction. */
  readonly isTorn: boolean;
}

export const isComplete = ({ missing, isTorn }: ClusterBackup): boolean => missing.length === 0 && !isTorn;
export const isRestorable = ({ missing, isDegraded }: ClusterBackup): boolean =>
  missing.length === 0 || isDegraded;

/** Whether the backup does not count some parts that it has. */
export const hasTooManyCorruptParts = ({ parts, missing }: ClusterBackup): boolean =>
  parts.some(({ manifest }) => missing.includes(manifest.node));

export const haveTransactions = (parts: readonly NodeBackup[]): boolean =>
  parts.some(({ manifest }) => manifest.hasTransactions === true);

/** Returns whether these backups together may hold half a transaction. Only all parts of one cut cannot (rule 56). */
export function areTorn(parts: readonly NodeBackup[]): boolean {
  if (!haveTransactions(parts)) return false;
  const group = parts[0]?.manifest.partOf;
  if (group === undefined || parts.some(({ manifest }) => manifest.partOf?.id !== group.id)) return true;
  const byNode = new Map(parts.map(({ manifest }) => [manifest.node, manifest.partOf?.cut]));
  return !isCut(group, [...byNode.values()]);
}

const PARALLEL_READS = 8;

/** Lists a location. Manifests never change, so a catalog reads each only once. */
export class Catalog {
  readonly repository: Repository;
  private known = new Map<string, ListedBackup>();

  constructor(repository: Repository) {
    this.repository = repository;
  }

  /** Leaves out backups from before `fromStamp`. Throws only if the root cannot be listed. */
  async list(fromStamp = ''): Promise<Listing> {
    const names = await this.repository.list('');
    const found = new Map<string, ListedBackup>();
    const unreadable: UnreadableBackup[] = [];
    const folders = names.values();
    const readFolders = async (): Promise<void> => {
      for (const folder of folders) {
        const name = parseFolder(folder);
        if (name === undefined || name.stamp < fromStamp) continue;
        try {
          const backup = this.known.get(folder) ?? (await this.read(folder, name, names));
          if (backup !== undefined) found.set(folder, backup);
        } catch (error) {
          if (!(error instanceof Error)) throw error;
          unreadable.push({ ...name, error });
        }
      }
    };
    await Promise.all(Array.from({ length: PARALLEL_READS }, readFolders));
    this.known = found;
    const backups = [...found.values()].toSorted((a, b) => compare(a.stamp + a.folder, b.stamp + b.folder));
    return { names, backups, unreadable };
  }

  /** Returns undefined for a backup that is unfinished or has been deleted. */
  private async read(
    folder: string,
    name: BackupName,
    names: readonly string[],
  ): Promise<ListedBackup | undefined> {
    try {
      return { ...name, ...(await openBackup(this.repository, folder)) };
    } catch (error) {
      if (!(error instanceof NoManifest)) throw error;
      if (markersIn(names, name.node).some(({ stamp }) => stamp === name.stamp)) return undefined;
      // Some S3 stores go on listing a folder whose files have been deleted.
      if ((await this.repository.list(folder)).length === 0) return undefined;
      throw error;
    }
  }
}

const compare = (a: string, b: string): number => Number(a > b) - Number(a < b);

/** Groups the parts of cluster backups, oldest first. */
export function clusterBackupsIn(all: readonly ListedBackup[]): readonly ClusterBackup[] {
  const groups = Map.groupBy(all, ({ manifest }) => manifest.partOf?.id).values();
  const backups = [...groups].flatMap((parts) => {
    const first = parts[0]?.manifest;
    if (first?.partOf === undefined) return [];
    const { name, generation, nodes, replicas, absent = [] } = first.partOf;
    // Corrupt rows are left out. On a majority of a key's owners, that could lose a write.
    const corrupt = parts.filter(({ manifest }) => manifest.damaged > 0);
    const isMinority = corrupt.length + absent.length <= Math.min(replicas, nodes.length) / 2;
    const usable = parts.filter((part) => isMinority || !corrupt.includes(part));
    const missing = nodes.filter((node) => !usable.some(({ manifest }) => manifest.node === node));
    return {
      name,
      cluster: first.cluster,
      generation,
      begunMs: Math.min(...parts.map(({ manifest }) => Date.parse(manifest.begun))),
      nodes: nodes.length,
      parts,
      missing,
      isDegraded: missing.length > 0 && missing.every((node) => absent.includes(node)),
      isTorn: missing.every((node) => absent.includes(node)) && areTorn(parts),
      bytes: parts.reduce((sum, { manifest }) => sum + manifest.bytes, 0),
    };
  });
  return backups.toSorted((a, b) => compare(a.name, b.name));
}

/** Returns the cluster backups that can be restored, and those that their generation has started since its last. */
export function worthListing(all: readonly ListedBackup[]): readonly ClusterBackup[] {
  const backups = clusterBackupsIn(all);
  const last = new Map(backups.filter(isRestorable).map(({ generation, name }) => [generation, name]));
  return backups.filter((each) => isRestorable(each) || each.name > (last.get(each.generation) ?? ''));
}

/**
 * Returns the short id of the generation from whose backup this one was restored, `unknown` if that is none of those in
 * `all`, or null if no backup shows a restore. The ids of the founders' disks tell, so released backups do too.
 */
export function restoredFrom(generation: string | undefined, all: readonly ListedBackup[]): string | null {
  const founder = all.find(
    (each) => each.generation === generation && isRestoredFounder(each.manifest.disk, each.manifest.epoch),
  );
  if (generation === undefined || founder === undefined) return null;
  const prefix = sourceOfDisk(founder.manifest.disk);
  const [source, ...others] = new Set(
    all.map((each) => each.generation ?? '').filter((id) => id !== generation && id.startsWith(prefix)),
  );
  return source === undefined || others.length > 0 ? 'unknown' : shortIdOf(source);
}
