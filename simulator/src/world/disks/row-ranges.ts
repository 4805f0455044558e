/**
 * The byte range of a row's blob in a closed SQLite file (sqlite.org/fileformat2.html, section 1.6). The
 * B-tree is walked from its root, because searching for the blob's bytes would also find stale copies left by
 * page splits and in the freelist.
 */
export interface RowRange {
  readonly prefix: number;
  readonly start: number;
  readonly end: number;
}

const INTERIOR = 0x05;
const LEAF = 0x0d;

/**
 * Returns the ranges of a table's rows in prefix order. The range of a blob with overflow pages is wrong,
 * which its checksum reveals.
 */
export function rowRanges(file: Buffer, rootPage: number): readonly RowRange[] {
  const pageSize = file.readUInt16BE(16) === 1 ? 65_536 : file.readUInt16BE(16);
  const start = (rootPage - 1) * pageSize;
  const page = file.subarray(start, start + pageSize);
  const kind = page.readUInt8(0);
  if (kind !== INTERIOR && kind !== LEAF) throw new Error(`page ${rootPage} is not a table B-tree page`);
  const cells = Array.from({ length: page.readUInt16BE(3) }, (_, i) =>
    page.readUInt16BE((kind === LEAF ? 8 : 12) + 2 * i),
  );
  if (kind === LEAF) return cells.map((cell) => rangeOfCell(page, start, cell));
  const children = [...cells.map((cell) => page.readUInt32BE(cell)), page.readUInt32BE(8)];
  return children.flatMap((child) => rowRanges(file, child));
}

/**
 * Parses a leaf cell: payload length, row id, payload. The payload is a header, whose first byte is its
 * length, and then the blob.
 */
function rangeOfCell(page: Buffer, pageStart: number, cell: number): RowRange {
  const length = varint(page, cell);
  const prefix = varint(page, length.end);
  const payload = pageStart + prefix.end;
  const start = payload + page.readUInt8(prefix.end);
  return { prefix: prefix.value, start, end: payload + length.value };
}

/** Reads a big-endian varint. Lengths and prefixes are below 2^53, so the special ninth byte never occurs. */
function varint(page: Buffer, at: number): { readonly value: number; readonly end: number } {
  let value = 0;
  for (let end = at; ; end++) {
    const byte = page.readUInt8(end);
    value = value * 128 + (byte & 0x7f);
    if (byte < 0x80) return { value, end: end + 1 };
  }
}
