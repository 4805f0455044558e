import { must } from '@circlet/shared/assert.ts';
import { emptyState, type KeyState, merge } from '@circlet/shared/causality/key-state.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { Bits } from './bits.ts';
import { closureOf, type Copies, copiesOf, countOf, isCovered, NO_NODE, type Spread } from './copies.ts';
import type { KeyLedger, WriteRecord } from './key-ledger.ts';
import { slotsOf } from './topologies.ts';
import type { WatchOptions } from './watch-options.ts';

/** What faults took from disks: acknowledged writes are owed so many copies less, and no more than that. */
export class Losses {
  private readonly copies: Copies;
  private readonly options: WatchOptions;
  /** Pods whose disks are being damaged: what is gone from them is not their fault. */
  private readonly damaged = new Set<string>();
  /** When each node's whole disk last lost something, and when rows did, by pod and key: what was acknowledged may be gone. */
  private readonly forgetfulMs = new Map<string, number>();
  private readonly forgottenMs = new Map<string, number>();
  /** What was in rows when they were lost, by pod and key. */
  private readonly lostRows = new Map<string, KeyState>();
  /** When something of each key was last lost, wherever it was. */
  private readonly lastOfKeyMs = new Map<string, number>();

  constructor(copies: Copies, options: WatchOptions) {
    this.copies = copies;
    this.options = options;
  }

  /** Some disk has lost something: what a session has seen may be gone. */
  get haveBeen(): boolean {
    return this.forgetfulMs.size + this.forgottenMs.size > 0;
  }

  /** Something of the key was lost since: whoever acknowledged a write of it may not have it any more. */
  isSince(key: Uint8Array, sinceMs: number): boolean {
    return this.lastMsOf(key) >= sinceMs;
  }

  lastMsOf(key: Uint8Array): number {
    return this.lastOfKeyMs.get(latin1(key)) ?? Number.NEGATIVE_INFINITY;
  }

  isUnderWay(pod: string): boolean {
    return this.damaged.has(pod);
  }

  /** Whether the pod's whole disk ever lost something. */
  isForgetful(pod: string): boolean {
    return this.forgetfulMs.has(pod);
  }

  /** Something of it since what may arrive only now was sent. */
  isRecent(owner: string, key: Uint8Array): boolean {
    const lossesMs = [this.forgetfulMs.get(owner), this.forgottenMs.get(`${owner}/${latin1(key)}`)];
    return lossesMs.some((ms) => ms !== undefined && ms > this.options.nowMs() - LATE_MS);
  }

  /** Whether the pod has all of this, or had what it lacks when it lost its row of the key: it may have said so before. */
  had(pod: string, key: Uint8Array, state: KeyState): boolean {
    const lost = this.lostRows.get(`${pod}/${latin1(key)}`);
    if (lost === undefined) return false;
    const row = this.copies.rowOf(pod, key);
    return isCovered(state, row === undefined ? lost : merge(lost, row.state, NO_NODE).state);
  }

  /** Whatever `damage` does to the pod's disk, it may. */
  ofDisk(pod: string, damage: () => void, isVoterStill: boolean): void {
    this.forgetfulMs.set(pod, this.options.nowMs());
    this.lose(pod, this.options.keys(), damage, isVoterStill);
  }

  ofRow(pod: string, key: Uint8Array, damage: () => void): void {
    this.forgottenMs.set(`${pod}/${latin1(key)}`, this.options.nowMs());
    this.lose(pod, [key], damage, false);
  }

  ofHint(pod: string, key: Uint8Array, damage: () => void): void {
    this.lose(pod, [key], damage, false);
  }

  /**
   * What a disk had lost is missed only now: the hint is gone that its owner had taken before, or a row of the backup that came
   * in the disk's place.
   */
  ofGone(key: Uint8Array, copy: KeyState): void {
    const ledger = this.options.ledgerOf(key);
    if (ledger === undefined) return;
    const spread = this.copies.spreadOf(key);
    for (const index of closureOf(ledger, copy).members()) {
      const record = ledger.writes[index];
      if (record?.outcome !== 'ok') continue;
      const copies = Math.min(record.copies, copiesOf(spread, record));
      if (copies === record.copies) continue;
      record.lostSince.copies += record.copies - copies;
      ledger.weaken(record, { copies, owners: record.okOwners, lost: copies === 0 });
    }
  }

  /** Whoever takes the place of a dead member begins with an empty disk, and the other's is as good as lost (rule 13). */
  ofReplaced(last: Ring, next: Ring, before: readonly Spread[]): void {
    for (const { name, state } of last.topology.members) {
      if (state === 'leaving' || state === 'joining' || next.member(name) !== undefined) continue;
      const nowMs = this.options.nowMs();
      this.forgetfulMs.set(name, nowMs);
      this.options.keys().forEach((key, i) => {
        this.lastOfKeyMs.set(latin1(key), nowMs);
        const ledger = this.options.ledgerOf(key);
        if (ledger !== undefined) this.weaken(ledger, must(before[i], 'each key'), key, name, false);
      });
    }
  }

