import { crc32 } from '@circlet/shared/hash/crc32.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { type KeyLedger, mayExpire, type WriteRecord } from './key-ledger.ts';
import type { WatchOptions } from './watch-options.ts';

/**
 * Checks where stored writes come from: each is exactly what a client wrote (invariant 14), and each dot
 * identifies one write (invariant 9) that was minted before its deadline (invariant 11).
 */
export class Provenance {
  private readonly options: WatchOptions;
  /** The key of each actor. A node never reuses an actor serial, so a dot is unique across all keys. */
  private readonly actors = new Map<string, KeyLedger>();

  constructor(options: WatchOptions) {
    this.options = options;
  }

  check(key: Uint8Array, before: KeyState | undefined, state: KeyState, pod: string): void {
    const { blame, nowMs, ledgerOf, isOwnActor } = this.options;
    const ledger = ledgerOf(key);
    if (ledger === undefined) return;
    for (const { writeId, dots, deleted, writtenAtMs, check, body } of state.siblings) {
      const record = ledger.find(writeId);
      if (record === undefined) {
        blame('I14', `${pod} stores a write that no client made`);
        continue;
      }
      // A sweep or a reap round turns an expired value into a tombstone.
      const expected = deleted && mayExpire(record) ? 0 : record.check;
      if (check !== expected || crc32(body) !== check) {
        blame('I14', `${pod} stores a value for ${record.name} that differs from the one written`);
      }
      const wasStored = before?.siblings.some((sibling) => sibling.writeId === writeId) === true;
      for (const { actor, counter } of dots) {
        const isNew = ledger.recordDot(record, actor, counter, nowMs());
        if (!isNew) continue;
        const keyOfActor: KeyLedger = this.actors.get(actor) ?? ledger;
        this.actors.set(actor, keyOfActor);
        if (keyOfActor !== ledger) blame('I9', `actor ${actor} minted dots for two keys`);
        // After a crash, a lead can be the first to store its own early dot, as a copy (rule 57).
        if (isOwnActor(pod, actor)) this.checkMinted(pod, record, wasStored);
      }
      ledger.recordTimestamp(writtenAtMs);
    }
  }

  private checkMinted(pod: string, { name, writeId }: WriteRecord, wasStored: boolean): void {
    const { blame, leadsUntilMs, monoMs } = this.options;
    // A lead that already stores the write must not mint another dot (rule 22).
    if (wasStored) blame('I9', `${pod} minted another dot for ${name}, which it already stored`);
    const lateMs = monoMs(pod) - (leadsUntilMs(pod, writeId) ?? Number.NEGATIVE_INFINITY);
    if (lateMs > 1) blame('I11', `${pod} led ${name} ${lateMs.toFixed(0)} ms after the request's deadline`);
  }
}
