import { emptyState, type KeyState } from '@circlet/shared/causality/key-state.ts';
import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import { TIMEOUT_MS_MAX } from '@circlet/shared/protocol/limits.ts';
import type { Locator, Table } from '@circlet/storage/core/store/store.ts';
import { closureOf, type Copies } from './copies.ts';
import { ownersIn, slotsOf } from './topologies.ts';
import type { WatchOptions } from './watch-options.ts';

/**
 * Checks the repair of entries that failed their checksum (invariant 14). A repaired row may become
 * authoritative again only when it has everything that the other owners had, and when no acknowledgement that
 * it sent before the corruption can still count towards a quorum.
 */
export class CorruptRows {
  private readonly copies: Copies;
  private readonly options: WatchOptions;
  /** The entries that fail their checksum, by pod, table and ring position. */
  private readonly corrupt = new Set<string>();
  /** Since when each row has been suspect (corrupt, or repaired but not authoritative), by pod and key. */
  private readonly suspectSinceMs = new Map<string, number>();
  /** When each formerly suspect row became authoritative again. */
  private readonly clearedMs = new Map<string, number>();
  /** When each write reached a row, for example from a hint, while some row was suspect. By pod and key. */
  private readonly arrivalsMs = new Map<string, Map<number, number>>();

  constructor(copies: Copies, options: WatchOptions) {
    this.copies = copies;
    this.options = options;
  }

  get hasSuspects(): boolean {
    return this.suspectSinceMs.size > 0;
  }

  /** Returns whether the owner's row has been suspect continuously since `sinceMs`. */
  isSuspectSince(pod: string, key: Uint8Array, sinceMs: number): boolean {
    return (this.suspectSinceMs.get(`${pod}/${latin1(key)}`) ?? Number.POSITIVE_INFINITY) <= sinceMs;
  }

  /** Returns whether any owner's row has been suspect at some time since `sinceMs`. */
  wasAnySuspectSince(key: Uint8Array, sinceMs: number): boolean {
    const { newest } = this.copies.topologies;
    // A slot that moves needs both of its nodes.
    const slots = newest === undefined ? [] : slotsOf(newest, key);
    return slots
      .flatMap(({ owner, transitionReplica }) => [owner, transitionReplica])
      .some((node) => {
        const id = `${node}/${latin1(key)}`;
        return this.suspectSinceMs.has(id) || (this.clearedMs.get(id) ?? Number.NEGATIVE_INFINITY) >= sinceMs;
      });
  }

  /** Returns whether any pod's row of the key was ever suspect. */
  wasEverSuspect(key: Uint8Array): boolean {
    const isOfKey = (id: string) => id.endsWith(`/${latin1(key)}`);
    return [...this.suspectSinceMs.keys(), ...this.clearedMs.keys()].some(isOfKey);
  }

  /** Records that an entry of a running pod became corrupt. */
  onCorrupted(pod: string, table: Table, { key, prefix }: Locator): void {
    const id = `${pod}/${table}/${prefix}`;
    // An entry that was already corrupt has nothing more to lose.
    if (table === 'rows' && !this.corrupt.has(id))
      this.suspectSinceMs.set(`${pod}/${latin1(key)}`, this.options.nowMs());
    this.corrupt.add(id);
  }

  /** Records a corrupt entry on a disk that is being opened. */
  onFoundCorrupt(pod: string, table: Table, prefix: number): void {
    this.corrupt.add(`${pod}/${table}/${prefix}`);
    const key = this.options.keyAt(prefix);
    if (table === 'rows' && key !== undefined) this.markSuspect(pod, latin1(key));
  }

  /** Marks a row as suspect from now on, unless it already is. */
  markSuspect(pod: string, name: string): void {
    const id = `${pod}/${name}`;
    if (!this.suspectSinceMs.has(id)) this.suspectSinceMs.set(id, this.options.nowMs());
  }

  clearSuspect(pod: string, name: string): void {
    const id = `${pod}/${name}`;
    if (this.suspectSinceMs.delete(id)) this.clearedMs.set(id, this.options.nowMs());
  }

