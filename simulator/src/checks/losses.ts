import { must } from '@circlet/shared/assert.ts';
import { emptyState, type KeyState, merge } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { Bits } from './bits.ts';
import { closureOf, type Copies, copiesOf, countOf, isCovered, NO_NODE, type Spread } from './copies.ts';
import type { KeyLedger, WriteRecord } from './key-ledger.ts';
import { excuse } from './loss-rules.ts';
import { isGivenUp, isPresent, slotsOf } from './topologies.ts';
import type { WatchOptions } from './watch-options.ts';

/**
 * Accounts for the data that injected faults destroy. It lowers the copies required of each acknowledged
 * write by what was lost, and by no more.
 */
export class Losses {
  /** The members that were replaced as dead. */
  private readonly replaced = new Set<string>();
  private readonly copies: Copies;
  private readonly options: WatchOptions;
  /** Pods whose disks a fault is changing right now. Data missing from them is not a violation. */
  private readonly faulting = new Set<string>();
  /** When each pod last lost data across its disk, and when it lost single rows (by pod and key). */
  private readonly diskLossMs = new Map<string, number>();
  private readonly rowLossMs = new Map<string, number>();
  /** The contents of lost rows, by pod and key. */
  private readonly lostRows = new Map<string, KeyState>();
  /** When any pod last lost data of each key. */
  private readonly keyLossMs = new Map<string, number>();

  constructor(copies: Copies, options: WatchOptions) {
    this.copies = copies;
    this.options = options;
  }

  /** Whether any disk has lost data, so that a write which a session has seen may be gone. */
  get hasAny(): boolean {
    return this.diskLossMs.size + this.rowLossMs.size > 0;
  }

  /**
   * Returns whether data of the key was lost since `sinceMs`, so that a node that acknowledged a write may no
   * longer have it.
   */
  hasLossSince(key: Uint8Array, sinceMs: number): boolean {
    return this.lastLossMs(key) >= sinceMs;
  }

  lastLossMs(key: Uint8Array): number {
    return this.keyLossMs.get(latin1(key)) ?? Number.NEGATIVE_INFINITY;
  }

  isFaulting(pod: string): boolean {
    return this.faulting.has(pod);
  }

  /** Returns whether a fault ever affected the pod's whole disk. */
  hasDiskLoss(pod: string): boolean {
    return this.diskLossMs.has(pod);
  }

  /**
   * Returns whether the owner lost data of the key so recently that its earlier messages may still be in
   * flight.
   */
  hasRecentLoss(owner: string, key: Uint8Array): boolean {
    return this.hasLostSince(owner, key, this.options.nowMs() - LATE_MS);
  }

  hasLostSince(pod: string, key: Uint8Array, sinceMs: number): boolean {
    const lossesMs = [this.diskLossMs.get(pod), this.rowLossMs.get(`${pod}/${latin1(key)}`)];
    return lossesMs.some((ms) => ms !== undefined && ms >= sinceMs);
  }

  /**
   * Returns whether the pod's lost row and current row together cover `state`. If so, the pod may have
   * acknowledged it before the loss.
   */
  hadState(pod: string, key: Uint8Array, state: KeyState): boolean {
    const lost = this.lostRows.get(`${pod}/${latin1(key)}`);
    if (lost === undefined) return false;
    const row = this.copies.rowOf(pod, key);
    return isCovered(state, row === undefined ? lost : merge(lost, row.state, NO_NODE).state);
  }

  /** Runs `injectFault`, which may destroy anything on the pod's disk, and accounts for the loss. */
  loseDisk(pod: string, injectFault: () => void): void {
    this.diskLossMs.set(pod, this.options.nowMs());
    this.lose(pod, this.options.keys(), injectFault);
  }

