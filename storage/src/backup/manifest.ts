import { NODE_NAME } from '@circlet/shared/causality/dot.ts';
import type { Identity } from '@circlet/shared/host/outbox.ts';
import { streamText, TooLarge } from '@circlet/shared/io/bounded-text.ts';
import { REPLICAS_MAX } from '@circlet/shared/protocol/limits.ts';
import type { BackupGroup } from '../core/backup/backups.ts';
import type { CutState } from '../core/backup/snapshot.ts';
import { CLUSTER_BACKUP_NAME } from './names.ts';
import { NoSuchFile, type Repository } from './repository/repository.ts';

/** The content of `backup.json`. It is written last, so a folder without it is not a backup. */
export interface Manifest {
  readonly format: (typeof FORMATS)[number];
  readonly cluster: string;
  /** Identifies the cluster's name and key, which a cluster that is restored from this one may share. */
  readonly clusterMark: string;
  /** The topology's generation in hex, and its N. Earlier releases record them only in `partOf`. */
  readonly founding?: string;
  readonly replicas?: number;
  readonly node: string;
  readonly disk: string;
  readonly epoch: number;
  /**
   * The start and end times, in ISO 8601. The backup holds every write that the node acknowledged before the
   * start.
   */
  readonly begun: string;
  readonly done: string;
  readonly rows: number;
  readonly hints: number;
  /** The number of corrupt rows that were left out. */
  readonly damaged: number;
  /** The size of the rows file. */
  readonly bytes: number;
  /** The cluster backup that this is a valid part of. */
  readonly partOf?: PartOf | undefined;
  /** Present if the node has ever served a transaction, or has an intent. */
  readonly hasTransactions?: true;
}

/**
 * The backup format: a sequence of pieces (`core/backup/pieces.ts`), each preceded by its length and
 * checksum. Format 1 was never released.
 */
export const FORMAT = 2;
/** The same, with a row that has an intent. */
export const FORMAT_WITH_INTENTS = 3;
/** Likewise, with a row that a group of transactions holds. */
export const FORMAT_WITH_HOLDS = 4;
/** Likewise, with a row that has the staged intent of a joint commit. */
export const FORMAT_WITH_STAGED = 5;
const FORMATS = [FORMAT, FORMAT_WITH_INTENTS, FORMAT_WITH_HOLDS, FORMAT_WITH_STAGED] as const;
export const HEADER_BYTES = 8;
export const MANIFEST_FILE = 'backup.json';
export const ROWS_FILE = 'rows';

/** Returns the cluster mark as the manifest stores it. */
export function clusterMarkOf({ clusterMark }: Identity): string {
  return Buffer.from(clusterMark, 'latin1').toString('hex');
}

/** A backup cannot be restored. The message says why, and what to do. */
export class BackupUnusable extends Error {
  override name = 'BackupUnusable';
}

export class NoManifest extends BackupUnusable {}

/** With 255 nodes of the longest names, a manifest has under 40 KiB. */
const MANIFEST_BYTES_MAX = 2 ** 20;
const STRING_FIELDS = ['cluster', 'clusterMark', 'node', 'disk', 'begun', 'done'];
const COUNT_FIELDS = ['epoch', 'rows', 'hints', 'damaged', 'bytes'];

/** Reads and validates a manifest. Throws {@link BackupUnusable}. */
export async function readManifest(repository: Repository, folder: string): Promise<Manifest> {
  const file = folder === '' ? MANIFEST_FILE : `${folder}/${MANIFEST_FILE}`;
  const path = repository.locationOf(file);
  let parsed: Record<string, unknown>;
  try {
    parsed = { ...(JSON.parse(await streamText(repository.read(file), MANIFEST_BYTES_MAX)) as object) };
  } catch (error) {
    if (error instanceof TooLarge)
      throw new BackupUnusable(`${path} is damaged (${error.message}): use another backup`);
    if (!(error instanceof NoSuchFile || error instanceof SyntaxError)) throw error;
    const location = repository.locationOf(folder);
    const Unusable = error instanceof NoSuchFile ? NoManifest : BackupUnusable;
    throw new Unusable(`${location} is not a complete backup (${error.message}): use another one`);
  }
  const isKnown = FORMATS.some((format) => format === parsed['format']);
  if (typeof parsed['format'] === 'number' && !isKnown)
    throw new BackupUnusable(
      `${path} has format ${parsed['format']}: restore it with the version that made it`,
    );
  const isValid =
    isKnown &&
    STRING_FIELDS.every((name) => typeof parsed[name] === 'string') &&
    COUNT_FIELDS.every((name) => Number.isSafeInteger(parsed[name]) && (parsed[name] as number) >= 0) &&
    Date.parse(parsed['begun'] as string) >= 0 &&
    ['undefined', 'string'].includes(typeof parsed['founding']) &&
    (parsed['replicas'] === undefined || isReplicas(parsed['replicas'])) &&
    (parsed['partOf'] === undefined || isGroup({ ...parsed['partOf'] }));
  if (!isValid) throw new BackupUnusable(`${path} is damaged: use another backup`);
  return parsed as unknown as Manifest;
}

const isReplicas = (n: unknown): boolean =>
  Number.isInteger(n) && Number(n) >= 1 && Number(n) <= REPLICAS_MAX;

function isGroup({ id, name, generation, nodes, absent, replicas }: Record<string, unknown>): boolean {
  return (
    typeof id === 'string' &&
    typeof generation === 'string' &&
    typeof name === 'string' &&
    CLUSTER_BACKUP_NAME.test(name) &&
    isReplicas(replicas) &&
    (absent === undefined || Array.isArray(absent)) &&
    Array.isArray(nodes) &&
    nodes.length > 0 &&
    nodes.every((node) => typeof node === 'string' && NODE_NAME.test(node))
  );
}

/** A {@link BackupGroup} as the format stores it. */
type PartOf = Omit<BackupGroup, 'stampMs'> & {
  readonly name: string;
  /** Present if this part's atomic rows are its snapshot for the cut (rule 56). */
  readonly cut?: CutState | undefined;
};
