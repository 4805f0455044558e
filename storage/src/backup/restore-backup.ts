import { randomBytes } from 'node:crypto';
import { closeSync, existsSync, fstatSync, mkdirSync, openSync, readSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { RESTORED_DISK } from '@circlet/shared/ring/topology.ts';
import { putPiece } from '../core/backup/pieces.ts';
import { asStoreError, isDiskFull } from '../sqlite/errors.ts';
import { mirrorPathOf } from '../sqlite/integrity/meta-mirror.ts';
import { watermarkPathOf } from '../sqlite/integrity/wal-watermark.ts';
import { corruptMarkerPathOf } from '../sqlite/integrity/quarantine.ts';
import { SqliteStore } from '../sqlite/sqlite-store.ts';
import { STORE_FILE } from '../sqlite/store-file.ts';
import { lockPathOf, StoreLock } from '../sqlite/store-lock.ts';
import { syncDirectory } from '../sync-directory.ts';
import { BackupUnusable, type Manifest, readManifest, ROWS_FILE } from './manifest.ts';
import { HEADER_BYTES } from './write-backup.ts';

/**
 * Restoring creates a new store with the key states of a backup. The store has a new disk id, no topology, no
 * vote and no founding signature. The cluster takes the node back as one that lost its disk
 * (`core/refill/restored-rows.ts`).
 *
 *     backup  --every byte verified-->  store.sqlite.restoring  --renamed-->  store.sqlite
 */
export interface RestoreOptions {
  /** The directory of the backup. */
  readonly from: string;
  readonly dataDir: string;
  readonly clusterMark: string;
  readonly clusterKey: SipKey;
}

const CACHE_KIB = 64 * 1024;
const PIECES_PER_COMMIT = 32;

/**
 * Restores a backup, holding the store lock against nodes and other restores. On {@link BackupUnusable}, the
 * data directory is unchanged.
 */
export async function restoreBackup(options: RestoreOptions): Promise<Manifest> {
  mkdirSync(options.dataDir, { recursive: true });
  const lock = new StoreLock(join(options.dataDir, STORE_FILE));
  try {
    return await restoreLocked(options);
  } finally {
    lock.release();
  }
}

async function restoreLocked({ from, dataDir, clusterMark, clusterKey }: RestoreOptions): Promise<Manifest> {
  const path = join(dataDir, STORE_FILE);
  const found = [path, `${path}-wal`].find((each) => existsSync(each));
  if (found !== undefined)
    throw new BackupUnusable(`a store already exists (${found}): restore to an empty data directory`);
  const manifest = await readManifest(from);
  if (manifest.clusterMark !== clusterMark)
    throw new BackupUnusable(
      `${from} is a backup of another cluster ("${manifest.cluster}"), or of one with another cluster key: use its name and secrets file`,
    );
  const unfinished = `${path}.restoring`;
  const remove = () => {
    for (const file of [
      unfinished,
      `${unfinished}-wal`,
      `${unfinished}-shm`,
      watermarkPathOf(unfinished),
      mirrorPathOf(unfinished),
      lockPathOf(unfinished),
    ])
      rmSync(file, { force: true });
  };
  // Clean up after a restore that was killed.
  remove();
  try {
    fill(unfinished, from, manifest, clusterKey);
    // If the WAL remains after closing, there was no space to checkpoint it.
    if (existsSync(`${unfinished}-wal`)) throw noSpaceError(dataDir, from, manifest);
  } catch (error) {
    remove();
    throw isDiskFull(asStoreError(error, unfinished)) ? noSpaceError(dataDir, from, manifest) : error;
  }
  // Side files of an earlier store do not apply to this one.
  for (const file of [watermarkPathOf(path), mirrorPathOf(path), corruptMarkerPathOf(path)])
    rmSync(file, { force: true });
  renameSync(unfinished, path);
  remove();
  syncDirectory(dataDir);
  return manifest;
}

const newDisk = () => Buffer.concat([Buffer.from(RESTORED_DISK, 'hex'), randomBytes(12)]);

function fill(path: string, from: string, manifest: Manifest, clusterKey: SipKey): void {
  const store = new SqliteStore({ path, cacheKiB: CACHE_KIB, newDisk });
  try {
    let entries = 0;
    let pieces = 0;
    store.begin();
    for (const piece of piecesIn(join(from, ROWS_FILE), manifest.bytes)) {
      entries += putPiece(store, clusterKey, piece);
      if (++pieces % PIECES_PER_COMMIT > 0) continue;
      store.commit();
      store.begin();
    }
    store.commit();
    if (entries !== manifest.rows + manifest.hints)
      throw corruptBackupError(from, 'its row count differs from the manifest');
  } catch (error) {
    throw error instanceof DecodeError ? corruptBackupError(from, error.message) : error;
  } finally {
    store.close();
  }
}

function* piecesIn(path: string, bytes: number): Generator<Uint8Array, void> {
  const file = openSync(path, 'r');
  try {
    if (fstatSync(file).size !== bytes)
      throw corruptBackupError(path, 'its length differs from the manifest');
    for (let at = 0; at < bytes; ) {
      const header = readAt(file, at, HEADER_BYTES);
      const length = header.readUInt32LE(0);
      at += HEADER_BYTES;
      if (at + length > bytes) throw corruptBackupError(path, `at byte ${at}`);
      const piece = readAt(file, at, length);
      if (crc32(piece) !== header.readUInt32LE(4)) throw corruptBackupError(path, `at byte ${at}`);
      yield piece;
      at += length;
    }
  } finally {
    closeSync(file);
  }
}

function readAt(file: number, at: number, length: number): Buffer {
  const bytes = Buffer.alloc(length);
  if (readSync(file, bytes, 0, length, at) !== length)
    throw corruptBackupError('the rows file', `at byte ${at}`);
  return bytes;
}

function noSpaceError(dataDir: string, from: string, { bytes }: Manifest): BackupUnusable {
  return new BackupUnusable(
    `not enough space in ${dataDir} to restore ${from}: the backup has ${bytes} bytes, and restoring needs two to three times that`,
  );
}

function corruptBackupError(subject: string, detail: string): BackupUnusable {
  return new BackupUnusable(
    `${subject} is damaged (${detail}): use another backup, or start the node with an empty directory if other replicas have its keys`,
  );
}
