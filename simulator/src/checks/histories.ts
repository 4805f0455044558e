import { expiryOf } from '@circlet/shared/causality/ttl.ts';
import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { pruneAtomic } from '@circlet/shared/atomic/prune.ts';
import { RECEIPT_MS } from '@circlet/shared/atomic/receipts.ts';
import {
  compact,
  isAmong,
  type SupersededIds,
  unionOfSorted,
} from '@circlet/shared/causality/superseded-ids.ts';
import type { Dot } from '@circlet/shared/causality/dot.ts';
import { prune } from '@circlet/shared/causality/prune.ts';
import { covers, hasDot } from '@circlet/shared/causality/history.ts';
import { emptyState, type KeyState, type Sibling } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import type { Locator } from '@circlet/storage/core/store/store.ts';
import { topValueOf } from './atomic/stored.ts';
import type { Copies, StoredEntry } from './copies.ts';
import type { WriteRecord } from './key-ledger.ts';
import type { WatchOptions } from './watch-options.ts';

/**
 * Checks that a replica's history only grows (design principle 6), except for what a reap round prunes once
 * no node can bring it back (invariant 8).
 */
export class Histories {
  private readonly copies: Copies;
  /** Whether a pod has an old or restored disk whose stale rows have not been removed yet. */
  private readonly hasStaleDisk: (pod: string) => boolean;
  private readonly options: WatchOptions;
  /** By key, the superseded ids that a reap round may remove even from rows that were written during the round. */
  private readonly oldIds = new Map<string, SupersededIds>();

  constructor(copies: Copies, hasStaleDisk: (pod: string) => boolean, options: WatchOptions) {
    this.copies = copies;
    this.hasStaleDisk = hasStaleDisk;
    this.options = options;
  }

  /** Checks that a row's new state covers its old one, apart from what may be pruned. */
  checkGrowth(pod: string, at: Locator, before: StoredEntry, after: KeyState): void {
    const hasGrown = hasAll(before.state, after);
    if (hasGrown && after.pruned?.at === before.state.pruned?.at) return;
    const rest = this.afterPruning(pod, at, before) ?? emptyState;
    const isPruned = rest !== before.state && hasAll(rest, after);
    if (!hasGrown && !isPruned) this.options.blame('I8', `a history shrank on ${pod}`);
    else if (!hasGrown) this.checkNoSurvivor(pod, at.key, before.state, rest);
    // A round can drop a tombstone and keep its dots.
    const hasFewer = rest.siblings.length < before.state.siblings.length;
    if (hasFewer || !covers(rest.history, before.state.history))
      this.recordReaped(at.key, before.state, rest);
  }

  /** Returns whether a deleted row was one that a reap round prunes completely. */
  isReaped(pod: string, key: Uint8Array, at: Locator, before: StoredEntry): boolean {
    if (this.afterPruning(pod, at, before) !== undefined) return false;
    this.checkNoSurvivor(pod, key, before.state, emptyState);
    this.recordReaped(key, before.state, emptyState);
    return true;
  }

  /**
   * Reports the tombstones and expired values that were reaped, and the writes they superseded, to the
   * ledger.
   */
  private recordReaped(key: Uint8Array, before: KeyState, rest: KeyState): void {
    const ledger = this.options.ledgerOf(key);
    if (ledger === undefined) return;
    const left = new Set(rest.siblings.map(({ writeId }) => writeId));
    const dead = before.siblings.filter(({ writeId }) => !left.has(writeId));
    const records = (siblings: readonly Sibling[]): readonly WriteRecord[] =>
      siblings.flatMap(({ writeId }) => ledger.find(writeId) ?? []);
    ledger.recordReaped(records(dead), before.history, records(rest.siblings));
  }

  /** Returns the reap epoch of the entry's vnode in the pod's topology, or 0 before the first round. */
  reapEpochAt(pod: string, { prefix }: Locator): number {
    const ring = this.copies.topologies.of(pod);
    return ring?.reapEpochOf(rangeOf(prefix, 0, ring.vnodes).vnode) ?? 0;
  }

  /**
   * Returns what the last reap round may leave of an entry: the same object if nothing can be pruned,
   * undefined if nothing remains.
   */
  private afterPruning(pod: string, at: Locator, { state, changedIn }: StoredEntry): KeyState | undefined {
    const reapEpoch = this.reapEpochAt(pod, at);
    if (changedIn >= reapEpoch) return this.withoutOldIds(at, state, changedIn === reapEpoch);
    const { expiredMs = 0 } = this.copies.topologies.of(pod)?.topology.reaped ?? {};
    if (isAtomicKey(this.options.keyAt(at.prefix) ?? at.key))
      return this.prunedAtomic(pod, state, reapEpoch, expiredMs);
    const rest = prune(state, reapEpoch, expiredMs);
    if (rest !== state) this.checkPruned(pod, state, rest, expiredMs);
    return rest;
  }

