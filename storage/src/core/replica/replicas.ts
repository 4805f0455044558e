import { assert } from '@circlet/shared/assert.ts';
import { emptyState, idsOf } from '@circlet/shared/causality/key-state.ts';
import { decodeState, digestOf } from '@circlet/shared/causality/state-codec.ts';
import { DecodeError, latin1 } from '@circlet/shared/codec/bytes.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { Now } from '@circlet/shared/host/machine.ts';
import { NO_DIGEST } from '@circlet/shared/protocol/replica.ts';
import type { StatePartSent } from '@circlet/shared/protocol/state-part.ts';
import { checkFullKey, type FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, prefixOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { log, type Step } from '../effects.ts';
import type { HintLedger, HintLimits } from '../hints/hint-ledger.ts';
import {
  type Before,
  HEALABLE_MS,
  type Hinting,
  mergeInto,
  type MergeResult,
  type Minter,
} from './replica.ts';
import type { Fold, Pruner } from '../reaping/pruner.ts';
import { decodeRow, encodeRow, type Row, seal, stateOf } from '../store/row.ts';
import { idsInMask } from '@circlet/shared/causality/single-attempt-mask.ts';
import type { Entry, Locator, Lookup, Store, Table } from '../store/store.ts';

/**
 * The replicas of one node in one topology after the other: places a key, and applies the rules of `replica.ts` to its row. A
 * key that this node owns is in `rows`; of any other it can hold a hint.
 */
export interface ReplicasOptions extends HintLimits {
  readonly name: string;
  readonly boot: string;
  readonly clusterKey: SipKey;
  readonly store: Store;
}

/** Who has to know of every change to a row, in the turn that makes it. */
export interface RowObserver {
  changed(at: Locator, before: Row | undefined, after: Row | undefined): void;
  /** Something was written where something could not be read. */
  replaced(at: Locator): void;
  /** The row is damaged, or in the place of one that was. */
  suspect(at: Locator, now: Now): void;
}

export interface Place {
  readonly at: Locator;
  /** This node keeps a row of the key, be it read or not. */
  readonly isOwner: boolean;
  /** Others may go by what it has. */
  readonly isRead: boolean;
}

export class Replicas {
  /** Writes so far; see `Machine`. */
  mutations = 0;
  private readonly options: ReplicasOptions;
  private readonly store: Store;
  private readonly folds: Pruner;
  ring: Ring | undefined;
  hints: HintLedger | undefined;
  rows: RowObserver | undefined;
  /** Its last commits may be gone: until what others have of them is here, nothing counts that it has, or has not. */
  mayHaveLostCommits: boolean;
  /** The last serial given to an actor in this life (law 3). */
  serial = 0;

  constructor(options: ReplicasOptions, folds: Pruner) {
    this.options = options;
    this.store = options.store;
    this.folds = folds;
    this.mayHaveLostCommits = this.store.mayHaveLostCommits;
  }

  adopt(ring: Ring, hints: HintLedger, rows: RowObserver): void {
    this.ring = ring;
    this.hints = hints;
    this.rows = rows;
  }

  /** Merges what another node holds or has: those parts that are here now; undefined when nothing counts. */
  takeStates(step: Step, from: string, entries: readonly StatePartSent[]): readonly Taken[] | undefined {
    const decoded = entries.flatMap((entry) => this.readEntry(step, from, entry) ?? []);
    const taken: Taken[] = [];
    for (const { entry, at, part } of decoded) {
      const before = this.find('rows', at);
      const result = mergeInto(before, part, entry.singleAttempt, undefined, this.minter(step), NOT_A_HINT);
      if (result.kind === 'clone') {
        step.effects.push(log('alarm', 'identity_clone', { name: this.options.name }));
        return undefined;
      }
      if (result.kind !== 'merged' && result.kind !== 'vacant') continue;
      this.mutations++;
      this.keep(step, true, at, before, result);
      const isNew = result.kind === 'merged' && result.row !== undefined;
      const row = isNew ? result.row : before;
      taken.push({ entry, prefix: at.prefix, digest: isRow(row) ? row.digest : NO_DIGEST, isNew });
    }
    return taken;
  }

  /**
   * All other owners have told what they have in one place of the ring, asked at `askedMs`, and it is merged: the rows there
   * may vouch again, if that was long enough after the damage (`suspicion`). When the wait begins that is not over yet.
   */
  heal(step: Step, entries: readonly Entry[], askedMs: number, lostMs: number): number | undefined {
    let waitsFrom: number | undefined;
    for (const entry of entries) {
      const sinceMs =
        entry.kind === 'corrupt'
          ? this.giveUp(step, entry.at, askedMs, lostMs)
          : this.vouch(step, entry.at, askedMs);
      if (sinceMs !== undefined) waitsFrom = Math.max(waitsFrom ?? sinceMs, sinceMs);
    }
    return waitsFrom;
  }

  /** Nobody has anything for what cannot be read here: in the end it is as if it had not been. */
  private giveUp(step: Step, at: Locator, askedMs: number, lostMs: number): number | undefined {
    if (askedMs <= lostMs + HEALABLE_MS) return lostMs;
    this.mutations++;
    this.store.delete('rows', at);
    this.rows?.replaced(at);
    step.effects.push(log('alarm', 'row_lost'));
    return undefined;
  }

  private vouch(step: Step, at: Locator, askedMs: number): number | undefined {
    const before = this.find('rows', at);
    if (!isRow(before) || before.suspectSince === undefined) return undefined;
    const nothing = { state: emptyState, requires: [] };
    const result = mergeInto(before, nothing, [], askedMs, this.minter(step), NOT_A_HINT);
    if (result.kind !== 'merged' && result.kind !== 'vacant') return undefined;
    this.mutations++;
    this.keep(step, true, at, before, result);
    if (result.kind === 'vacant') return undefined;
    const since = (result.row ?? before).suspectSince;
    if (since === undefined) step.effects.push(log('info', 'row_healed'));
    return since?.monoMs;
  }

  /** All that others have is here. */
  recalled(): void {
    this.mutations++;
    this.store.recalled();
    this.mayHaveLostCommits = false;
  }

  /** Rows that this node keeps no more. */
  drop(entries: readonly Entry[]): void {
    for (const entry of entries) {
      this.mutations++;
      this.store.delete('rows', entry.at);
      if (entry.kind === 'found') this.rows?.changed(entry.at, decodeRow(entry.value), undefined);
      else this.rows?.replaced(entry.at);
    }
  }

  /** Rows that others keep, and may not have: from now on they are owed to them. */
  owe(step: Step, entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.kind === 'found') {
        const row = decodeRow(entry.value);
        const before = this.before(this.store.get('hints', entry.at));
        const part = { state: stateOf(row), requires: [] };
        const hinting = { owed: this.allSlots, wallMs: step.now.wallMs };
        const singleAttempt = idsInMask(part.state, row.singleAttempt);
        const result = mergeInto(before, part, singleAttempt, undefined, this.minter(step), hinting);
        assert(result.kind === 'merged', 'a row is a whole state of another life');
        this.keep(step, false, entry.at, before, result);
      }
      this.drop([entry]);
    }
  }

  /** Undefined for an entry that is not what it should be: it stays where it is, and the others are taken. */
  private readEntry(step: Step, from: string, entry: StatePartSent) {
    try {
      checkFullKey(entry.key);
      const { at, isOwner } = this.place(entry.key);
      if (!isOwner) throw new DecodeError('a state of a key that is not ours');
      const state = decodeState(entry.state);
      // Whoever sent it goes by the digest: it must be this state's.
      if (entry.parts === 1 && latin1(digestOf(this.options.clusterKey, state)) !== entry.digest) {
        throw new DecodeError('a state that is not what its digest says');
      }
      return { entry, at, part: { state, requires: entry.requires } };
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      step.effects.push(log('warn', 'bad_state', { from, reason: error.message }));
      return undefined;
    }
  }

  /** One bit for each owner that every vnode has. */
  get allSlots(): number {
    return 2 ** (this.ring?.slots ?? 0) - 1;
  }

  /** What came of a merge is stored. */
  keep(
    step: Step,
    isOwner: boolean,
    at: Locator,
    before: Before,
    result: Extract<MergeResult, { readonly kind: 'merged' | 'vacant' }>,
  ): void {
    if (result.kind === 'vacant') {
      // A row that says nothing would be a difference to the other owners, who have none.
      if (!isRow(before)) return;
      if (isOwner) {
        this.store.delete('rows', at);
        this.rows?.changed(at, before, undefined);
        // It stood for one that was damaged, and of which nobody had anything.
        step.effects.push(log('alarm', 'row_lost'));
      } else {
        this.hints?.drop(at, before);
      }
      return;
    }
    if (result.row !== undefined) this.write(step, isOwner, at, before, result.row);
    alarmOnDoubleDots(step, result.doubleDots);
  }

  write({ now }: Step, isOwner: boolean, at: Locator, before: Before, row: Row): void {
    if (isOwner) {
      this.store.put('rows', at, encodeRow(row));
      this.folds.busy?.written(at, before, this.epoch);
      if (before === 'corrupt') this.rows?.replaced(at);
      else this.rows?.changed(at, before, row);
      if (row.suspectSince !== undefined) this.rows?.suspect(at, now);
    } else {
      assert(this.hints !== undefined, 'a ready node has a hint ledger');
      this.hints.put(at, before, row);
    }
  }

  /** What is here of a key. A row that the last reap round has to fold is met as it leaves it. */
  find(table: Table, at: Locator): Before {
    const row = this.before(this.store.get(table, at));
    const fold = table === 'hints' || !isRow(row) ? undefined : this.folds.foldOf(at, row);
    return fold === undefined || !isRow(row) ? row : this.fold(at, row, fold);
  }

  private before(lookup: Lookup): Before {
    if (lookup.kind === 'absent') return undefined;
    return lookup.kind === 'corrupt' ? 'corrupt' : decodeRow(lookup.value);
  }

  private fold(at: Locator, row: Row, fold: Fold): Row | undefined {
    const state = stateOf(row);
    const rest = fold(state);
    if (rest === state) return row;
    const singleAttempt = idsOf(idsInMask(state, row.singleAttempt));
    const folded = rest && {
      ...row,
      ...seal(this.options.clusterKey, rest, singleAttempt),
      changedIn: this.epoch,
    };
    // On a full disk it is folded each time that it is met.
    if (this.store.readOnly) return folded;
    this.mutations++;
    if (folded === undefined) this.store.delete('rows', at);
    else this.store.put('rows', at, encodeRow(folded));
    this.rows?.changed(at, row, folded);
    return folded;
  }

  /** Folds what lies there, if the last reap round has to. */
  settle(at: Locator): void {
    this.find('rows', at);
  }

  /** See `led` and `found`. */
  shownIn(row: Before): number {
    return isRow(row) && row.changedIn !== this.epoch ? this.epoch - 1 : this.epoch;
  }

  get epoch(): number {
    return this.ring?.topology.epoch ?? 0;
  }

  /** What it has may be less than others have. */
  get isRefilling(): boolean {
    return this.mayHaveLostCommits || this.ring?.member(this.options.name)?.state === 'refilling';
  }

  place(key: FullKey): Place {
    const { ring } = this;
    const { name } = this.options;
    assert(ring !== undefined, 'a ready node has a ring');
    const position = positionOf(key);
    const vnode = vnodeOf(position, ring.vnodes);
    const isRead = ring.isOwner(vnode, name) && !this.isRefilling;
    return { at: { prefix: prefixOf(position), key }, isOwner: ring.slotOf(vnode, name) >= 0, isRead };
  }

  minter({ now }: Step): Minter {
    const { name, boot, clusterKey } = this.options;
    const { serial, epoch } = this;
    return { node: name, boot, digestKey: clusterKey, serial, monoMs: now.monoMs, epoch };
  }
}

export interface Taken {
  readonly entry: StatePartSent;
  readonly prefix: number;
  /** Of the row now. */
  readonly digest: string;
  /** It changed something. */
  readonly isNew: boolean;
}

const NOT_A_HINT: Hinting = { owed: 0, wallMs: 0 };

export function alarmOnDoubleDots(step: Step, doubleDots: number): void {
  if (doubleDots > 0) step.effects.push(log('alarm', 'dot_issued_twice', { dots: doubleDots }));
}

export function isRow(before: Before): before is Row {
  return before !== undefined && before !== 'corrupt';
}
