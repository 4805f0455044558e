/**
 * The part of a WAL that SQLite's recovery accepts (sqlite.org/fileformat2.html, section 4). A WAL is a
 * checksummed header followed by frames of one page each. A frame is valid if its salts match the header's
 * and its checksum continues from the previous frame. The committed part ends with the last valid commit
 * frame. Anything after it is uncommitted, torn, or left from an older WAL.
 */
export interface CommittedWal {
  /** The offset of the first uncommitted byte, or 0 if the WAL is missing or its header is corrupt. */
  readonly end: number;
  /** The size of a frame in bytes: its header plus one page. */
  readonly frame: number;
}

export const WAL_HEADER = 32;
export const FRAME_HEADER = 24;

/**
 * Finds the committed part of a WAL that may not fit in memory. `read` returns fewer bytes at the end of the
 * file, and may reuse its buffer.
 */
export function readCommittedWal(read: (at: number, bytes: number) => Buffer): CommittedWal {
  const header = Buffer.from(read(0, WAL_HEADER));
  if (header.length < WAL_HEADER) return { end: 0, frame: 0 };
  // The last bit of the magic number gives the byte order for checksumming. All other fields are big-endian.
  const isLittle = (header.readUInt32BE(0) & 1) === 0;
  const frame = FRAME_HEADER + header.readUInt32BE(8);
  const salts = header.subarray(16, 24);
  let sum = extendChecksum({ a: 0, b: 0 }, header.subarray(0, 24), isLittle);
  if (header.readUInt32BE(24) !== sum.a || header.readUInt32BE(28) !== sum.b) return { end: 0, frame };
  let end = WAL_HEADER;
  for (let at = WAL_HEADER; ; at += frame) {
    const next = read(at, frame);
    if (next.length < frame || !next.subarray(8, 16).equals(salts)) break;
    sum = frameChecksum(sum, next, isLittle);
    if (next.readUInt32BE(16) !== sum.a || next.readUInt32BE(20) !== sum.b) break;
    const isCommit = next.readUInt32BE(4) !== 0;
    if (isCommit) end = at + frame;
  }
  return { end, frame };
}

/** The running checksum, which each frame continues. */
export interface WalChecksum {
  readonly a: number;
  readonly b: number;
}

/** Returns the expected checksum of `frame`, given the checksum before it. */
export function frameChecksum(before: WalChecksum, frame: Buffer, isLittle: boolean): WalChecksum {
  return extendChecksum(
    extendChecksum(before, frame.subarray(0, 8), isLittle),
    frame.subarray(FRAME_HEADER),
    isLittle,
  );
}

function extendChecksum(sum: WalChecksum, bytes: Buffer, isLittle: boolean): WalChecksum {
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let { a, b } = sum;
  for (let at = 0; at < bytes.length; at += 8) {
    a = (a + words.getUint32(at, isLittle) + b) >>> 0;
    b = (b + words.getUint32(at + 4, isLittle) + a) >>> 0;
  }
  return { a, b };
}
