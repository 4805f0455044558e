import { crc32 } from '@circlet/shared/hash/crc32.ts';

/**
 * A running hash of every event (two FNV-1a-style words). Two runs of the same seed must end with the same
 * digest.
 */
export class Trace {
  events = 0;
  private a = 0x811c9dc5;
  private b = 0x01000193;

  add(atMs: number, label: string, bytes?: Uint8Array): void {
    this.events++;
    this.mix(Math.floor(atMs * 1e6) >>> 0);
    for (let i = 0; i < label.length; i++) this.mix(label.charCodeAt(i));
    // Frames are most of the input, so their bytes are hashed with the native CRC-32.
    if (bytes !== undefined) this.mix(crc32(bytes));
  }

  get digest(): string {
    return [this.a, this.b].map((word) => (word >>> 0).toString(16).padStart(8, '0')).join('');
  }

  private mix(value: number): void {
    this.a = Math.imul(this.a ^ value, 0x01000193);
    this.b = Math.imul(this.b ^ value, 0x85ebca6b) ^ (this.b >>> 15);
  }
}
