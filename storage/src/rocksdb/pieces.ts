import { assert } from '@circlet/shared/assert.ts';
import type { Locator } from '../core/store/store.ts';
import type { Borrowed, Database } from './database.ts';
import { type PiecedTable, pieceKey } from './keys.ts';

/**
 * An entry's key and value are stored in pieces. The first begins with the lengths of both, and holds the whole key.
 *
 * Before 2.18.0, the library moved every value of 2 KiB or more into a blob file, where deleted values freed no space.
 * It now does so only on request, but the pieces are part of format 2, and a missing one marks a corrupt row.
 */
export const PIECE_BYTES = 2_040;
const KEY_LENGTH_AT = 4;
const KEY_AT = 6;

const firstPiece = Buffer.allocUnsafeSlow(KEY_AT + PIECE_BYTES);

export const lengthOf = (first: Buffer): number => first.readUInt32BE(0);

/** The result shares the piece's memory. */
export const keyOf = (first: Buffer): Buffer =>
  first.subarray(KEY_AT, KEY_AT + first.readUInt16BE(KEY_LENGTH_AT));

const piecesOf = ({ key }: Locator, length: number): number =>
  Math.max(1, Math.ceil((key.length + length) / PIECE_BYTES));

/** Returns where a further piece begins in the value. */
const offsetOf = ({ key }: Locator, piece: number): number => piece * PIECE_BYTES - key.length;

/** Returns the keys of all pieces but the first. */
export function furtherKeys(table: PiecedTable, at: Locator, length: number): Buffer[] {
  return Array.from({ length: piecesOf(at, length) - 1 }, (_, i) => pieceKey(table, at, i + 1));
}

/** Returns the value that begins with this piece, or undefined if it lacks a piece, as a corrupt entry does. */
export function joinPieces(
  database: Database,
  table: PiecedTable,
  at: Locator,
  first: Borrowed,
): Uint8Array | undefined {
  const value = new Uint8Array(lengthOf(first.bytes));
  first.bytes.copy(value, 0, KEY_AT + at.key.length, first.end);
  if (piecesOf(at, value.length) === 1) return value;
  for (const [i, piece] of database.getMany(furtherKeys(table, at, value.length)).entries()) {
    if (piece === undefined) return undefined;
    value.set(piece, offsetOf(at, i + 1));
  }
  return value;
}

/** Returns the first piece of an entry, in memory that the next call reuses. */
export function firstPieceOf(at: Locator, value: Uint8Array): Buffer {
  const { key } = at;
  assert(key.length <= PIECE_BYTES, 'a key fits into one piece');
  const start = piecesOf(at, value.length) === 1 ? value : value.subarray(0, offsetOf(at, 1));
  firstPiece.writeUInt32BE(value.length);
  firstPiece.writeUInt16BE(key.length, KEY_LENGTH_AT);
  firstPiece.set(key, KEY_AT);
  firstPiece.set(start, KEY_AT + key.length);
  return firstPiece.subarray(0, KEY_AT + key.length + start.length);
}

/** Replaces all but the first piece of a value of `oldLength` bytes, or deletes them if `value` is undefined. */
export function writeFurtherPieces(
  database: Database,
  table: PiecedTable,
  at: Locator,
  value: Uint8Array | undefined,
  oldLength: number,
): void {
  const pieces = value === undefined ? 1 : piecesOf(at, value.length);
  if (value !== undefined)
    for (let i = 1; i < pieces; i++)
      database.put(pieceKey(table, at, i), value.subarray(offsetOf(at, i), offsetOf(at, i + 1)));
  for (let i = pieces; i < piecesOf(at, oldLength); i++) database.delete(pieceKey(table, at, i));
}
