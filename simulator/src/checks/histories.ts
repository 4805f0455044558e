import { compact, isAmong, unionOfSorted } from '@circlet/shared/causality/superseded-ids.ts';
import type { Dot } from '@circlet/shared/causality/dot.ts';
import { prune } from '@circlet/shared/causality/prune.ts';
import { covers, hasDot } from '@circlet/shared/causality/history.ts';
import { emptyState, type KeyState, type Sibling } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import type { Locator } from '@circlet/storage/core/store/store.ts';
import type { Copies, Held } from './copies.ts';
import type { WriteRecord } from './key-ledger.ts';
import type { WatchOptions } from './watch-options.ts';

/** Law 6: what was seen stays seen, but for what a reap round takes away when nobody can bring it back (I8). */
export class Histories {
  private readonly copies: Copies;
  /** Whether a pod's disk was put back, and what it has is still to be sorted. */
  private readonly isOfThePast: (pod: string) => boolean;
  private readonly options: WatchOptions;
  /** Closed ids that rounds were free to take from rows that were written while they ran. */
  private readonly oldIds = new Set<string>();

  constructor(copies: Copies, isOfThePast: (pod: string) => boolean, options: WatchOptions) {
    this.copies = copies;
    this.isOfThePast = isOfThePast;
    this.options = options;
  }

  /** A write goes only when something that saw it has come. */
  checkGrowth(pod: string, at: Locator, before: Held, after: KeyState): void {
    if (hasAll(before.state, after)) return;
    const rest = this.folded(pod, at, before) ?? emptyState;
    if (rest === before.state || !hasAll(rest, after)) this.options.blame('I8', `a history shrank at ${pod}`);
    else this.checkForgotten(pod, at.key, before.state, rest);
    if (!covers(rest.history, before.state.history)) this.forget(at.key, before.state, rest);
  }

  /** A row is gone; whether a reap round left nothing of it. */
  isReaped(pod: string, key: Uint8Array, at: Locator, before: Held): boolean {
    if (this.folded(pod, at, before) !== undefined) return false;
    this.checkForgotten(pod, key, before.state, emptyState);
    this.forget(key, before.state, emptyState);
    return true;
  }

  /** Deletions and expired values that a round took away, and what they had replaced. */
  private forget(key: Uint8Array, before: KeyState, rest: KeyState): void {
    const ledger = this.options.ledgerOf(key);
    if (ledger === undefined) return;
    const left = new Set(rest.siblings.map(({ writeId }) => writeId));
    const dead = before.siblings.filter(({ writeId }) => !left.has(writeId));
    const records = (siblings: readonly Sibling[]): readonly WriteRecord[] =>
      siblings.flatMap(({ writeId }) => ledger.find(writeId) ?? []);
    ledger.forget(records(dead), before.history, records(rest.siblings));
  }

  /** The epoch with which the last round began that the pod knows of; 0 when there was none. */
  cutAt(pod: string, { prefix }: Locator): number {
    const ring = this.copies.topologies.of(pod);
    return ring?.reapEpochOf(rangeOf(prefix, 0, ring.vnodes).vnode) ?? 0;
  }

  /** What the last round leaves of an entry that was not written since it began; the very state when there is nothing to fold. */
  private folded(pod: string, at: Locator, { state, changedIn }: Held): KeyState | undefined {
    const cut = this.cutAt(pod, at);
    if (changedIn >= cut) return this.withoutOldIds(state, changedIn === cut);
    const { expiredMs = 0 } = this.copies.topologies.of(pod)?.topology.reaped ?? {};
    const rest = prune(state, cut, expiredMs);
    if (rest !== state) this.checkRest(pod, state, rest, expiredMs);
    return rest;
  }

  /** All that a round may take from a row that was written while it ran: the ids that the round before had found closed, also when they come back. */
  private withoutOldIds(state: KeyState, isFirst: boolean): KeyState {
    if (isFirst) for (const id of state.pruned?.agedIds ?? []) this.oldIds.add(id);
    const supersededIds = state.supersededIds.filter((id) => !this.oldIds.has(id));
    return supersededIds.length === state.supersededIds.length ? state : { ...state, supersededIds };
  }

  /** Rule 8 in words of our own: nothing goes whole but deletions and what has expired, and that a write is closed is known for one more round. */
  private checkRest(
    pod: string,
    { siblings, supersededIds, pruned }: KeyState,
    rest: KeyState | undefined,
    expiredMs: number,
  ): void {
    const lives = ({ deleted, writtenAtMs, ttlSeconds = Number.POSITIVE_INFINITY }: Sibling) =>
      !deleted && writtenAtMs + ttlSeconds * 1000 > expiredMs;
    const isLeft = ({ writeId }: Sibling) =>
      rest?.siblings.some((other) => other.writeId === writeId && !other.deleted) === true;
    if (siblings.some((sibling) => lives(sibling) && !isLeft(sibling)))
      this.options.blame('I8', `${pod} forgets a value that neither was deleted nor has expired`);
    const young = supersededIds.filter((id) => pruned?.agedIds.includes(id) !== true);
    if (!isWithin(young, rest?.supersededIds ?? []))
      this.options.blame('I8', `${pod} forgets at the first round that a write was closed`);
  }

  /** Nobody has a write any more of which a dead dot is forgotten here. */
  private checkForgotten(pod: string, key: Uint8Array, before: KeyState, after: KeyState): void {
    const isForgotten = (dot: Dot) => hasDot(before.history, dot) && !hasDot(after.history, dot);
    const alive = new Set(before.siblings.map(({ writeId }) => writeId));
    for (const [other, shelves] of this.copies.ofMembers()) {
      if (this.isOfThePast(other)) continue;
      for (const held of [shelves.rows.get(latin1(key)), shelves.hints.get(latin1(key))]) {
        const back = held?.state.siblings.find((of) => !alive.has(of.writeId) && of.dots.some(isForgotten));
        if (back !== undefined)
          this.options.blame('I8', `${pod} forgets that a write is dead which ${other} has`);
      }
    }
  }
}

/** Whether everything that was seen, and all closed writes, are still known. */
function hasAll(before: KeyState, after: KeyState): boolean {
  return covers(after.history, before.history) && isWithin(before.supersededIds, after.supersededIds);
}

/** Whether the second list of closed ids says all that the first does, in whatever form. */
function isWithin(small: readonly string[], large: readonly string[]): boolean {
  if (small.every((id) => isAmong(large, id))) return true;
  return compact(unionOfSorted(small, large)).join('') === large.join('');
}
