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
 * Makes a new store of a backup: another disk, which has been in no topology, has voted on nothing and signed nothing, with the
 * states that the old one had. Its pod is taken back as one that lost its disk (`core/membership/restored-rows.ts`).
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

/** Throws {@link BackupUnusable}, and leaves the data directory as it was. Meanwhile no pod can start there, and no other restore. */
export async function restoreBackup(options: RestoreOptions): Promise<Manifest> {
  mkdirSync(options.dataDir, { recursive: true });
  const lock = new StoreLock(join(options.dataDir, STORE_FILE));
  try {
    return await restored(options);
  } finally {
    lock.release();
  }
}

async function restored({ from, dataDir, clusterMark, clusterKey }: RestoreOptions): Promise<Manifest> {
  const path = join(dataDir, STORE_FILE);
  const found = [path, `${path}-wal`].find((each) => existsSync(each));
  if (found !== undefined)
    throw new BackupUnusable(`there is a store already (${found}): restore to an empty data directory`);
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
  // Of a restore that was killed.
  remove();
  try {
    fill(unfinished, from, manifest, clusterKey);
    // Rows go by way of the log, which is gone when the file itself has them all.
    if (existsSync(`${unfinished}-wal`)) throw noRoom(dataDir, from, manifest);
  } catch (error) {
    remove();
    throw isDiskFull(asStoreError(error, unfinished)) ? noRoom(dataDir, from, manifest) : error;
  }
  // What was noted of a store before is not true of this one.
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
    if (entries !== manifest.rows + manifest.hints) throw damaged(from, 'it has not as many rows as it says');
  } catch (error) {
    throw error instanceof DecodeError ? damaged(from, error.message) : error;
  } finally {
    store.close();
  }
}

function* piecesIn(path: string, bytes: number): Generator<Uint8Array, void> {
  const file = openSync(path, 'r');
  try {
    if (fstatSync(file).size !== bytes) throw damaged(path, 'it is not as long as it was');
    for (let at = 0; at < bytes; ) {
      const header = readAt(file, at, HEADER_BYTES);
      const length = header.readUInt32LE(0);
      at += HEADER_BYTES;
      if (at + length > bytes) throw damaged(path, `at byte ${at}`);
      const piece = readAt(file, at, length);
      if (crc32(piece) !== header.readUInt32LE(4)) throw damaged(path, `at byte ${at}`);
      yield piece;
      at += length;
    }
  } finally {
    closeSync(file);
  }
}

function readAt(file: number, at: number, length: number): Buffer {
  const bytes = Buffer.alloc(length);
  if (readSync(file, bytes, 0, length, at) !== length) throw damaged('the file of rows', `at byte ${at}`);
  return bytes;
}

function noRoom(dataDir: string, from: string, { bytes }: Manifest): BackupUnusable {
  return new BackupUnusable(
    `there is no room in ${dataDir} for ${from}: that has ${bytes} bytes, and takes two or three times as many while it is restored`,
  );
}

function damaged(what: string, how: string): BackupUnusable {
  return new BackupUnusable(
    `${what} is damaged (${how}): take another backup, or start the pod with an empty directory if others have its keys`,
  );
}
