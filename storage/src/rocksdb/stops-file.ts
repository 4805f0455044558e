import { readFileSync, writeFileSync } from 'node:fs';
import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { savedStops, ScanStops } from '../core/store/scan-stops.ts';
import { isOutOfSpace } from '../engines/durable/disk-space.ts';
import { exists } from '../exists.ts';
import { stopsPathOf } from './store-files.ts';

const CHECKSUM_BYTES = 4;

/** Keeps a store's {@link ScanStops} across restarts. The file is not synced, because a scan is right without it. */
export class StopsFile {
  readonly stops: ScanStops;
  private readonly path: string;
  private savedVersion = 0;

  constructor(storePath: string) {
    this.path = stopsPathOf(storePath);
    const bytes = exists(this.path) ? readFileSync(this.path) : Buffer.alloc(0);
    const content = bytes.subarray(CHECKSUM_BYTES);
    const isIntact = content.length > 0 && bytes.readUInt32BE() === crc32(content);
    this.stops = new ScanStops(isIntact ? savedStops.read(new Reader(content)) : undefined);
  }

  save(): void {
    if (this.stops.version === this.savedVersion) return;
    const writer = new Writer();
    savedStops.write(writer, this.stops.saved);
    const bytes = Buffer.concat([Buffer.alloc(CHECKSUM_BYTES), writer.finish()]);
    bytes.writeUInt32BE(crc32(bytes.subarray(CHECKSUM_BYTES)));
    try {
      writeFileSync(this.path, bytes, { mode: 0o600 });
      this.savedVersion = this.stops.version;
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
    }
  }
}
