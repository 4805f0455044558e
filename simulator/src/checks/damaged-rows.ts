import { emptyState, type KeyState } from '@circlet/shared/causality/key-state.ts';
import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import { TIMEOUT_MS_MAX } from '@circlet/shared/protocol/limits.ts';
import type { Locator, Table } from '@circlet/storage/core/store/store.ts';
import { closureOf, type Copies } from './copies.ts';
import { ownersIn } from './topologies.ts';
import type { WatchOptions } from './watch-options.ts';

/**
 * Entries that fail their checksum, and what replaced them (I14): such a row vouches again only when it has all that the other
 * owners had, and when nothing can be counted any more that it had acknowledged before its damage.
 */
export class DamagedRows {
  private readonly copies: Copies;
  private readonly options: WatchOptions;
  /** Entries that fail their checksum, by pod, table and place in the ring. */
  private readonly broken = new Set<string>();
  /** Rows that cannot be read, or replaced such a one and do not vouch yet, by pod and key, and since when. */
  private readonly doubtful = new Map<string, number>();
  /** When they last were, of those that vouch again. */
  private readonly lastDoubtMs = new Map<string, number>();
  /** When writes last came to a row while another one was in doubt, by pod and key: from a hint, say. */
  private readonly cameMs = new Map<string, Map<number, number>>();

  constructor(copies: Copies, options: WatchOptions) {
    this.copies = copies;
    this.options = options;
  }

  get areThere(): boolean {
    return this.doubtful.size > 0;
  }

  /** Whether the owner's row has been unable to vouch ever since. */
  isDoubtfulSince(pod: string, key: Uint8Array, sinceMs: number): boolean {
    return (this.doubtful.get(`${pod}/${latin1(key)}`) ?? Number.POSITIVE_INFINITY) <= sinceMs;
  }

  /** Whether some owner's row was unable to vouch at some time since. */
  isInDoubtSince(key: Uint8Array, sinceMs: number): boolean {
    return this.copies.ownersOf(key).some((owner) => {
      const place = `${owner}/${latin1(key)}`;
      return this.doubtful.has(place) || (this.lastDoubtMs.get(place) ?? Number.NEGATIVE_INFINITY) >= sinceMs;
    });
  }

  /** Whether anybody's row of it ever was. */
  wasEverInDoubt(key: Uint8Array): boolean {
    const isOfKey = (place: string) => place.endsWith(`/${latin1(key)}`);
    return [...this.doubtful.keys(), ...this.lastDoubtMs.keys()].some(isOfKey);
  }

  /** An entry that a running pod holds can no longer be read. */
  rotted(pod: string, table: Table, { key, prefix }: Locator): void {
    const place = `${pod}/${table}/${prefix}`;
    // One that was bad already has nothing more to lose.
    if (table === 'rows' && !this.broken.has(place))
      this.doubtful.set(`${pod}/${latin1(key)}`, this.options.nowMs());
    this.broken.add(place);
  }

  /** A disk that is opened has an entry which cannot be read. */
  found(pod: string, table: Table, prefix: number): void {
    this.broken.add(`${pod}/${table}/${prefix}`);
    const key = this.options.keyAt(prefix);
    if (table === 'rows' && key !== undefined) this.doubt(pod, latin1(key));
  }

  /** From now on, if not for longer already. */
  doubt(pod: string, name: string): void {
    const place = `${pod}/${name}`;
    if (!this.doubtful.has(place)) this.doubtful.set(place, this.options.nowMs());
  }

  isSure(pod: string, name: string): void {
    const place = `${pod}/${name}`;
    if (this.doubtful.delete(place)) this.lastDoubtMs.set(place, this.options.nowMs());
  }

  /** Something took the place of an entry, or nothing did; whether that could not be read. */
  replaced(pod: string, table: Table, prefix: number): boolean {
    return this.broken.delete(`${pod}/${table}/${prefix}`);
  }

  /** The whole disk is another: what was wrong with the one before does not count, what is wrong with this one is seen. */
  forget(pod: string): void {
    for (const place of this.broken) if (place.startsWith(`${pod}/`)) this.broken.delete(place);
    for (const place of this.doubtful.keys())
      if (place.startsWith(`${pod}/`)) this.isSure(pod, place.slice(pod.length + 1));
  }

  /** An owner's row has become another one. */
  changed(pod: string, key: Uint8Array, before: KeyState | undefined, after: KeyState): void {
    const ledger = this.areThere ? this.options.ledgerOf(key) : undefined;
    if (ledger === undefined) return;
    const place = `${pod}/${latin1(key)}`;
    const came = this.cameMs.get(place) ?? new Map<number, number>();
    const fresh = closureOf(ledger, after).removeAll(closureOf(ledger, before ?? emptyState));
    for (const index of fresh.members()) came.set(index, this.options.nowMs());
    this.cameMs.set(place, came);
  }

  /**
   * A damaged row vouches again: what any other owner had when it told, it has too. Younger writes may have been acknowledged
   * since, and a hint may have brought an older one to an owner when that had told (`suspicion` in `storage/core/replica.ts`).
   */
  checkHealed(pod: string, key: Uint8Array, state: KeyState): void {
    const ledger = this.options.ledgerOf(key);
    if (ledger === undefined) return;
    const { tellings, coordinators } = this.options;
    const own = closureOf(ledger, state);
    const askedMs = this.options.nowMs() - TIMEOUT_MS_MAX - 1_000;
    for (const owner of this.copies.ownersOf(key)) {
      const row = this.copies.rowOf(owner, key);
      if (owner === pod || row === undefined) continue;
      const beyond = closureOf(ledger, row.state).removeAll(own);
      const came = this.cameMs.get(`${owner}/${latin1(key)}`);
      const hasToldOf = (index: number) =>
        [pod, ...coordinators()].some((listener) =>
          tellings.hasTold(owner, listener, key, came?.get(index) ?? Number.NEGATIVE_INFINITY),
        );
      for (const index of beyond.members()) {
        const write = ledger.writes[index];
        if (write?.outcome === 'ok' && write.okMs < askedMs && hasToldOf(index))
          this.options.blame('I14', `${pod} vouches again without ${write.name}, which ${owner} has`);
      }
    }
  }

  /**
   * What made the row whole was read when nothing could be counted any more that it had acknowledged before its damage: no
   * earlier than the longest deadline after it, less what clocks drift.
   */
  checkWaited(pod: string, name: string): void {
    const { blame, nowMs, tellings, coordinators } = this.options;
    const sinceMs = this.doubtful.get(`${pod}/${name}`);
    const waitedMs = nowMs() - (sinceMs ?? Number.NEGATIVE_INFINITY);
    if (waitedMs < 0.99 * TIMEOUT_MS_MAX)
      blame('I14', `${pod} vouches again ${Math.round(waitedMs)} ms after its row was damaged`);
    // Either the pod itself or the coordinator of one read has heard all others since the wait was over.
    const overMs = (sinceMs ?? 0) + 0.99 * TIMEOUT_MS_MAX;
    const key = fromLatin1(name);
    const ring = this.copies.topologies.of(pod);
    const others = ring === undefined ? [] : ownersIn(ring, key).filter((owner) => owner !== pod);
    const silentTo = (listener: string) =>
      others.find((owner) => !tellings.hasTold(owner, listener, key, overMs));
    if ([pod, ...coordinators()].every((listener) => silentTo(listener) !== undefined))
      blame('I14', `${pod} vouches again, and ${silentTo(pod)} has not told what it has`);
  }
}
