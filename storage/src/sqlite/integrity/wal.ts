/**
 * SQLite's write-ahead log as far as recovery believes it (sqlite.org/fileformat2.html, section 4): a header with its checksum,
 * then frames of one page each. A frame counts if its salts are the header's and its checksum goes on from the frame before;
 * what was committed ends with the last such frame that says "commit". All behind it is spilled, torn or of an older log.
 */
export interface CommittedLog {
  /** Where the first byte lies that was not committed; 0 without a log, or with a header that is damaged. */
  readonly end: number;
  /** Bytes of a frame: its header and a page. */
  readonly frame: number;
}

export const LOG_HEADER = 32;
export const FRAME_HEADER = 24;

export function committedLog(log: Buffer): CommittedLog {
  return committedIn((at, bytes) => log.subarray(at, at + bytes));
}

/** Of a log that may be larger than what can be read at once. `read` returns fewer bytes where it ends; they may change with its next call. */
export function committedIn(read: (at: number, bytes: number) => Buffer): CommittedLog {
  const header = Buffer.from(read(0, LOG_HEADER));
  if (header.length < LOG_HEADER) return { end: 0, frame: 0 };
  // The last bit of the magic number says in which byte order the words are summed; all else is big-endian.
  const isLittle = (header.readUInt32BE(0) & 1) === 0;
  const frame = FRAME_HEADER + header.readUInt32BE(8);
  const salts = header.subarray(16, 24);
  let sum = summed({ a: 0, b: 0 }, header.subarray(0, 24), isLittle);
  if (header.readUInt32BE(24) !== sum.a || header.readUInt32BE(28) !== sum.b) return { end: 0, frame };
  let end = LOG_HEADER;
  for (let at = LOG_HEADER; ; at += frame) {
    const next = read(at, frame);
    if (next.length < frame || !next.subarray(8, 16).equals(salts)) break;
    sum = sumBehind(sum, next, isLittle);
    if (next.readUInt32BE(16) !== sum.a || next.readUInt32BE(20) !== sum.b) break;
    const isCommit = next.readUInt32BE(4) !== 0;
    if (isCommit) end = at + frame;
  }
  return { end, frame };
}

/** The checksum that a frame goes on from. */
export interface Sum {
  readonly a: number;
  readonly b: number;
}

/** What a frame should have for its checksum. */
export function sumBehind(before: Sum, frame: Buffer, isLittle: boolean): Sum {
  return summed(summed(before, frame.subarray(0, 8), isLittle), frame.subarray(FRAME_HEADER), isLittle);
}

function summed(sum: Sum, bytes: Buffer, isLittle: boolean): Sum {
  const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let { a, b } = sum;
  for (let at = 0; at < bytes.length; at += 8) {
    a = (a + words.getUint32(at, isLittle) + b) >>> 0;
    b = (b + words.getUint32(at + 4, isLittle) + a) >>> 0;
  }
  return { a, b };
}