  /** Stops counting a rolled-back pod as an owner of the writes that it has forgotten and still lacks. */
  onServedUnaware(pod: string): void {
    for (const key of this.options.keys()) {
      const ledger = this.options.ledgerOf(key);
      if (ledger !== undefined) this.weaken(ledger, this.copies.spreadOf(key), key, pod, true);
    }
  }

  loseRow(pod: string, key: Uint8Array, injectFault: () => void): void {
    this.rowLossMs.set(`${pod}/${latin1(key)}`, this.options.nowMs());
    this.lose(pod, [key], injectFault);
  }

  loseHint(pod: string, key: Uint8Array, injectFault: () => void): void {
    this.lose(pod, [key], injectFault);
  }

  /**
   * Accounts for a loss that takes effect late: a hint is deleted because its target acknowledged it before
   * losing its disk, or a row restored from a backup is removed.
   */
  loseCopy(key: Uint8Array, copy: KeyState, copiesMin = 0): void {
    const ledger = this.options.ledgerOf(key);
    if (ledger === undefined) return;
    const spread = this.copies.spreadOf(key);
    for (const index of closureOf(ledger, copy).members()) {
      const record = ledger.writes[index];
      if (record?.outcome !== 'ok') continue;
      const copies = Math.min(record.copies, Math.max(copiesMin, copiesOf(spread, record)));
      if (copies === record.copies) continue;
      record.lostSince.copies += record.copies - copies;
      ledger.weaken(record, { copies, owners: record.okOwners, lost: copies === 0 });
    }
  }

  /**
   * Treats the disk of a dead member as lost when it is replaced or removed (rules 13 and 45).
   */
  loseReplaced(last: Ring, next: Ring, before: readonly Spread[]): void {
    if (last.topology.move?.phase === 'switching') this.losePreviousOwners(last);
    for (const { name } of last.topology.members) {
      if (!isGivenUp(last, next, name)) continue;
      const nowMs = this.options.nowMs();
      this.replaced.add(name);
      this.diskLossMs.set(name, nowMs);
      this.options.keys().forEach((key, i) => {
        this.keyLossMs.set(latin1(key), nowMs);
        const ledger = this.options.ledgerOf(key);
        if (ledger !== undefined) this.weaken(ledger, must(before[i], 'each key'), key, name, false);
      });
    }
  }

  /** Accounts for dropping a copy that stood in for a removed member. It must never be the last one (rule 45). */
  loseStandIn(key: Uint8Array, copy: KeyState): void {
    this.loseCopy(key, copy, 1);
    const ledger = this.options.ledgerOf(key);
    if (ledger === undefined) return;
    for (const index of closureOf(ledger, copy).members()) {
      const record = ledger.writes[index];
      if (record !== undefined && record.outcome !== 'ok') record.lostSince.copies++;
    }
  }

  /** A previous owner stands in for a removed successor only until its wave ends. */
  private losePreviousOwners(last: Ring): void {
    for (const key of this.options.keys())
      for (const { owner, transitionReplica } of slotsOf(last, key)) {
        if (owner === undefined || transitionReplica === undefined || !last.isRemoved(owner)) continue;
        const row = this.copies.rowOf(transitionReplica, key);
        if (row !== undefined) this.loseStandIn(key, row.state);
      }
  }

  /** A coordinator with an old `ring` can still count a member that was replaced as dead. That copy is lost. */
  discountReplaced(key: Uint8Array, record: WriteRecord, ring: Ring): void {
    const ledger = this.options.ledgerOf(key);
    const replaced = ring.topology.members.filter(({ name }) => {
      const row =
        this.replaced.has(name) &&
        !isPresent(this.copies.topologies.newest, name) &&
        !ring.isRemoved(name) &&
        this.copies.rowOf(name, key);
      return row && ledger && closureOf(ledger, row.state).has(record.index);
    });
    record.lostSince.copies = Math.max(record.lostSince.copies, replaced.length);
  }

