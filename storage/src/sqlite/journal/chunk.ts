import { StoreDamaged } from '../errors.ts';

/**
 * A chunk is one row of the journal, and always fills one page of 4 KiB:
 *
 *     sequence number  bytes used  seal  (tag  chain length  chain)*  padding
 *
 * A tag says what its record is about. A chain has its own checksum, and the seal covers everything else.
 */
export const CHUNK_BYTES = 4048;
const USED_AT = 8;
const SEAL_AT = 10;
const HEADER = 14;
const LENGTH_AT = 8;
const RECORD_HEADER = 10;

export const CHAIN_BYTES_MAX = CHUNK_BYTES - HEADER - RECORD_HEADER;

export interface ChunkRecord {
  readonly tag: number;
  /** The place of the record's chain in the chunk. */
  readonly offset: number;
  readonly length: number;
}

/** The chunk that is being filled. */
export class OpenChunk {
  /** The bytes used. Setting it back discards the later records. */
  used = HEADER;
  readonly bytes = Buffer.alloc(CHUNK_BYTES);

  constructor(seq: number) {
    this.bytes.writeDoubleBE(seq, 0);
  }

  hasRoomFor(chain: Uint8Array): boolean {
    return this.used + RECORD_HEADER + chain.length <= CHUNK_BYTES;
  }

  /** Returns the offset of the chain. */
  append(tag: number, chain: Uint8Array): number {
    const { bytes, used } = this;
    bytes.writeDoubleBE(tag, used);
    bytes.writeUInt16BE(chain.length, used + LENGTH_AT);
    bytes.set(chain, used + RECORD_HEADER);
    this.used += RECORD_HEADER + chain.length;
    return used + RECORD_HEADER;
  }

  sealed(): Uint8Array {
    this.bytes.writeUInt16BE(this.used, USED_AT);
    this.bytes.writeInt32BE(sealOf(this.bytes), SEAL_AT);
    return this.bytes;
  }
}

/**
 * Throws {@link StoreDamaged} if the seal is wrong, because unknown rows would then silently revert to older
 * versions.
 */
export function decodeChunk(blob: unknown): {
  readonly seq: number;
  readonly records: readonly ChunkRecord[];
} {
  if (!(blob instanceof Uint8Array) || blob.length !== CHUNK_BYTES) throw corruptChunk();
  const bytes = Buffer.from(blob.buffer, blob.byteOffset, blob.length);
  if (bytes.readInt32BE(SEAL_AT) !== sealOf(bytes)) throw corruptChunk();
  const records: ChunkRecord[] = [];
  for (let at = HEADER; hasRecordAt(bytes, at); at = nextRecord(bytes, at)) {
    const length = bytes.readUInt16BE(at + LENGTH_AT);
    records.push({ tag: bytes.readDoubleBE(at), offset: at + RECORD_HEADER, length });
  }
  return { seq: bytes.readDoubleBE(0), records };
}

const corruptChunk = () => new StoreDamaged('a chunk of the journal fails its checksum');

function hasRecordAt(bytes: Buffer, at: number): boolean {
  return at + RECORD_HEADER <= Math.min(bytes.readUInt16BE(USED_AT), CHUNK_BYTES);
}

function nextRecord(bytes: Buffer, at: number): number {
  return at + RECORD_HEADER + bytes.readUInt16BE(at + LENGTH_AT);
}

/** FNV-1a of the headers. They are scattered, and a call of the native CRC for each would cost more. */
function sealOf(bytes: Buffer): number {
  let seal = fnv(0x811c9dc5, bytes, 0, SEAL_AT);
  for (let at = HEADER; hasRecordAt(bytes, at); at = nextRecord(bytes, at))
    seal = fnv(seal, bytes, at, at + RECORD_HEADER);
  return seal;
}

function fnv(seed: number, bytes: Buffer, start: number, end: number): number {
  let hash = seed;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ (bytes[at] ?? 0), 0x01000193);
  return hash;
}
