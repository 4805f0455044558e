import { assert } from '@circlet/shared/assert.ts';
import { emptyState, hasDamagedValue, type KeyState } from '@circlet/shared/causality/key-state.ts';
import { decodeState, digestOfEncoded } from '@circlet/shared/causality/state-codec.ts';
import { DecodeError, equalBytes, latin1 } from '@circlet/shared/codec/bytes.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { Now } from '@circlet/shared/host/machine.ts';
import { NO_DIGEST } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import type { WireStatePart } from '@circlet/shared/protocol/state-part.ts';
import { checkFullKey, type FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, prefixOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { ChangeServer } from '../changes/change-server.ts';
import type { Volume } from '../background/budget.ts';
import { log, type Cycle } from '../effects.ts';
import type { HintLedger, HintLimits } from '../hints/hint-ledger.ts';
import {
  type StoredRow,
  IN_FLIGHT_MS_MAX,
  mergeInto,
  type MergeResult,
  type Minter,
  NOT_A_HINT,
  sameRow,
} from './replica.ts';
import type { Pruner } from '../reaping/pruner.ts';
import { decodeRow, encodeRow, encodeRowBriefly, type Row, stampOf, stateOf } from '../store/row.ts';
import { idsInMask } from '@circlet/shared/causality/single-attempt-mask.ts';
import type { Entry, Locator, Lookup, Store, Table } from '../store/store.ts';
import { liveValueOf } from '../usage/live-value.ts';

export interface ReplicasOptions extends HintLimits {
  readonly name: string;
  readonly boot: string;
  readonly clusterKey: SipKey;
  readonly store: Store;
  readonly volume?: Volume | undefined;
  /** How long an atomic key keeps a receipt. Only tests change it, and alike on all nodes. */
  readonly receiptMs?: number | undefined;
}

/** Is notified of every change to the `rows` table, in the cycle that makes it. */
export interface RowObserver {
  changed(at: Locator, before: Row | undefined, after: Row | undefined): void;
  /** A corrupt entry was overwritten or deleted, so its previous content is unknown. */
  replaced(at: Locator): void;
  /** A coordinator writes the row, which an absent owner misses. */
  requested(at: Locator): void;
  /** A copy of a write has waited past its deadline. */
  shed(key: FullKey): void;
  /** A write has found no room. */
  refused(): void;
  /** Hints were merged into these rows. */
  delivered(merged: readonly MergedEntry[]): void;
  /** The row is corrupt, or replaces a corrupt row and is not repaired yet. */
  suspect(at: Locator, now: Now): void;
  /** A lookup or a scan has come across a corrupt row, or one with a damaged value. */
  foundCorrupt(at: Locator): void;
}

/** Where a key is stored, and this node's role for it. */
export interface KeyPlacement {
  readonly at: Locator;
  /** This node is an owner or a transition replica of the key, so it stores a row rather than a hint. */
  readonly isWriteReplica: boolean;
  readonly isOwner: boolean;
  /** This node is an owner and is not refilling, so its replies count towards the read quorum. */
  readonly isAuthoritative: boolean;
}

/**
 * This node's copies of keys. It places a key on the ring, loads and stores its row, and applies the rules of
 * `replica.ts`. A key for which this node is a write replica is in the `rows` table; any other key can only
 * be in `hints`.
 */
export class Replicas {
  /** The number of changes so far; see `Machine`. */
  mutations = 0;
  private readonly options: ReplicasOptions;
  private readonly store: Store;
  private readonly pruner: Pruner;
  readonly changes: ChangeServer;
  ring: Ring | undefined;
  hints: HintLedger | undefined;
  rows: RowObserver | undefined;
  /**
   * The store may have lost its last commits. Until they are recovered from peers, this node is authoritative
   * for no key.
   */
  mayHaveLostCommits: boolean;
  /** The last actor serial issued in this boot (design principle 3). */
  serial = 0;

  constructor(options: ReplicasOptions, pruner: Pruner, changes: ChangeServer) {
    this.changes = changes;
    this.options = options;
    this.store = options.store;
    this.pruner = pruner;
    this.mayHaveLostCommits = this.store.mayHaveLostCommits;
  }

  adopt(ring: Ring, hints: HintLedger, rows: RowObserver): void {
    this.ring = ring;
    this.hints = hints;
    this.rows = rows;
  }

  /**
   * Merges states from a peer into `rows`. Returns the entries that were merged, or undefined if an identity
   * clone was detected.
   */
  mergeFromPeer(
    cycle: Cycle,
    from: string,
    entries: readonly WireStatePart[],
  ): readonly MergedEntry[] | undefined {
    const decoded = entries.flatMap((entry) => this.decodeEntry(cycle, from, entry) ?? []);
    const merged: MergedEntry[] = [];
    for (const { entry, at, part } of decoded) {
      const before = this.find('rows', at);
      const result = mergeInto(before, part, entry.singleAttempt, undefined, this.minter(cycle), NOT_A_HINT);
      if (result.kind === 'clone') {
        cycle.effects.push(log('alarm', 'identity_clone', { name: this.options.name }));
        return undefined;
      }
      if (result.kind !== 'merged' && result.kind !== 'vacant') continue;
      this.mutations++;
      this.storeMerged(cycle, 'rows', at, before, result);
      const isNew = result.kind === 'merged' && result.row !== undefined;
      const row = isNew ? result.row : before;
      // The other owners' rows have the same digest, so nothing else would fetch them.
      if (isNew && hasDamagedValue(part.state)) this.rows?.foundCorrupt(at);
      merged.push({ entry, prefix: at.prefix, digest: isRow(row) ? row.digest : NO_DIGEST, isNew });
    }
    return merged;
  }

  /**
   * Completes the repair of the entries at one ring position. The caller has merged the states of all other
   * owners, requested at `requestedMs`. A row becomes authoritative again if that was long enough after the
   * corruption (see `replica.ts`). Returns the start of the latest wait that is not over yet, or undefined if
   * the repair is complete.
   */
  completeRepair(
    cycle: Cycle,
    entries: readonly Entry[],
    requestedMs: number,
    lostMs: number,
  ): number | undefined {
    let waitStartMs: number | undefined;
    for (const entry of entries) {
      const sinceMs =
        entry.kind === 'corrupt'
          ? this.dropCorrupt(cycle, entry.at, requestedMs, lostMs)
          : this.clearSuspect(cycle, entry.at, requestedMs);
      if (sinceMs !== undefined) waitStartMs = Math.max(waitStartMs ?? sinceMs, sinceMs);
    }
    return waitStartMs;
  }

  /** Deletes a corrupt entry for which no other owner has a state, once no write to it can be in flight. */
  private dropCorrupt(cycle: Cycle, at: Locator, requestedMs: number, lostMs: number): number | undefined {
    if (requestedMs <= lostMs + IN_FLIGHT_MS_MAX) return lostMs;
    this.mutations++;
    this.store.delete('rows', at);
    this.rows?.replaced(at);
    this.changes.outdateAll();
    cycle.effects.push(log('alarm', 'row_lost'));
    return undefined;
  }

  private clearSuspect(cycle: Cycle, at: Locator, requestedMs: number): number | undefined {
    const before = this.find('rows', at);
    // The row stays, because its other values and its history are sound.
    if (isRow(before) && hasDamagedValue(stateOf(before))) cycle.effects.push(log('alarm', 'row_lost'));
    if (!isRow(before) || before.suspectSince === undefined) return undefined;
    const nothing = { state: emptyState, requires: [] };
    const result = mergeInto(before, nothing, [], requestedMs, this.minter(cycle), NOT_A_HINT);
    if (result.kind !== 'merged' && result.kind !== 'vacant') return undefined;
    this.mutations++;
    this.storeMerged(cycle, 'rows', at, before, result);
    if (result.kind === 'vacant') return undefined;
    const since = (result.row ?? before).suspectSince;
    if (since === undefined) cycle.effects.push(log('info', 'row_healed'));
    return since?.monoMs;
  }

  /** Records that the commits lost with the WAL, or with an older copy of the disk, have been recovered from peers. */
  markRecovered(): void {
    this.mutations++;
    // After this commit, only the record of the stamps shows that positions from before the loss are outdated.
    this.changes.stamps.prepare();
    this.store.markRecovered();
    this.mayHaveLostCommits = false;
  }

  /** Deletes rows that this node no longer needs. */
  drop(entries: readonly Entry[]): void {
    for (const entry of entries) {
      this.mutations++;
      this.store.delete('rows', entry.at);
      if (entry.kind === 'found') this.rows?.changed(entry.at, decodeRow(entry.value), undefined);
      else this.rows?.replaced(entry.at);
    }
  }

  /** Turns rows of keys that this node does not replicate into hints for all owners, which may lack them. */
  convertToHints(cycle: Cycle, entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.kind === 'found') {
        const row = decodeRow(entry.value);
        const before = this.toStoredRow(this.store.get('hints', entry.at));
        const part = { state: stateOf(row), requires: [] };
        const hinting = { hintSlots: this.allSlots, wallMs: cycle.now.wallMs };
        const singleAttempt = idsInMask(part.state, row.singleAttempt);
        const result = mergeInto(before, part, singleAttempt, undefined, this.minter(cycle), hinting);
        assert(result.kind === 'merged', 'a row from an earlier boot always merges');
        this.storeMerged(cycle, 'hints', entry.at, before, result);
      }
      this.drop([entry]);
    }
  }

  /**
   * Decodes and validates an entry. Returns undefined for an invalid one, which is skipped and stays with its
   * sender.
   */
  private decodeEntry(cycle: Cycle, from: string, entry: WireStatePart) {
    try {
      checkFullKey(entry.key);
      const { at, isWriteReplica } = this.place(entry.key);
      if (!isWriteReplica) throw new DecodeError('a state of a key that this node does not replicate');
      const state = decodeState(entry.state);
      // The sender treats an acknowledged digest as proof of delivery, so the digest must match the state.
      if (
        entry.parts === 1 &&
        latin1(digestOfEncoded(this.options.clusterKey, state, entry.state)) !== entry.digest
      ) {
        throw new DecodeError('a state that does not match its digest');
      }
      return { entry, at, part: { state, requires: entry.requires, encoded: entry.state } };
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      cycle.effects.push(log('warn', 'bad_state', { from, reason: error.message }));
      return undefined;
    }
  }

  /** The bit mask of all slots of a vnode. */
  get allSlots(): number {
    return 2 ** (this.ring?.slots ?? 0) - 1;
  }

  /** Stores the result of a merge. */
  storeMerged(
    cycle: Cycle,
    table: Table,
    at: Locator,
    before: StoredRow,
    result: Extract<MergeResult, { readonly kind: 'merged' | 'vacant' }>,
  ): void {
    if (result.kind === 'vacant') {
      // An empty row would differ from the other owners, which have no row at all.
      if (!isRow(before)) return;
      if (table === 'rows') {
        this.store.delete('rows', at);
        this.rows?.changed(at, before, undefined);
        // The row replaced a corrupt one, and no other owner had the key.
        this.changes.outdateAll();
        cycle.effects.push(log('alarm', 'row_lost'));
      } else {
        this.hints?.drop(at, before);
      }
      return;
    }
    if (result.row !== undefined) this.write(cycle, table, at, before, result.row);
    alarmOnDoubleDots(cycle, result.doubleDots);
  }

  /** Stores a row in `rows` or `hints`, and notifies the observers. */
  write({ now }: Cycle, table: Table, at: Locator, before: StoredRow, next: Row): void {
    if (table === 'rows') {
      const row = this.pruner.withoutOldIds(at, next);
      // An owner that restarted during a reap round keeps the old ids, and each read then repairs the others. If that woke
      // a watch, its next read would do so again, without a pause.
      if (row !== next && isRow(before) && sameRow(before, row) && equalBytes(before.state, row.state))
        return;
      // This wakes the watches of the key. Their replies leave after the commit (rule 34).
      const stamp = this.changes.recordWrite(at, row);
      this.store.put('rows', at, encodeRowBriefly(row, stamp));
      this.pruner.busy?.recordWrite(at, before, this.epoch);
      if (before === 'corrupt') this.rows?.replaced(at);
      else this.rows?.changed(at, before, row);
      if (row.suspectSince !== undefined) this.rows?.suspect(at, now);
    } else {
      assert(this.hints !== undefined, 'a ready node has a hint ledger');
      this.hints.put(at, before, next);
    }
  }

  /** Loads what is stored for a key, first pruning the row if the last reap round requires it. */
  find(table: Table, at: Locator): StoredRow {
    const row = this.toStoredRow(this.store.get(table, at));
    if (table === 'rows' && row === 'corrupt') this.rows?.foundCorrupt(at);
    return table === 'rows' && isRow(row) ? this.pruned(at, row) : row;
  }

  /** Hands the corrupt ones among scanned rows to the repair. The scrub may take days to reach them. */
  readonly repairCorrupt = (entries: readonly Entry[]): void => {
    for (const { kind, at } of entries) if (kind === 'corrupt') this.rows?.foundCorrupt(at);
  };

  private toStoredRow(lookup: Lookup): StoredRow {
    if (lookup.kind === 'absent') return undefined;
    return lookup.kind === 'corrupt' ? 'corrupt' : decodeRow(lookup.value);
  }

  private pruned(at: Locator, row: Row): Row | undefined {
    const prune = this.pruner.pruningFor(at, row);
    if (prune === undefined) return row;
    const state = stateOf(row);
    const prunedState = prune(state);
    if (prunedState === state) return row;
    const prunedRow = prunedState && {
      ...this.pruner.withState(row, state, prunedState),
      changedIn: this.epoch,
    };
    // In a read-only store the result cannot be stored, so the row is pruned again on each access.
    if (this.store.readOnly) return prunedRow;
    this.mutations++;
    // Watches are told only of pruning that changes what a read returns, such as the end of an expired value.
    const isUnnoticed =
      prunedState === undefined
        ? liveValueOf(at.key, row.state, this.ring?.topology.generation ?? '') === undefined
        : hasSameSiblings(state, prunedState);
    const stamp = isUnnoticed ? stampOf(row) : this.changes.recordWrite(at, prunedRow);
    if (prunedRow === undefined) {
      this.store.delete('rows', at);
      this.changes.stamps.raiseFloor(stamp);
    } else {
      this.store.put('rows', at, encodeRow(prunedRow, stamp));
    }
    this.rows?.changed(at, row, prunedRow);
    return prunedRow;
  }

  /** Prunes a row that was just read, if the last reap round requires it. */
  pruneIfDue(at: Locator, value: Uint8Array): void {
    this.pruned(at, decodeRow(value));
  }

  /**
   * Returns the epoch for a context made from this row (rule 9). A row not written in this epoch counts as of
   * the previous one.
   */
  contextEpoch(row: StoredRow): number {
    return isRow(row) && row.changedIn !== this.epoch ? this.epoch - 1 : this.epoch;
  }

  get epoch(): number {
    return this.ring?.topology.epoch ?? 0;
  }

  /** Whether this node may lack writes because it is refilling or recovering lost commits. */
  get isRefilling(): boolean {
    return this.mayHaveLostCommits || this.ring?.member(this.options.name)?.state === 'refilling';
  }

  place(key: FullKey): KeyPlacement {
    const { ring } = this;
    const { name } = this.options;
    assert(ring !== undefined, 'a ready node has a ring');
    const position = positionOf(key);
    const vnode = vnodeOf(position, ring.vnodes);
    const isAuthoritative = ring.isOwner(vnode, name) && !this.isRefilling;
    return {
      at: { prefix: prefixOf(position), key },
      isWriteReplica: ring.slotOf(vnode, name) >= 0,
      isOwner: ring.isOwner(vnode, name),
      isAuthoritative,
    };
  }

  minter({ now }: Cycle): Minter {
    const { name, boot, clusterKey } = this.options;
    const { serial, epoch } = this;
    return { node: name, boot, digestKey: clusterKey, serial, monoMs: now.monoMs, epoch };
  }
}

/** An entry from a peer that was merged. */
export interface MergedEntry {
  readonly entry: WireStatePart;
  readonly prefix: number;
  /** The row's digest after the merge. */
  readonly digest: string;
  /** Whether the merge changed the row. */
  readonly isNew: boolean;
}

export function alarmOnDoubleDots(cycle: Cycle, doubleDots: number): void {
  if (doubleDots > 0) cycle.effects.push(log('alarm', 'dot_issued_twice', { dots: doubleDots }));
}

function hasSameSiblings({ siblings }: KeyState, pruned: KeyState): boolean {
  return (
    siblings.length === pruned.siblings.length && siblings.every((each, i) => each === pruned.siblings[i])
  );
}

export function isRow(before: StoredRow): before is Row {
  return before !== undefined && before !== 'corrupt';
}
