import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import type { Locator } from '../core/store/store.ts';
import type { Borrowed, Database } from './database.ts';
import { boundKey, type PiecedTable, pieceKey } from './keys.ts';
import { keyOf } from './pieces.ts';

/**
 * The first piece of a row is stored under its prefix alone, because repairs know a row only by that. A lookup of an
 * exact key reads at most one block, and none after a recent write. A scan reads one in every file that spans the prefix.
 *
 * When a second row gets the same prefix, both move to their full keys, and the prefix keeps a mark until they have gone.
 */
const SHARED_MARK = Buffer.of(0);

/** Where the first piece of an entry is, or would go. */
export interface PieceLocation {
  /** `alone`: under the prefix. `shared`: under the full key. `taken`: there too, once another row has left the prefix. */
  readonly kind: 'alone' | 'shared' | 'taken';
  readonly storedKey: Buffer;
}

export const isSharedMark = (storedBytes: number): boolean => storedBytes === SHARED_MARK.length;

export function findFirstPiece(
  database: Database,
  table: PiecedTable,
  at: Locator,
): { readonly place: PieceLocation; readonly first: Borrowed | undefined } {
  if (table === 'rows') {
    const storedKey = boundKey(table, at.prefix);
    const first = database.get(storedKey);
    if (first === undefined) return { place: { kind: 'alone', storedKey }, first };
    if (!isSharedMark(first.end))
      return equalBytes(keyOf(first.bytes), at.key)
        ? { place: { kind: 'alone', storedKey }, first }
        : { place: { kind: 'taken', storedKey: pieceKey(table, at) }, first: undefined };
  }
  const storedKey = pieceKey(table, at);
  return { place: { kind: 'shared', storedKey }, first: database.get(storedKey) };
}

export function putFirstPiece(
  database: Database,
  { prefix }: Locator,
  place: PieceLocation,
  piece: Buffer,
): void {
  const other = place.kind === 'taken' ? database.get(boundKey('rows', prefix)) : undefined;
  if (other !== undefined) {
    const moved = Buffer.from(other.bytes.subarray(0, other.end));
    database.put(pieceKey('rows', { prefix, key: keyOf(moved) }), moved);
    database.put(boundKey('rows', prefix), SHARED_MARK);
  }
  database.put(place.storedKey, piece);
}

export function deleteFirstPiece(
  database: Database,
  table: PiecedTable,
  { prefix }: Locator,
  place: PieceLocation,
): void {
  database.delete(place.storedKey);
  if (table !== 'rows' || place.kind !== 'shared') return;
  const from = boundKey(table, prefix);
  const isOnlyMark = database.scan({ from, end: boundKey(table, prefix + 1) }, (key) => key.equals(from));
  if (isOnlyMark) database.delete(from);
}