  /** Prunes the row of an atomic key, and checks that its top value stays unless it is deleted or expired. */
  private prunedAtomic(
    pod: string,
    state: KeyState,
    reapEpoch: number,
    expiredMs: number,
  ): KeyState | undefined {
    const generation = this.copies.topologies.of(pod)?.topology.generation ?? '';
    const { receiptMs = RECEIPT_MS } = this.options;
    const rest = pruneAtomic(state, reapEpoch, expiredMs, { generation, receiptMs });
    const [before, after] = [state, rest].map((each) => topValueOf(each, generation)?.value);
    const isLive =
      before?.content !== undefined && (before.expiresAtMs ?? Number.POSITIVE_INFINITY) > expiredMs;
    if (
      (isLive || rest !== undefined) &&
      (after?.etag !== before?.etag || after?.content !== before?.content)
    )
      this.options.blame('I8', `${pod} reaped the top value of an atomic key`);
    return rest;
  }

  /**
   * Prunes a row that was written during the round. It may lose only the ids that were already superseded in
   * the previous round, even if a merge has brought them back. Such an id can return in another form: write 1
   * by its own id, for example, after the round has removed the run 1-4.
   */
  private withoutOldIds({ key }: Locator, state: KeyState, isFirst: boolean): KeyState {
    const aged = isFirst ? (state.pruned?.agedIds ?? []) : [];
    const old = compact(unionOfSorted(this.oldIds.get(latin1(key)) ?? [], aged));
    this.oldIds.set(latin1(key), old);
    const supersededIds = state.supersededIds.filter((id) => !isWithin([id], old));
    return supersededIds.length === state.supersededIds.length ? state : { ...state, supersededIds };
  }

  /**
   * Checks pruning against an independent statement of rule 8: only tombstones and expired values are
   * removed, and a superseded id is kept for one more round.
   */
  private checkPruned(
    pod: string,
    { siblings, supersededIds, pruned }: KeyState,
    rest: KeyState | undefined,
    expiredMs: number,
  ): void {
    const isLive = (sibling: Sibling) =>
      !sibling.deleted && (expiryOf(sibling) ?? Number.POSITIVE_INFINITY) > expiredMs;
    const isLeft = ({ writeId }: Sibling) =>
      rest?.siblings.some((other) => other.writeId === writeId && !other.deleted) === true;
    if (siblings.some((sibling) => isLive(sibling) && !isLeft(sibling)))
      this.options.blame('I8', `${pod} reaped a value that was neither deleted nor expired`);
    const young = supersededIds.filter((id) => pruned?.agedIds.includes(id) !== true);
    if (!isWithin(young, rest?.supersededIds ?? []))
      this.options.blame('I8', `${pod} pruned a superseded id in the first round`);
  }

  /** Checks that no member still stores a superseded write whose dot this node has just pruned. */
  private checkNoSurvivor(pod: string, key: Uint8Array, before: KeyState, after: KeyState): void {
    const isPruned = (dot: Dot) => hasDot(before.history, dot) && !hasDot(after.history, dot);
    const alive = new Set(before.siblings.map(({ writeId }) => writeId));
    for (const [other, tables] of this.copies.memberDisks()) {
      if (this.hasStaleDisk(other)) continue;
      for (const entry of [tables.rows.get(latin1(key)), tables.hints.get(latin1(key))]) {
        const survivor = entry?.state.siblings.find(
          (sibling) => !alive.has(sibling.writeId) && sibling.dots.some(isPruned),
        );
        if (survivor !== undefined)
          this.options.blame('I8', `${pod} pruned the dot of a superseded write that ${other} still stores`);
      }
    }
  }
}

/** Returns whether `after` has all the history and superseded ids of `before`. */
function hasAll(before: KeyState, after: KeyState): boolean {
  return covers(after.history, before.history) && isWithin(before.supersededIds, after.supersededIds);
}

/** Returns whether `large` includes every superseded id of `small`, in any compacted form. */
function isWithin(small: readonly string[], large: readonly string[]): boolean {
  if (small.every((id) => isAmong(large, id))) return true;
  return compact(unionOfSorted(small, large)).join('') === large.join('');
}
