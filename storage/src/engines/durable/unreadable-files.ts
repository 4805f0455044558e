import { closeSync, fstatSync, openSync, readdirSync, readSync } from 'node:fs';
import { join } from 'node:path';
import { fileCause } from '@circlet/shared/io/file-errors.ts';
import { exists } from '../../exists.ts';
import { StoreUnusable } from '../errors.ts';
import type { StoreFiles } from './durable-engine.ts';
import { mirrorPathOf } from './meta-mirror.ts';

const PIECE_BYTES = 1024 * 1024;
/** Opening a store reads its logs whole, and the indexes at the end of RocksDB's table files. */
const TAIL_BYTES = 20 * PIECE_BYTES;

/**
 * Throws {@link StoreUnusable}, with the file and the cause, if a part that opening a store needs cannot be read. The
 * libraries hide both: after EACCES, RocksDB's says "Database does not exist", and after EIO, SQLite says "malformed".
 */
export function checkReadable(files: StoreFiles, path: string): void {
  const ownFiles = [...files.logs, ...files.sideFiles, mirrorPathOf].map((pathOf) => pathOf(path));
  if (!files.isDirectory) ownFiles.push(path);
  else if (exists(path)) ownFiles.push(...readdirSync(path).map((name) => join(path, name)));
  for (const file of ownFiles.filter(exists)) readThrough(file, TAIL_BYTES);
}

/** Reads the last `bytes` of a file, or throws {@link StoreUnusable}. `onProgress` gets the share that is read. */
export function readThrough(path: string, bytes: number, onProgress?: (share: number) => void): void {
  const piece = Buffer.allocUnsafe(PIECE_BYTES);
  let file: number | undefined;
  try {
    file = openSync(path, 'r');
    const stats = fstatSync(file);
    // Even an empty file can fail to be read.
    const end = stats.isFile() ? Math.max(1, stats.size) : 0;
    for (let at = Math.max(0, end - bytes); at < end; at += PIECE_BYTES) {
      readSync(file, piece, 0, PIECE_BYTES, at);
      onProgress?.(at / end);
    }
  } catch (error) {
    throw new StoreUnusable(`cannot read ${path}: ${fileCause(error)}`, { cause: error });
  } finally {
    if (file !== undefined) closeSync(file);
  }
}
