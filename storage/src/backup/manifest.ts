import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Identity } from '@circlet/shared/host/outbox.ts';

/** The content of `backup.json`. It is written last, so a directory without it is not a backup. */
export interface Manifest {
  readonly format: typeof FORMAT;
  readonly cluster: string;
  /** Identifies the cluster and its secret. States from another cluster would look corrupt here. */
  readonly clusterMark: string;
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
}

/**
 * The backup format: a sequence of pieces (`core/backup/pieces.ts`), each preceded by its length and
 * checksum. Format 1 was never released.
 */
export const FORMAT = 2;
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

const STRING_FIELDS = ['cluster', 'clusterMark', 'node', 'disk', 'begun', 'done'];
const COUNT_FIELDS = ['epoch', 'rows', 'hints', 'damaged', 'bytes'];

/** Reads and validates a manifest. Throws {@link BackupUnusable}. */
export async function readManifest(directory: string): Promise<Manifest> {
  const path = join(directory, MANIFEST_FILE);
  let parsed: Record<string, unknown>;
  try {
    parsed = { ...(JSON.parse(await readFile(path, 'utf8')) as object) };
  } catch (error) {
    const why = error instanceof Error ? error.message : String(error);
    throw new BackupUnusable(`${directory} is not a complete backup (${why}): use another one`);
  }
  if (typeof parsed['format'] === 'number' && parsed['format'] !== FORMAT)
    throw new BackupUnusable(
      `${path} has format ${parsed['format']}: restore it with the version that made it`,
    );
  const isValid =
    parsed['format'] === FORMAT &&
    STRING_FIELDS.every((name) => typeof parsed[name] === 'string') &&
    COUNT_FIELDS.every((name) => Number.isSafeInteger(parsed[name]) && (parsed[name] as number) >= 0);
  if (!isValid) throw new BackupUnusable(`${path} is damaged: use another backup`);
  return parsed as unknown as Manifest;
}
