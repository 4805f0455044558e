import { accessSync, constants } from 'node:fs';
import { dirname } from 'node:path';
import { StoreOutdated } from '../core/store/store.ts';
import { isNoRoom, lacksRoomBeside } from './no-room.ts';

/** SQLite primary result codes after which nothing this process knows of the file can be trusted. */
const FATAL_CODES = new Set([
  8, // READONLY
  10, // IOERR
  11, // CORRUPT
  26, // NOTADB
]);
/** Those that say that the file is wrong. */
const DAMAGE_CODES = new Set([
  11, // CORRUPT
  26, // NOTADB
]);
/** IOERR_SHORT_READ: the file ends before a page that it should have. */
const SHORT_READ = 522;
/** IOERR_WRITE: what SQLite makes of every failed write but one with ENOSPC, and so of one with EDQUOT. */
const FAILED_WRITE = 778;
const SQLITE_ERROR = 1;
const SQLITE_BUSY = 5;
const SQLITE_READONLY = 8;
const SQLITE_FULL = 13;

/** The file cannot be used as it is; the message says what to do. */
export class StoreUnusable extends Error {
  override name = 'StoreUnusable';
}

/** The file cannot be relied on any more, whatever is left in it: its pod is better off with an empty one. */
export class StoreDamaged extends StoreUnusable {
  override name = 'StoreDamaged';
}

/** Whether SQLite, a checksum or the cluster has found the file itself wrong: it will be as wrong after a restart. */
export function isDamage(error: unknown): boolean {
  return error instanceof StoreDamaged || error instanceof StoreOutdated || saysDamaged(error);
}

function saysDamaged(error: unknown): boolean {
  return DAMAGE_CODES.has(primaryCode(error)) || extendedCode(error) === SHORT_READ;
}

/** An error of the database `file` or of the files beside it, as SQLite would have put it; a used-up quota is a full disk. */
export function asStoreError(error: unknown, file: string | undefined): unknown {
  if (!(error instanceof Error) || 'errcode' in error) return quotaAsFull(error, file);
  const errcode = isNoRoom(error) ? SQLITE_FULL : 10;
  return Object.assign(new Error(error.message, { cause: error }), { errcode });
}

/** SQLite does not tell why a write failed: a write of our own does. Any other error is returned as it is. */
export function quotaAsFull(error: unknown, file: string | undefined): unknown {
  if (extendedCode(error) !== FAILED_WRITE || file === undefined || !lacksRoomBeside(file)) return error;
  return Object.assign(new Error('the disk or its quota is full', { cause: error }), {
    errcode: SQLITE_FULL,
  });
}

/** Whether the process must end: what it believes of its file may be wrong (invariants.md, section 4). */
export function isFatalStoreError(error: unknown): boolean {
  return (
    error instanceof StoreUnusable || error instanceof StoreOutdated || FATAL_CODES.has(primaryCode(error))
  );
}

export function isDiskFull(error: unknown): boolean {
  return primaryCode(error) === SQLITE_FULL;
}

/** An error met while opening, in words for whoever started the pod. */
export function whyUnusable(path: string, error: unknown): unknown {
  const code = primaryCode(error);
  if (code === 0) return error;
  const reason =
    code === SQLITE_BUSY
      ? 'another process has this store open; every storage pod needs a data directory of its own'
      : `SQLite says "${error instanceof Error ? error.message : String(error)}"`;
  // What SQLite cannot make sense of while it opens a file that says it is ours was ours.
  const isWrong =
    saysDamaged(error) || code === SQLITE_ERROR || (code === SQLITE_READONLY && mayBeWritten(path));
  return new (isWrong ? StoreDamaged : StoreUnusable)(`${path}: ${reason}`, { cause: error });
}

function mayBeWritten(path: string): boolean {
  try {
    // SQLite needs to put others beside it.
    for (const needed of [path, dirname(path)]) accessSync(needed, constants.W_OK);
    return true;
  } catch {
    return false;
  }
}

function primaryCode(error: unknown): number {
  return extendedCode(error) & 0xff;
}

function extendedCode(error: unknown): number {
  if (typeof error !== 'object' || error === null || !('errcode' in error)) return 0;
  return typeof error.errcode === 'number' ? error.errcode : 0;
}
