import { mkdir, readdir, rm, rmdir } from 'node:fs/promises';
import { join } from 'node:path';
import { BackupUnusable, type Manifest, readManifest } from './manifest.ts';

/**
 * A backup in the backup directory, which nodes may share. Each backup is a subdirectory such as
 * `NODE-2026-12-17T060000Z`.
 */
export interface StoredBackup {
  readonly path: string;
  readonly manifest: Manifest;
}

const STAMP = String.raw`\d{4}-\d\d-\d\dT\d{6}Z`;

/**
 * Returns the path for a new backup. Retention relies on names sorting in creation order, so the name is at
 * least one second after the previous one, even if two backups start within a second or the clock has been
 * set back.
 */
export async function newBackupPath(directory: string, node: string, begun: Date): Promise<string> {
  const last = (await namesIn(directory, new RegExp(`^${node}-${STAMP}$`))).at(-1);
  const lastMs = last === undefined ? Number.NEGATIVE_INFINITY : timeIn(last);
  return join(directory, nameOf(node, new Date(Math.max(begun.getTime(), lastMs + 1_000))));
}

/** Returns the time in a backup's name, in Unix milliseconds. */
function timeIn(name: string): number {
  const [, day = '', h = '', m = '', s = ''] = /(.{10})T(..)(..)(..)Z$/.exec(name) ?? [];
  return Date.parse(`${day}T${h}:${m}:${s}Z`);
}

function nameOf(node: string, at: Date): string {
  return `${node}-${at.toISOString().replace(/\.\d+/, '').replaceAll(':', '')}`;
}

/** Returns a node's complete backups, oldest first. */
export async function backupsIn(directory: string, node: string): Promise<readonly StoredBackup[]> {
  const found: StoredBackup[] = [];
  for (const name of await namesIn(directory, new RegExp(`^${node}-${STAMP}$`))) {
    const path = join(directory, name);
    try {
      found.push({ path, manifest: await readManifest(path) });
    } catch (error) {
      if (!(error instanceof BackupUnusable)) throw error;
    }
  }
  return found;
}

/**
 * Returns a node's newest backup. Throws {@link BackupUnusable} if that one is unusable: only an operator may
 * choose an older one.
 */
export async function newestIn(directory: string, node: string): Promise<StoredBackup | undefined> {
  const name = (await namesIn(directory, new RegExp(`^${node}-${STAMP}$`))).at(-1);
  if (name === undefined) return undefined;
  const path = join(directory, name);
  return { path, manifest: await readManifest(path) };
}

/**
 * Returns the newest backup from another disk of the same node that has more keys. A node that restarted
 * empty backs up its empty store too.
 */
export async function findLargerBackup(
  directory: string,
  { node, disk, rows }: Manifest,
): Promise<StoredBackup | undefined> {
  const all = await backupsIn(directory, node);
  return all.findLast(({ manifest }) => manifest.disk !== disk && manifest.rows > rows);
}

/**
 * Throws if this process cannot write backups there. It tries, because the permission bits do not decide on NFS
 * or a read-only mount.
 */
export async function checkWritable(directory: string, node: string): Promise<void> {
  const probe = join(directory, `.${node}.probe`);
  try {
    await mkdir(probe, { recursive: true });
    await rmdir(probe);
  } catch (cause) {
    const code = cause instanceof Error && 'code' in cause ? cause.code : cause;
    const user = process.getuid === undefined ? 'this user' : `user ${process.getuid()}`;
    throw new Error(`${user} cannot write to the backup directory (${String(code)}): ${directory}`, {
      cause,
    });
  }
}

/** Deletes the remains of interrupted backups. Must not be called while a backup is running. */
export async function deleteIncomplete(directory: string, node: string): Promise<void> {
  await mkdir(directory, { recursive: true });
  for (const name of await namesIn(directory, new RegExp(String.raw`^\.${node}-${STAMP}\.part$`)))
    await rm(join(directory, name), { recursive: true, force: true });
}

/**
 * Keeps the newest `keep` backups, and the last backup of each of `keep` earlier disks, and deletes the rest.
 * If all replicas lose their disks, backups of the new, empty disks must not displace the only copies of the
 * data.
 */
export async function deleteOld(directory: string, node: string, keep: number): Promise<void> {
  const all = await backupsIn(directory, node);
  const lastByDisk = new Map(all.map(({ path, manifest }) => [manifest.disk, path]));
  const lastOfEachDisk = [...lastByDisk.values()].slice(-keep - 1);
  for (const { path } of all.slice(0, -keep))
    if (!lastOfEachDisk.includes(path)) await rm(path, { recursive: true, force: true });
}

async function namesIn(directory: string, pattern: RegExp): Promise<readonly string[]> {
  const names = await readdir(directory).catch((error: unknown) => {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return [];
    throw error;
  });
  return names.filter((name) => pattern.test(name)).toSorted();
}
