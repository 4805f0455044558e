import { closeSync, openSync, readSync } from 'node:fs';
import { StoreOutdated } from '../core/store/store.ts';
import { isOutOfSpace, probeFindsNoSpace } from '../engines/durable/disk-space.ts';
import { StoreDamaged, StoreUnusable } from '../engines/errors.ts';

/** SQLite primary result codes after which nothing this process knows of the file can be trusted. */
const FATAL_CODES = new Set([
  8, // READONLY
  10, // IOERR
  11, // CORRUPT
  26, // NOTADB
]);
/** The primary result codes that mean the file is corrupt. */
const CORRUPTION_CODES = new Set([
  11, // CORRUPT
  26, // NOTADB
]);
/** IOERR_SHORT_READ: the file ends before a page that it should have. */
const SHORT_READ = 522;
/** IOERR_WRITE: SQLite's code for every failed write except ENOSPC, including EDQUOT (quota exceeded). */
const FAILED_WRITE = 778;
/** IOERR_FSYNC. */
const FAILED_SYNC = 1034;
const SQLITE_ERROR = 1;
const SQLITE_BUSY = 5;
const SQLITE_READONLY = 8;
const SQLITE_FULL = 13;
/** A byte of the file's header. SQLite only reads a file in which it is higher. */
const WRITE_VERSION = { at: 18, max: 2 };

/**
 * Returns whether SQLite, a checksum or the cluster has found the file itself to be bad, so that a restart
 * would not help.
 */
export function isCorruption(error: unknown): boolean {
  return error instanceof StoreDamaged || error instanceof StoreOutdated || hasCorruptionCode(error);
}

function hasCorruptionCode(error: unknown): boolean {
  return CORRUPTION_CODES.has(primaryCode(error)) || extendedCode(error) === SHORT_READ;
}

/**
 * Gives a file system error the matching SQLite code, so that callers classify one kind of error. An exceeded
 * quota counts as a full disk.
 */
export function asStoreError(error: unknown, file: string | undefined): unknown {
  if (!(error instanceof Error) || 'errcode' in error) return quotaAsFull(error, file);
  const errcode = isOutOfSpace(error) ? SQLITE_FULL : 10;
  return Object.assign(new Error(error.message, { cause: error }), { errcode });
}

/**
 * Makes the error of a failed sync fatal, even if it reports a full disk: the commit cannot be rolled back, and
 * the kernel may have dropped its pages.
 */
export function asFailedSync(error: unknown): Error {
  const reason = error instanceof Error ? error.message : String(error);
  return Object.assign(new Error(`disk I/O error: ${reason}`, { cause: error }), { errcode: FAILED_SYNC });
}

/**
 * Turns a failed write into SQLITE_FULL if a probe write finds no space, since SQLite does not report the
 * cause. Returns other errors unchanged.
 */
export function quotaAsFull(error: unknown, file: string | undefined): unknown {
  if (extendedCode(error) !== FAILED_WRITE || file === undefined || !probeFindsNoSpace(file)) return error;
  return Object.assign(new Error('the disk or its quota is full', { cause: error }), {
    errcode: SQLITE_FULL,
  });
}

/** Returns whether the process must exit because its view of the file may be wrong. */
export function isFatalStoreError(error: unknown): boolean {
  return (
    error instanceof StoreUnusable || error instanceof StoreOutdated || FATAL_CODES.has(primaryCode(error))
  );
}

function isBusy(error: unknown): boolean {
  return primaryCode(error) === SQLITE_BUSY;
}

export function isDiskFull(error: unknown): boolean {
  return primaryCode(error) === SQLITE_FULL;
}

/** Converts an error from opening the store into a message for the operator. */
export function toOpenError(path: string, error: unknown): unknown {
  const code = primaryCode(error);
  if (code === 0) return error;
  const reason = isBusy(error)
    ? 'another process has this store open; every storage node needs its own data directory'
    : `SQLite says "${error instanceof Error ? error.message : String(error)}"`;
  // The file has identified itself as a Circlet store, so a generic error means corruption. SQLite also says
  // READONLY if it could open a file only for reading.
  const isCorrupt =
    hasCorruptionCode(error) ||
    code === SQLITE_ERROR ||
    (code === SQLITE_READONLY && hasWrongWriteVersion(path));
  return new (isCorrupt ? StoreDamaged : StoreUnusable)(`${path}: ${reason}`, { cause: error });
}

function hasWrongWriteVersion(path: string): boolean {
  const file = openSync(path, 'r');
  try {
    const version = Buffer.alloc(1);
    readSync(file, version, 0, 1, WRITE_VERSION.at);
    return version.readUInt8() > WRITE_VERSION.max;
  } finally {
    closeSync(file);
  }
}

function primaryCode(error: unknown): number {
  return extendedCode(error) & 0xff;
}

function extendedCode(error: unknown): number {
  if (typeof error !== 'object' || error === null || !('errcode' in error)) return 0;
  return typeof error.errcode === 'number' ? error.errcode : 0;
}