  /** Records that an entry was overwritten or deleted. Returns whether it was corrupt. */
  onReplaced(pod: string, table: Table, prefix: number): boolean {
    return this.corrupt.delete(`${pod}/${table}/${prefix}`);
  }

  /**
   * Clears a pod's records when its whole disk changes. Corruption on the new disk is found when that disk is
   * opened.
   */
  forget(pod: string): void {
    for (const id of this.corrupt) if (id.startsWith(`${pod}/`)) this.corrupt.delete(id);
    for (const id of this.suspectSinceMs.keys())
      if (id.startsWith(`${pod}/`)) this.clearSuspect(pod, id.slice(pod.length + 1));
  }

  /** Records when new writes reach an owner's row. */
  onRowChanged(pod: string, key: Uint8Array, before: KeyState | undefined, after: KeyState): void {
    const ledger = this.hasSuspects ? this.options.ledgerOf(key) : undefined;
    if (ledger === undefined) return;
    const id = `${pod}/${latin1(key)}`;
    const arrivals = this.arrivalsMs.get(id) ?? new Map<number, number>();
    const fresh = closureOf(ledger, after).removeAll(closureOf(ledger, before ?? emptyState));
    for (const index of fresh.members()) arrivals.set(index, this.options.nowMs());
    this.arrivalsMs.set(id, arrivals);
  }

  /**
   * Checks that a row that becomes authoritative again has everything that each other owner had when that
   * owner sent its state. Recently acknowledged writes are exempt, and so are older ones that a hint
   * delivered to the owner after it had sent its state.
   */
  checkRepaired(pod: string, key: Uint8Array, state: KeyState): void {
    const ledger = this.options.ledgerOf(key);
    if (ledger === undefined) return;
    const { transfers, coordinators } = this.options;
    const own = closureOf(ledger, state);
    const oldestReadMs = this.options.nowMs() - TIMEOUT_MS_MAX - 1_000;
    for (const owner of this.copies.ownersOf(key)) {
      const row = this.copies.rowOf(owner, key);
      if (owner === pod || row === undefined || this.copies.topologies.newest?.isRemoved(owner) === true)
        continue;
      const missing = closureOf(ledger, row.state).removeAll(own);
      const arrivals = this.arrivalsMs.get(`${owner}/${latin1(key)}`);
      const hasSentWrite = (index: number) =>
        [pod, ...coordinators()].some((receiver) =>
          transfers.hasSent(owner, receiver, key, arrivals?.get(index) ?? Number.NEGATIVE_INFINITY),
        );
      for (const index of missing.members()) {
        const write = ledger.writes[index];
        if (write?.outcome === 'ok' && write.okMs < oldestReadMs && hasSentWrite(index))
          this.options.blame(
            'I14',
            `${pod} is authoritative again without ${write.name}, which ${owner} has`,
          );
      }
    }
  }

  /**
   * Checks that the state which repaired the row was read after the row's earlier acknowledgements had
   * stopped counting: at least the maximum timeout after the corruption, less clock drift.
   */
  checkWaited(pod: string, name: string): void {
    const { blame, nowMs, transfers, coordinators } = this.options;
    const sinceMs = this.suspectSinceMs.get(`${pod}/${name}`);
    const waitedMs = nowMs() - (sinceMs ?? Number.NEGATIVE_INFINITY);
    if (waitedMs < 0.99 * TIMEOUT_MS_MAX)
      blame(
        'I14',
        `${pod} is authoritative again only ${Math.round(waitedMs)} ms after its row became corrupt`,
      );
    // The node itself, or one coordinator, must have received the state of all other owners since the wait
    // ended.
    const waitEndMs = (sinceMs ?? 0) + 0.99 * TIMEOUT_MS_MAX;
    const key = fromLatin1(name);
    const ring = this.copies.topologies.of(pod);
    const others =
      ring === undefined
        ? []
        : ownersIn(ring, key).filter((owner) => owner !== pod && !ring.isRemoved(owner));
    const silentTo = (receiver: string) =>
      others.find((owner) => !transfers.hasSent(owner, receiver, key, waitEndMs));
    if ([pod, ...coordinators()].every((receiver) => silentTo(receiver) !== undefined))
      blame('I14', `${pod} is authoritative again without having the state of ${silentTo(pod)}`);
  }
}
