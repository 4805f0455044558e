import { type FileHandle, mkdir, open, rename, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { piecesOf } from '../core/backup/pieces.ts';
import type { Store } from '../core/store/store.ts';
import { FORMAT, type Manifest, MANIFEST_FILE, ROWS_FILE } from './manifest.ts';

/**
 * A backup is written to a new directory while the node keeps serving. Rows are read on the serving thread,
 * one piece at a time, using at most a tenth of its time. All file I/O is asynchronous, so a slow, full or
 * missing backup volume does not stall the node. SQLite's own backup holds the connection while it writes,
 * and would block every request on such a volume.
 *
 *     .NAME.part  --write rows, write manifest, sync, rename-->  NAME
 */
export interface BackupOptions {
  readonly store: Store;
  readonly directory: string;
  readonly origin: Pick<Manifest, 'cluster' | 'clusterMark' | 'node' | 'epoch'>;
  readonly begun: Date;
  /** Called with the number of rows and hints written so far. */
  readonly progress: (entries: number) => void;
  /** Aborts the backup between two pieces. */
  readonly signal: AbortSignal;
}

const BUSY_SHARE = 0.1;
const PAUSE_MS_MIN = 1;
/** Sync this often, because one large flush at the end would saturate the disk for other users. */
const SYNC_BYTES = 32 * 1024 * 1024;

export async function writeBackup(options: BackupOptions): Promise<Manifest> {
  const { directory, begun, origin, store } = options;
  const part = partialPathOf(directory);
  await mkdir(part, { recursive: true });
  try {
    const file = await open(join(part, ROWS_FILE), 'wx', 0o600);
    const copied = await writeRows(file, options).finally(async () => await file.close());
    const times = { begun: begun.toISOString(), done: new Date().toISOString() };
    const manifest: Manifest = { format: FORMAT, ...origin, disk: store.disk, ...times, ...copied };
    await writeFile(join(part, MANIFEST_FILE), `${JSON.stringify(manifest, null, 2)}\n`, { flush: true });
    await syncDirectory(part);
    await rename(part, directory);
    await syncDirectory(dirname(directory));
    return manifest;
  } catch (error) {
    await rm(part, { recursive: true, force: true });
    throw error;
  }
}

/** Returns the hidden directory in which a backup is written until it is complete. */
export function partialPathOf(directory: string): string {
  return join(dirname(directory), `.${basename(directory)}.part`);
}

type BackupCounts = Pick<Manifest, 'rows' | 'hints' | 'damaged' | 'bytes'>;

async function writeRows(
  file: FileHandle,
  { store, signal, progress }: BackupOptions,
): Promise<BackupCounts> {
  const copied = { rows: 0, hints: 0, damaged: 0, bytes: 0 };
  const pieces = piecesOf(store);
  for (let unsynced = 0; ; ) {
    signal.throwIfAborted();
    const beganMs = performance.now();
    const { value: piece } = pieces.next();
    if (piece === undefined) break;
    const pauseMs = (performance.now() - beganMs) * (1 / BUSY_SHARE - 1);
    const { length } = piece.encoded;
    await file.appendFile(headerOf(piece.encoded));
    await file.appendFile(piece.encoded);
    copied[piece.table] += piece.entries;
    copied.damaged += piece.damaged;
    copied.bytes += HEADER_BYTES + length;
    progress(copied.rows + copied.hints);
    unsynced += length;
    if (unsynced >= SYNC_BYTES) {
      await file.datasync();
      unsynced = 0;
    }
    await sleep(Math.max(PAUSE_MS_MIN, pauseMs));
  }
  await file.sync();
  return copied;
}

export const HEADER_BYTES = 8;

function headerOf(piece: Uint8Array): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt32LE(piece.length, 0);
  header.writeUInt32LE(crc32(piece), 4);
  return header;
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path);
  await directory.sync().finally(async () => await directory.close());
}