  private lose(pod: string, keys: readonly Uint8Array[], damage: () => void, isVoterStill: boolean): void {
    const before = keys.map((key) => this.copies.spreadOf(key));
    for (const key of keys) {
      const row = this.copies.rowOf(pod, key);
      if (row === undefined) continue;
      const place = `${pod}/${latin1(key)}`;
      const lost = this.lostRows.get(place);
      this.lostRows.set(place, lost === undefined ? row.state : merge(lost, row.state, NO_NODE).state);
    }
    this.damaged.add(pod);
    const nowMs = this.options.nowMs();
    damage();
    this.damaged.delete(pod);
    keys.forEach((key, i) => {
      this.lastOfKeyMs.set(latin1(key), nowMs);
      const ledger = this.options.ledgerOf(key);
      if (ledger !== undefined) this.weaken(ledger, must(before[i], 'each key'), key, pod, isVoterStill);
    });
  }

  /** Counts the copies of a write. A slot that moves, and whose second node `isAsked`, is one only if that node has it too. */
  private paired(
    ledger: KeyLedger,
    key: Uint8Array,
    spread: Spread,
    isAsked: (second: string) => boolean,
  ): (record: WriteRecord) => number {
    const { newest } = this.copies.topologies;
    const seconds = (newest === undefined ? [] : slotsOf(newest, key)).map(({ second }) => {
      if (second === undefined || !isAsked(second)) return undefined;
      const row = this.copies.rowOf(second, key);
      return row === undefined ? new Bits() : closureOf(ledger, row.state);
    });
    return (record) => {
      const slots = spread.slots.filter((_, i) => seconds[i]?.has(record.index) !== false);
      return copiesOf({ ...spread, slots }, record);
    };
  }

  /**
   * The writes that the pod votes against though it had them, and those that each owner shows. A disk that went back to what it was
   * votes as if nothing had been, and by its row alone, whatever hints wait for it. One that knows of its damage does not vote.
   */
  private votes(
    ledger: KeyLedger,
    key: Uint8Array,
    pod: string,
    isVoterStill: boolean,
  ): { forgotten: Bits; shownBy: Bits[] } {
    const owners = this.copies.ownersOf(key);
    const shown = (owner: string) => closureOf(ledger, this.copies.rowOf(owner, key)?.state ?? emptyState);
    const lost = this.lostRows.get(`${pod}/${latin1(key)}`) ?? emptyState;
    const isVoter = isVoterStill && owners.includes(pod);
    return {
      forgotten: isVoter ? closureOf(ledger, lost).removeAll(shown(pod)) : new Bits(),
      // While slots move, who has it now is not who will be read.
      shownBy: this.copies.topologies.newest?.isMoving ? [] : owners.map(shown),
    };
  }

  private weaken(
    ledger: KeyLedger,
    before: Spread,
    key: Uint8Array,
    pod: string,
    isVoterStill: boolean,
  ): void {
    const after = this.copies.spreadOf(key);
    // Others may go by what a new owner said before its disk lost something, and read it as it is.
    const left = this.paired(ledger, key, after, (second) => this.isRecent(second, key));
    const isFilling = this.copies.topologies.newest?.topology.moveSchema?.phase === 'filling';
    const whole = this.paired(ledger, key, after, () => isFilling);
    const { forgotten, shownBy } = this.votes(ledger, key, pod, isVoterStill);
    for (const record of ledger.writes) {
      const had = copiesOf(before, record);
      const has = left(record);
      const slots = countOf(before.slots, record);
      if (record.outcome === 'ok' && slots < record.copies) {
        this.options.blame(
          'I1',
          `${record.name} has ${slots} copies, and ${record.copies} were acknowledged`,
        );
      }
      const isForgotten = forgotten.has(record.index);
      if (has === had && !isForgotten) continue;
      record.lostSince.copies += had - has;
      record.lostSince.owners += isForgotten ? 1 : 0;
      if (record.outcome !== 'ok') {
        // A read may have shown it, though its writer was never told.
        record.isLost ||= had > 0 && copiesOf(after, record) === 0;
        continue;
      }
      // Copies that nobody waited for, or that were repaired, take the place of the lost one, up to as many as were promised.
      // The old half of a pair that fills does so only as the last copy: it acknowledges nothing (I10), and the new half may have been
      // filled before the write came.
      const owed = Math.max(record.copies - (had - has), whole(record), 1);
      const copies = Math.min(record.promised, has, owed);
      const owners = Math.min(
        record.okOwners,
        Math.max(record.okOwners - (isForgotten ? 1 : 0), countOf(shownBy, record)),
      );
      ledger.weaken(record, { copies, owners, lost: copies === 0 });
    }
  }
}

/** An acknowledgement may wait so long in links that are clogged and processes that hang. */
const LATE_MS = 300_000;
