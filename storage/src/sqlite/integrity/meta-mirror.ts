import { closeSync, constants, fdatasyncSync, openSync, writeSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { readSynced } from './read-synced.ts';

/**
 * Some records a second time, in a synced file of their own: a log that is cut short must not take them along. They are what a node has
 * agreed to with others, which decides which topology there is; a few are written for each.
 */
export class MetaMirror {
  private readonly path: string;
  private file: number | undefined;
  /** With what the transaction under way has put. */
  private records: Records;
  private agreed: Records;
  /** What the file has; undefined when it may be torn. */
  private written: Records | undefined;

  constructor(path: string) {
    this.path = path;
    this.records = this.agreed = this.written = read(path);
  }

  get all(): Readonly<Records> {
    return this.records;
  }

  /** To be kept when it is committed. */
  put(name: string, value: Uint8Array): void {
    const text = Buffer.from(value).toString('base64');
    if (this.records[name] !== text) this.records = { ...this.records, [name]: text };
  }

  /** Of a transaction that came to nothing. */
  undo(): void {
    this.records = this.agreed;
  }

  /** Durable when it returns. If it throws, for want of room, the next commit writes it. */
  committed(): void {
    this.agreed = this.records;
    if (this.written === this.records) return;
    this.written = undefined;
    this.file ??= openSync(this.path, constants.O_RDWR | constants.O_CREAT, 0o600);
    const text = Buffer.from(JSON.stringify(this.records));
    const bytes = Buffer.alloc(HEADER_BYTES + text.length);
    bytes.writeUInt32BE(crc32(text), 0);
    bytes.writeUInt32BE(text.length, 4);
    text.copy(bytes, HEADER_BYTES);
    for (let at = 0; at < bytes.length; ) at += writeSync(this.file, bytes, at, bytes.length - at, at);
    fdatasyncSync(this.file);
    this.written = this.records;
  }

  close(): void {
    if (this.file !== undefined) closeSync(this.file);
  }
}

/** By name, in base64. */
type Records = Record<string, string>;

export const keptOf = (path: string) => `${path}.kept`;

const HEADER_BYTES = 8;

/** None where the file cannot be believed. */
function read(path: string): Records {
  const bytes = readSynced(path);
  if (bytes.length < HEADER_BYTES) return {};
  const text = bytes.subarray(HEADER_BYTES, HEADER_BYTES + bytes.readUInt32BE(4));
  return bytes.readUInt32BE(0) === crc32(text) ? (JSON.parse(text.toString()) as Records) : {};
}
