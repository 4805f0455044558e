import { type FileHandle, mkdir, open, rename, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { piecesOf } from '../core/backup/pieces.ts';
import type { Store } from '../core/store/store.ts';
import { FORMAT, type Manifest, MANIFEST_FILE, ROWS_FILE } from './manifest.ts';

/**
 * Writes what a store holds to a new directory while its pod serves. The rows are read on the thread that serves, a piece at a
 * time, for a tenth of it; everything else is done by others, so a backup volume that is slow, full or gone costs the pod
 * nothing. (SQLite's own backup would hold the connection while it writes, and stall every request with such a volume.)
 *
 *     .NAME.part  --rows, then the manifest, synced--  renamed-->  NAME
 */
export interface BackupOptions {
  readonly store: Store;
  readonly directory: string;
  readonly origin: Pick<Manifest, 'cluster' | 'clusterMark' | 'node' | 'epoch'>;
  readonly begun: Date;
  /** How many rows and hints are in it so far. */
  readonly progress: (entries: number) => void;
  /** Between two pieces: the store is about to be closed. */
  readonly signal: AbortSignal;
}

const BUSY_SHARE = 0.1;
const PAUSE_MS_MIN = 1;
/** What is not synced yet comes all at once in the end, and then takes everybody's disk. */
const SYNC_BYTES = 32 * 1024 * 1024;

export async function writeBackup(options: BackupOptions): Promise<Manifest> {
  const { directory, begun, origin, store } = options;
  const part = partOf(directory);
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

/** Hidden, and without a manifest until it is whole. */
export function partOf(directory: string): string {
  return join(dirname(directory), `.${basename(directory)}.part`);
}

type Copied = Pick<Manifest, 'rows' | 'hints' | 'damaged' | 'bytes'>;

async function writeRows(file: FileHandle, { store, signal, progress }: BackupOptions): Promise<Copied> {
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