  private lose(pod: string, keys: readonly Uint8Array[], injectFault: () => void): void {
    const before = keys.map((key) => this.copies.spreadOf(key));
    for (const key of keys) {
      const row = this.copies.rowOf(pod, key);
      if (row === undefined) continue;
      const id = `${pod}/${latin1(key)}`;
      const lost = this.lostRows.get(id);
      this.lostRows.set(id, lost === undefined ? row.state : merge(lost, row.state, NO_NODE).state);
    }
    this.faulting.add(pod);
    const nowMs = this.options.nowMs();
    injectFault();
    this.faulting.delete(pod);
    keys.forEach((key, i) => {
      this.keyLossMs.set(latin1(key), nowMs);
      const ledger = this.options.ledgerOf(key);
      if (ledger !== undefined) this.weaken(ledger, must(before[i], 'each key'), key, pod, false);
    });
  }

  /**
   * Returns a function that counts a write's copies. If a moving slot's transition replica `isRequired`, the
   * slot counts only when that node has the write too.
   */
  private copyCounter(
    ledger: KeyLedger,
    key: Uint8Array,
    spread: Spread,
    isRequired: (node: string) => boolean,
  ): (record: WriteRecord) => number {
    const { newest } = this.copies.topologies;
    const transitionWrites = (newest === undefined ? [] : slotsOf(newest, key)).map(
      ({ transitionReplica }) => {
        if (transitionReplica === undefined || !isRequired(transitionReplica)) return undefined;
        if (newest?.isRemoved(transitionReplica) === true) return undefined;
        const row = this.copies.rowOf(transitionReplica, key);
        return row === undefined ? new Bits() : closureOf(ledger, row.state);
      },
    );
    return (record) => {
      const slots = spread.slots.filter((_, i) => transitionWrites[i]?.has(record.index) !== false);
      return copiesOf({ ...spread, slots }, record);
    };
  }

  /** Returns the writes that the pod's row stores or has superseded. */
  private writesOn(pod: string, ledger: KeyLedger, key: Uint8Array): Bits {
    return closureOf(ledger, this.copies.rowOf(pod, key)?.state ?? emptyState);
  }

  /** Measures what a fault on the pod has done to each write of the key, and leaves the judgement to {@link excuse}. */
  private weaken(ledger: KeyLedger, before: Spread, key: Uint8Array, pod: string, isUnaware: boolean): void {
    const { newest } = this.copies.topologies;
    const after = this.copies.spreadOf(key);
    const withoutDamagedSlots = this.copyCounter(ledger, key, after, (node) => this.hasRecentLoss(node, key));
    const isFilling = newest?.topology.move?.phase === 'filling';
    const withoutUnfilledSlots = this.copyCounter(ledger, key, after, () => isFilling);
    const lost = this.lostRows.get(`${pod}/${latin1(key)}`) ?? emptyState;
    const forgotten = isUnaware
      ? closureOf(ledger, lost).removeAll(this.writesOn(pod, ledger, key))
      : new Bits();
    const owners = this.copies.ownersOf(key);
    const returnedBy = newest?.isMoving ? [] : owners.map((owner) => this.writesOn(owner, ledger, key));
    for (const record of ledger.writes) {
      const slots = countOf(before.slots, record);
      if (record.outcome === 'ok' && slots < record.copies)
        this.options.blame(
          'I1',
          `${record.name} has ${slots} copies, but ${record.copies} were acknowledged`,
        );
      excuse(ledger, record, {
        copiesBefore: copiesOf(before, record),
        copiesAfter: copiesOf(after, record),
        copiesWithoutDamagedSlots: withoutDamagedSlots(record),
        copiesWithoutUnfilledSlots: withoutUnfilledSlots(record),
        isOnOwner: owners.includes(pod),
        isForgotten: forgotten.has(record.index),
        owners: returnedBy.length,
        ownersReturning: countOf(returnedBy, record),
      });
    }
  }
}

/** The longest time that an acknowledgement can spend in clogged links and frozen processes. */
const LATE_MS = 300_000;
