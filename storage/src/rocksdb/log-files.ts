import {
  closeSync,
  copyFileSync,
  fdatasyncSync,
  ftruncateSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import crc32c from 'crc-32/crc32c.js';
import { isOutOfSpace } from '../engines/durable/disk-space.ts';
import { StoreDamaged } from '../engines/errors.ts';

/** RocksDB's WALs and manifests are blocks of records. A record has a checksum, a length, a type and its payload. */
const BLOCK_BYTES = 32 * 1024;
const [LENGTH_AT, TYPE_AT, HEADER_BYTES] = [4, 6, 7];
const TYPE = { whole: 1, first: 2, last: 4 };

/**
 * Gets a store's WALs and manifests ready for RocksDB, which refuses a manifest whose last write a power cut has torn,
 * and loops for ever on a record of the wrong type. Whether an acknowledged commit is lost is checked after opening.
 */
export function prepareLogFiles(storePath: string): void {
  const names = readdirSync(storePath);
  const manifest = names.includes('CURRENT') ? readFileSync(join(storePath, 'CURRENT'), 'latin1').trim() : '';
  if (!names.includes(manifest)) throw new StoreDamaged(`${storePath} has no manifest`);
  if (!names.some((name) => /^OPTIONS-\d+$/.test(name)))
    throw new StoreDamaged(`${storePath} has no options`);
  for (const name of names.filter((each) => /^(?:\d+\.log|MANIFEST-\d+)$/.test(each))) {
    const path = join(storePath, name);
    const file = openSync(path, 'r+');
    try {
      // A killed process may have left commits only in the kernel's cache, and they must not be served from there.
      fdatasyncSync(file);
      const bad = firstBadRecord(file);
      if (bad === undefined) continue;
      // A torn write leaves the type as it was, or zero.
      if (bad.type > TYPE.last) throw new StoreDamaged(`${path} is damaged at byte ${bad.offset}`);
      if (!name.startsWith('MANIFEST')) continue;
      keepUncut(path);
      ftruncateSync(file, bad.offset);
    } finally {
      closeSync(file);
    }
  }
}

/** The bad record may be a flipped bit, with intact ones after it. The store is then set aside, and should be whole. */
function keepUncut(manifest: string): void {
  try {
    copyFileSync(manifest, join(dirname(manifest), 'MANIFEST.uncut'));
  } catch (error) {
    // A full disk tears writes, and the node must start on it.
    if (!isOutOfSpace(error)) throw error;
  }
}

/** Returns a log file's content with one more short record, which begins a new block if this one lacks the room. */
export function withRecord(log: Buffer, payload: readonly number[]): Buffer {
  const left = BLOCK_BYTES - (log.length % BLOCK_BYTES);
  const fits = left - HEADER_BYTES;
  if (fits < 0) return Buffer.concat([log, Buffer.alloc(left), fragmentOf(TYPE.whole, payload)]);
  if (fits >= payload.length) return Buffer.concat([log, fragmentOf(TYPE.whole, payload)]);
  return Buffer.concat([
    log,
    fragmentOf(TYPE.first, payload.slice(0, fits)),
    fragmentOf(TYPE.last, payload.slice(fits)),
  ]);
}

function fragmentOf(type: number, payload: readonly number[]): Buffer {
  const fragment = Buffer.of(0, 0, 0, 0, payload.length, 0, type, ...payload);
  fragment.writeUInt32LE(checksumOf(fragment.subarray(TYPE_AT)));
  return fragment;
}

function firstBadRecord(file: number): { readonly offset: number; readonly type: number } | undefined {
  const buffer = Buffer.allocUnsafe(BLOCK_BYTES);
  for (let offset = 0; ; offset += BLOCK_BYTES) {
    const block = buffer.subarray(0, readSync(file, buffer, 0, BLOCK_BYTES, offset));
    for (let at = 0; at + HEADER_BYTES <= block.length;) {
      const end = at + HEADER_BYTES + block.readUInt16LE(at + LENGTH_AT);
      if (end > block.length || checksumOf(block.subarray(at + TYPE_AT, end)) !== block.readUInt32LE(at))
        return { offset: offset + at, type: block.readUInt8(at + TYPE_AT) };
      at = end;
    }
    if (block.length < BLOCK_BYTES) return undefined;
  }
}

/** RocksDB stores a CRC-32C rotated, and with a constant added. */
function checksumOf(bytes: Uint8Array): number {
  const crc = crc32c.buf(bytes);
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0;
}
