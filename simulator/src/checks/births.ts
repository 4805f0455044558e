import { crc32 } from 'node:zlib';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { type KeyLedger, mayExpire, type WriteRecord } from './key-ledger.ts';
import type { WatchOptions } from './watch-options.ts';

/** What disks hold was written by somebody, as it is there (I14), and a dot stands for one write (I9) that was led in time (I11). */
export class Births {
  private readonly options: WatchOptions;
  /** The key of each actor: serials are a node's own, so a dot names a write among those of all keys. */
  private readonly actors = new Map<string, KeyLedger>();

  constructor(options: WatchOptions) {
    this.options = options;
  }

  learn(key: Uint8Array, before: KeyState | undefined, state: KeyState, pod: string): void {
    const { blame, nowMs, ledgerOf } = this.options;
    const ledger = ledgerOf(key);
    if (ledger === undefined) return;
    for (const { writeId, dots, deleted, writtenAtMs, check, body } of state.siblings) {
      const record = ledger.find(writeId);
      if (record === undefined) {
        blame('I14', `${pod} holds a write that nobody made`);
        continue;
      }
      // Of what has expired a reap round leaves a deletion.
      const expected = deleted && mayExpire(record) ? 0 : record.check;
      if (check !== expected || crc32(body) !== check) {
        blame('I14', `${pod} holds another value of ${record.name} than was written`);
      }
      const isHeld = before?.siblings.some((sibling) => sibling.writeId === writeId) === true;
      for (const { actor, counter } of dots) {
        const isNew = ledger.learn(record, actor, counter, nowMs());
        if (!isNew) continue;
        const keyOfActor: KeyLedger = this.actors.get(actor) ?? ledger;
        this.actors.set(actor, keyOfActor);
        if (keyOfActor !== ledger) blame('I9', `${actor} has given dots of two keys`);
        if (actor.startsWith(`${pod}.`)) this.checkMinted(pod, record, isHeld);
      }
      ledger.writtenAt(writtenAtMs);
    }
  }

  private checkMinted(pod: string, { name, writeId }: WriteRecord, isHeld: boolean): void {
    const { blame, leadsUntilMs, monoMs } = this.options;
    // A lead that holds the write mints nothing (rule 22).
    if (isHeld) blame('I9', `${pod} gave ${name} another dot, and had it already`);
    const lateMs = monoMs(pod) - (leadsUntilMs(pod, writeId) ?? Number.NEGATIVE_INFINITY);
    if (lateMs > 1) blame('I11', `${pod} led ${name} ${lateMs.toFixed(0)} ms after what it was asked by`);
  }
}
