import { must } from '@circlet/shared/assert.ts';
import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { hasHold, isStaged } from '@circlet/shared/atomic/register.ts';
import { emptyState, idsOf, isEmptyState, merge } from '@circlet/shared/causality/key-state.ts';
import { DecodeError, Reader, Writer } from '@circlet/shared/codec/bytes.ts';
import { bytes, type Infer, list, optional, struct, varint, word } from '@circlet/shared/codec/schema.ts';
import { type SipKey, sipKey } from '@circlet/shared/hash/siphash.ts';
import { FULL_KEY_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { decodeTopology, Ring } from '@circlet/shared/ring/topology.ts';
import type { SliceSize } from '../background/job.ts';
import { Pruner } from '../reaping/pruner.ts';
import { lastRound } from '../reaping/round-record.ts';
import { NO_HINT_FIELDS } from '../replica/replica.ts';
import { isSuspect } from '../scrub/scrub.ts';
import { decodeRow, encodeRow, type Row, stateFields, stateOf } from '../store/row.ts';
import { idsInMask } from '@circlet/shared/causality/single-attempt-mask.ts';
import { cursorAfter, type Entry, type Locator, type Store, type Table } from '../store/store.ts';
import { rowHasIntent, rowIntendsWrite } from '../transactions/intent-rows.ts';
import { type BackupOrigin, backupOrigin, setOrigin } from './restored-store.ts';
import type { CopyStart, Snapshot } from './snapshot.ts';

/**
 * A backup holds every row and hint of one store, in pieces of a few hundred kilobytes. Each piece is read in
 * one go and written before the next is read. Writes continue meanwhile: each row is a valid state on its own,
 * and is at least as new as it was when the backup began. Only a cluster backup's atomic rows are a {@link Snapshot}.
 *
 * Hints come first. A hint that is merged into a row of this store during the backup then appears twice. In
 * the opposite order it could be missed altogether.
 */
export interface Piece {
  readonly table: Table;
  readonly entries: number;
  /** The number of corrupt rows that were left out. */
  readonly damaged: number;
  readonly suspects: readonly Suspect[];
  readonly hasIntent: boolean;
  /** One of those intents is the hold of a group. */
  readonly hasHold: boolean;
  /** One of them is staged for a joint commit. */
  readonly hasStaged: boolean;
  /** One of those intents is not that of a check. */
  readonly intendsWrite: boolean;
  /** The table that the copy has reached. Rows that a snapshot has saved also come between the hints. */
  readonly scanning: Table;
  /** Whether the next piece needs a scan of the store. */
  readonly isLastOfSlice: boolean;
  readonly encoded: Uint8Array;
}

/**
 * The ring position of an entry that would spoil the next backup too. Either it is corrupt, or it is an atomic row whose
 * repair has not ended, which leaves a gap in a snapshot.
 */
export interface Suspect {
  readonly table: Table;
  readonly prefix: number;
}

const TABLES: readonly Table[] = ['hints', 'rows'];
/** The largest piece. Readers refuse one with more entries. */
const PIECE = { entries: 256, bytes: 256 * 1024 };
/** A row can hold any number of siblings. SQLite's own limit is below this. */
const ROW_BYTES_MAX = 2 ** 31;

const backupEntry = struct({ prefix: varint, key: bytes(FULL_KEY_BYTES_MAX), value: bytes(ROW_BYTES_MAX) });
const piece = struct({
  origin: optional(backupOrigin),
  table: word('rows', 'hints'),
  entries: list(backupEntry, PIECE.entries),
});

/** `allowed` is asked before each scan, and can make it smaller. */
export function* piecesOf(
  store: Store,
  allowed?: () => SliceSize,
  snapshot?: Snapshot,
): Generator<Piece, void> {
  const { origin, prunedRow } = snapshot?.start ?? startOf(store);
  let from = origin;

  function pieceOf(table: Table, all: readonly Entry[], scanning: Table, isLastOfSlice: boolean): Piece {
    const found = all.filter((entry) => entry.kind === 'found');
    const entries = found.flatMap(({ at, value: stored }) => {
      const value = table === 'rows' ? prunedRow(at, stored) : stored;
      return value === undefined ? [] : { ...at, value };
    });
    const writer = new Writer(PIECE.bytes);
    piece.write(writer, { origin: from, table, entries });
    from = undefined;
    const counts = { entries: entries.length, damaged: all.length - found.length };
    const held = entries.filter(({ key, value }) => holdsIntent(key, value));
    const siblings = held.flatMap(({ value }) => stateOf(decodeRow(value)).siblings);
    return {
      table,
      ...counts,
      suspects: all.filter(needsRepair).map(({ at }) => ({ table, prefix: at.prefix })),
      hasIntent: held.length > 0,
      hasHold: siblings.some(hasHold),
      hasStaged: siblings.some(isStaged),
      intendsWrite: held.some(({ value }) => rowIntendsWrite(decodeRow(value))),
      scanning,
      isLastOfSlice,
      encoded: writer.finish(),
    };
  }

  for (const table of TABLES) {
    let isAll = false;
    for (let after: Locator | undefined; !isAll;) {
      const size = allowed?.();
      const limits = size
        ? { entries: Math.min(size.rows, PIECE.entries), bytes: Math.min(size.bytes, PIECE.bytes) }
        : PIECE;
      const part = store.scanWithin(table, after, limits);
      const entries = table === 'rows' && snapshot !== undefined ? snapshot.onScanned(part) : part.entries;
      // Rows that are saved from now on wait for the next turn, so that writes cannot hold the scan up.
      let due = snapshot?.savedRows ?? 0;
      yield pieceOf(table, entries, table, due === 0);
      while (due > 0) {
        const saved = must(snapshot, 'a snapshot has saved the rows').take(PIECE);
        due -= saved.length;
        yield pieceOf('rows', saved, table, due <= 0);
      }
      after = cursorAfter(part);
      isAll = part.isAll;
    }
  }
}

function needsRepair(entry: Entry): boolean {
  return entry.kind === 'corrupt' || (isAtomicKey(entry.at.key) && isSuspect(entry));
}

function holdsIntent(key: Uint8Array, value: Uint8Array): boolean {
  return isAtomicKey(key) && rowHasIntent(key, decodeRow(value));
}

export function startOf(store: Store): CopyStart {
  return { origin: currentOrigin(store), prunedRow: pruningOf(store) };
}

/**
 * Returns a function that applies the last reap round to a row that the node's own pass has not reached yet. A restore
 * takes the backup to reflect that round, and would bring back the tombstones that the other owners have dropped.
 */
function pruningOf(store: Store): CopyStart['prunedRow'] {
  const document = store.readMeta('topology');
  const pruner = new Pruner(store, NO_SECRET);
  if (document !== undefined) pruner.adopt(new Ring(decodeTopology(document), NO_SECRET), true);
  return pruner.prunedValue;
}

/** A restore computes all digests again. */
const NO_SECRET = sipKey(new Uint8Array(16));

/**
 * Returns the origin for a backup that starts now. During a reap round, it names the previous epoch unless
 * the store has a record of taking part. A reattached old disk, or one whose WAL was truncated, may have
 * reported a delete that it no longer has, and only finds out when the round ends.
 */
function currentOrigin(store: Store): BackupOrigin | undefined {
  const document = store.readMeta('topology');
  if (document === undefined) return undefined;
  const { generation, epoch, reaping } = decodeTopology(document);
  const isBeforeRound = reaping !== undefined && lastRound(store) !== epoch;
  return { generation, epoch: isBeforeRound ? epoch - 1 : epoch };
}

/**
 * Returns whether a reap round that began with `epoch` or later has ended. The store may then lack the history by which its
 * rows supersede those that another node copied earlier (rule 32).
 */
export function hasReapedSince(store: Store, epoch: number): boolean {
  const document = store.readMeta('topology');
  return document !== undefined && decodeTopology(document).reaped?.epochs.some((at) => at >= epoch) === true;
}

export type DecodedPiece = Infer<typeof piece>;

/** Throws {@link DecodeError} on data that neither this version nor an earlier one writes. */
export function decodePiece(encoded: Uint8Array): DecodedPiece {
  const reader = new Reader(encoded);
  const decoded = piece.read(reader);
  if (reader.left > 0) throw new DecodeError('unexpected bytes after a backup piece');
  return decoded;
}

/**
 * Restores a piece into a new store. Hints become rows too, because
 * ownership is only known once there is a topology. Only key states are kept; the old node's local
 * bookkeeping is dropped. That includes the suspect mark: a restored disk is not authoritative until it has
 * been refilled from all other owners, which is also what a suspect row waits for.
 *
 * Throws {@link DecodeError} on a row that it cannot read.
 */
export function putPiece(
  store: Store,
  digestKey: SipKey,
  { origin: from, entries }: DecodedPiece,
  includes: (at: Locator) => boolean = () => true,
): void {
  if (from !== undefined) setOrigin(store, from);
  for (const { prefix, key, value } of entries) {
    const at = { prefix, key };
    if (!includes(at)) continue;
    const row = decodeRow(value);
    const before = store.get('rows', at);
    const next = mergeRestored(before.kind === 'found' ? decodeRow(before.value) : undefined, row, digestKey);
    // The row holds only the mark that its content was lost.
    const isVacant = next.suspectSince !== undefined && isEmptyState(stateOf(next));
    if (!isVacant) store.put('rows', at, encodeRow({ ...next, ...NO_LOCAL_STATE }));
    if (rowHasIntent(key, next)) store.indexIntent(at, true);
  }
}

/**
 * Merges a restored entry into the row that is already there, if the key is in several backups, or in one
 * as a hint and a row. The reap mark is dropped because it is only valid in the original cluster: a newly founded cluster
 * counts its own epochs.
 */
function mergeRestored(before: Row | undefined, row: Row, digestKey: SipKey): Row {
  const state = { ...stateOf(row), pruned: undefined };
  const other = before === undefined ? emptyState : stateOf(before);
  const singleAttempt = idsOf([
    ...idsInMask(state, row.singleAttempt),
    ...idsInMask(other, before?.singleAttempt ?? ''),
  ]);
  return { ...row, ...stateFields(digestKey, merge(other, state, singleAttempt).state, singleAttempt) };
}

const NO_LOCAL_STATE = { own: undefined, suspectSince: undefined, changedIn: 0, ...NO_HINT_FIELDS };
