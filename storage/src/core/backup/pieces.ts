import { emptyState, idsOf, isEmptyState, merge } from '@circlet/shared/causality/key-state.ts';
import { DecodeError, Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { bytes, id, type Infer, list, optional, struct, varint, word } from '@circlet/shared/codec/schema.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { FULL_KEY_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { decodeTopology } from '@circlet/shared/ring/topology.ts';
import { lastRound } from '../reaping/round-record.ts';
import { NO_HINT_FIELDS } from '../replica/replica.ts';
import { decodeRow, encodeRow, type Row, stateFields, stateOf } from '../store/row.ts';
import { idsInMask } from '@circlet/shared/causality/single-attempt-mask.ts';
import type { Locator, Store, Table } from '../store/store.ts';

/**
 * What a backup holds: every row and hint of one store, in pieces of some hundred kilobytes, each read in one go and written
 * before the next is read. Rows change meanwhile, and nothing is kept back for that: each is a state by itself, and is in the
 * backup as it was when the backup began, or later.
 *
 * Hints come first. One that is settled into a row of this store meanwhile is in both; the other way round it could be in none.
 */
export interface Piece {
  readonly table: Table;
  readonly entries: number;
  /** Rows that cannot be read here: the other owners have them. */
  readonly damaged: number;
  readonly encoded: Uint8Array;
}

const TABLES: readonly Table[] = ['hints', 'rows'];
/** A millisecond or two of the thread that answers requests. */
const PIECE = { entries: 256, bytes: 256 * 1024 };
/** A row holds any number of siblings; SQLite's own limit is below this. */
const ROW_BYTES_MAX = 2 ** 31;

const copied = struct({ prefix: varint, key: bytes(FULL_KEY_BYTES_MAX), value: bytes(ROW_BYTES_MAX) });
/** The topology that the store had when the backup was begun: which reap rounds are behind its rows. */
const origin = struct({ incarnation: id(16), epoch: varint });
const piece = struct({
  origin: optional(origin),
  table: word('rows', 'hints'),
  entries: list(copied, PIECE.entries),
});

export type Origin = Infer<typeof origin>;

export function* piecesOf(store: Store): Generator<Piece, void> {
  let from = originNow(store);
  for (const table of TABLES) {
    let isAll = false;
    for (let after: Locator | undefined; !isAll; ) {
      const part = store.scanWithin(table, after, PIECE);
      const entries = part.entries.flatMap((entry) =>
        entry.kind === 'found' ? { ...entry.at, value: entry.value } : [],
      );
      const writer = new Writer(PIECE.bytes);
      piece.write(writer, { origin: from, table, entries });
      from = undefined;
      const damaged = part.entries.length - entries.length;
      yield { table, entries: entries.length, damaged, encoded: writer.finish() };
      after = part.entries.at(-1)?.at;
      isAll = part.isAll;
    }
  }
}

/**
 * A round that has begun is behind the rows only if the store remembers its part in it. One that was put back, or whose log was cut,
 * may have told of a delete that it has no more, and finds that out only when the round has ended.
 */
function originNow(store: Store): Origin | undefined {
  const document = store.readMeta('topology');
  if (document === undefined) return undefined;
  const { generation, epoch, reaping } = decodeTopology(document);
  const isBeforeRound = reaping !== undefined && lastRound(store) !== epoch;
  return { incarnation: generation, epoch: isBeforeRound ? epoch - 1 : epoch };
}

/**
 * Puts a piece into a new store, all of it as rows: whom a key belongs to is found out when there is a topology to go by. Only
 * the states are left of the life that they come from. No row is suspect any more, for the whole disk vouches for nothing until
 * it has been refilled from all other owners, which is what a damaged row waits for. How many entries there were.
 *
 * Throws {@link DecodeError} on what no version up to this one has written.
 */
export function putPiece(store: Store, digestKey: SipKey, encoded: Uint8Array): number {
  const reader = new Reader(encoded);
  const { origin: from, entries } = piece.read(reader);
  if (reader.left > 0) throw new DecodeError('more than a piece');
  if (from !== undefined) {
    const writer = new Writer();
    origin.write(writer, from);
    store.writeMeta(ORIGIN, writer.finish());
  }
  for (const { prefix, key, value } of entries) {
    const at = { prefix, key };
    const row = decodeRow(value);
    const before = store.get('rows', at);
    const next = merged(before.kind === 'found' ? decodeRow(before.value) : undefined, row, digestKey);
    // Nothing but the mark that something was lost.
    const isVacant = next.suspectSince !== undefined && isEmptyState(stateOf(next));
    if (!isVacant) store.put('rows', at, encodeRow({ ...next, ...OF_NO_LIFE }));
  }
  return entries.length;
}

/** Where the rows of a restored store come from. */
export function originOf(store: Store): Origin | undefined {
  const record = store.readMeta(ORIGIN);
  return record && origin.read(new Reader(record));
}

const ORIGIN = 'origin';

/**
 * With what is there already of a key of which there was a hint too. What reap rounds have said of it is of their cluster: in one that
 * is founded anew epochs begin again, and no context would be newer.
 */
function merged(before: Row | undefined, row: Row, digestKey: SipKey): Row {
  const state = { ...stateOf(row), folded: undefined };
  const other = before === undefined ? emptyState : stateOf(before);
  const singleAttempt = idsOf([
    ...idsInMask(state, row.singleAttempt),
    ...idsInMask(other, before?.singleAttempt ?? ''),
  ]);
  return { ...row, ...stateFields(digestKey, merge(other, state, singleAttempt).state, singleAttempt) };
}

const OF_NO_LIFE = { own: undefined, suspectSince: undefined, changedIn: 0, ...NO_HINT_FIELDS };
