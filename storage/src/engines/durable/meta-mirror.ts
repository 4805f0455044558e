import { closeSync, constants, fdatasyncSync, openSync, writeSync } from 'node:fs';
import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { exists } from '../../exists.ts';
import { readSynced } from './read-synced.ts';

/**
 * A second copy of a few meta records, in a separate synced file, so that a truncated WAL cannot lose them.
 * They are the topology and the Paxos vote: a node that forgot a promise could let two topologies be chosen
 * for one epoch. Only a few writes occur per epoch.
 */
export class MetaMirror {
  private readonly path: string;
  private file: number | undefined;
  /** The records including those of the open transaction. */
  private records: Records;
  private lastCommitted: Records;
  /** The content of the file, or undefined if the file may be torn. */
  private written: Records | undefined;

  constructor(path: string) {
    this.path = path;
    this.records = this.lastCommitted = this.written = read(path);
  }

  get all(): Readonly<Records> {
    return this.records;
  }

  /** Stages a record, to be written when the transaction commits. */
  put(name: string, value: Uint8Array): void {
    const text = Buffer.from(value).toString('base64');
    if (this.records[name] !== text) this.records = { ...this.records, [name]: text };
  }

  /** Drops the records staged by a transaction that was rolled back. */
  undo(): void {
    this.records = this.lastCommitted;
  }

  /**
   * Writes the records durably after a commit. If this throws on a full disk, the next commit writes them.
   */
  afterCommit(): void {
    this.lastCommitted = this.records;
    if (this.written === this.records) return;
    this.written = undefined;
    this.file ??= openSync(this.path, constants.O_RDWR | constants.O_CREAT, 0o600);
    const text = Buffer.from(JSON.stringify(this.records));
    const bytes = Buffer.alloc(HEADER_BYTES + text.length);
    bytes.writeUInt32BE(crc32(text), 0);
    bytes.writeUInt32BE(text.length, 4);
    text.copy(bytes, HEADER_BYTES);
    for (let at = 0; at < bytes.length;) at += writeSync(this.file, bytes, at, bytes.length - at, at);
    fdatasyncSync(this.file);
    this.written = this.records;
  }

  /** Opens the file now. By the next change of the topology, its path could lead into another store. */
  openIfPresent(): void {
    if (exists(this.path)) this.file ??= openSync(this.path, 'r+');
  }

  close(): void {
    if (this.file !== undefined) closeSync(this.file);
  }
}

/** Values in base64, by record name. */
type Records = Record<string, string>;

export const mirrorPathOf = (path: string) => `${path}.kept`;

const HEADER_BYTES = 8;

/** Returns no records if the file is missing or corrupt. */
function read(path: string): Records {
  const bytes = readSynced(path);
  if (bytes.length < HEADER_BYTES) return {};
  const text = bytes.subarray(HEADER_BYTES, HEADER_BYTES + bytes.readUInt32BE(4));
  return bytes.readUInt32BE(0) === crc32(text) ? (JSON.parse(text.toString()) as Records) : {};
}
