import { closeSync, constants, fdatasyncSync, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { readSynced } from '../engines/durable/read-synced.ts';
import { StoreUnusable } from '../engines/errors.ts';

export const WATERMARK_FILE = 'WATERMARK';
const FORMAT = 2;
const RECORD_BYTES = 16;

/**
 * A file with the number of the last synced commit, and the store's format. RocksDB silently ends a WAL at its first
 * damaged record, so a store whose last commit is below the watermark has lost acknowledged writes.
 *
 * It is written after the WAL's sync, and is not synced itself. After a power cut it may lag, but is never ahead.
 */
export class Watermark {
  private readonly path: string;
  private readonly record = Buffer.alloc(RECORD_BYTES);
  private file: number | undefined;

  constructor(storePath: string) {
    this.path = join(storePath, WATERMARK_FILE);
  }

  /** Returns 0 if the file is missing or corrupt. Throws {@link StoreUnusable} for another format. */
  read(): number {
    const bytes = readSynced(this.path);
    if (bytes.length < RECORD_BYTES || bytes.readUInt32BE(0) !== crc32(bytes.subarray(4))) return 0;
    const format = bytes.readUInt32BE(4);
    if (format !== FORMAT)
      throw new StoreUnusable(`${this.path} has format ${format}, and this release reads only ${FORMAT}`);
    return bytes.readDoubleBE(8);
  }

  write(commit: number): void {
    const { record } = this;
    record.writeUInt32BE(FORMAT, 4);
    record.writeDoubleBE(commit, 8);
    record.writeUInt32BE(crc32(record.subarray(4)), 0);
    this.file ??= openSync(this.path, constants.O_RDWR | constants.O_CREAT, 0o600);
    writeSync(this.file, record, 0, RECORD_BYTES, 0);
  }

  sync(): void {
    if (this.file !== undefined) fdatasyncSync(this.file);
  }

  close(): void {
    if (this.file !== undefined) closeSync(this.file);
    this.file = undefined;
  }
}
