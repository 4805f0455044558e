import type { Locator } from '../core/store/store.ts';
import { StoreDamaged } from '../engines/errors.ts';
import type { Borrowed, Database } from './database.ts';
import { type PiecedTable, pieceKey } from './keys.ts';

/**
 * A value is stored in pieces, and the first begins with the length of the whole.
 *
 * The library moves every value of 2 KiB or more into a blob file, and has no option against that. Such a file spans the
 * whole ring, and goes only when its last value has gone. Deleted values would stay on the disk, and free no space.
 */
const PIECE_BYTES = 2_040;
const LENGTH_BYTES = 4;

const firstPiece = Buffer.allocUnsafeSlow(LENGTH_BYTES + PIECE_BYTES);

export const lengthOf = (first: Buffer): number => first.readUInt32BE(0);

const piecesOf = (length: number): number => Math.max(1, Math.ceil(length / PIECE_BYTES));

/** Returns the keys of all pieces but the first. */
export function furtherKeys(table: PiecedTable, at: Locator, length: number): Buffer[] {
  return Array.from({ length: piecesOf(length) - 1 }, (_, i) => pieceKey(table, at, i + 1));
}

/** Returns the value that begins with this piece. */
export function joinPieces(database: Database, table: PiecedTable, at: Locator, first: Borrowed): Uint8Array {
  const value = new Uint8Array(lengthOf(first.bytes));
  first.bytes.copy(value, 0, LENGTH_BYTES, first.end);
  if (value.length <= PIECE_BYTES) return value;
  for (const [i, piece] of database.getMany(furtherKeys(table, at, value.length)).entries()) {
    if (piece === undefined) throw new StoreDamaged(`an entry of ${table} lacks a piece`);
    value.set(piece, (i + 1) * PIECE_BYTES);
  }
  return value;
}

/** Replaces a value of `oldLength` bytes, or deletes it if `value` is undefined. */
export function writePieces(
  database: Database,
  table: PiecedTable,
  at: Locator,
  value: Uint8Array | undefined,
  oldLength: number,
): void {
  const pieces = value === undefined ? 0 : piecesOf(value.length);
  if (value !== undefined) {
    firstPiece.writeUInt32BE(value.length);
    firstPiece.set(pieces === 1 ? value : value.subarray(0, PIECE_BYTES), LENGTH_BYTES);
    const end = LENGTH_BYTES + Math.min(value.length, PIECE_BYTES);
    database.put(pieceKey(table, at), firstPiece.subarray(0, end));
    for (let i = 1; i < pieces; i++)
      database.put(pieceKey(table, at, i), value.subarray(i * PIECE_BYTES, (i + 1) * PIECE_BYTES));
  }
  for (let i = pieces; i < piecesOf(oldLength); i++) database.delete(pieceKey(table, at, i));
}
