import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { HEAVY_ROW_BYTES } from '@circlet/shared/protocol/allowance.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Step } from '../step.ts';

/** A read or a write of more than `SMALL_BYTES_MAX`. */
export interface Transfer {
  readonly bytes: number;
  readonly deadlineMs: number;
  /** `finished` has to be called once, when the operation asks and holds nothing any more. */
  readonly start: (finished: () => void) => void;
  /** Called instead of `start`. */
  readonly refuse: () => void;
}

interface Queued {
  readonly transfer: Transfer;
  readonly sinceMs: number;
}

/**
 * Admits large reads and writes by their bytes. Small ones never come here: their number bounds their memory.
 *
 *     beyond the budget --> refused at once
 *     within it         --> queue --> window --> finished
 *                             \--half of its time is gone--> refused
 *
 * The budget bounds the memory of the coordinator. The window bounds what NATS and the storage pods have queued from it, and so
 * how long small requests, echoes and gossip wait behind large ones.
 */
export class Admission {
  /** Of the transfers in the queue and in the window. */
  bytes = 0;
  private windowBytes = 0;
  private readonly step: Step;
  private readonly bytesMax: number;
  /** By id, in the order of arrival. */
  private readonly queue = new Map<number, Queued>();
  private isStarting = false;

  constructor(step: Step, bytesMax: number) {
    this.step = step;
    this.bytesMax = bytesMax;
  }

  /** `otherBytes` count against the budget too. A transfer that is larger than the whole budget is admitted when it is alone. */
  enter(transfer: Transfer, otherBytes: number): void {
    const { nowMs } = this.step;
    const patienceMs = (transfer.deadlineMs - nowMs) / 2;
    const held = this.bytes + otherBytes;
    const hasRoom = held === 0 || held + transfer.bytes <= this.bytesMax;
    // Behind one that has waited nearly that long already, it would only be refused later.
    const isSlow = nowMs - (this.queue.values().next().value?.sinceMs ?? nowMs) > 0.8 * patienceMs;
    if (!hasRoom || isSlow || patienceMs <= 0) {
      transfer.refuse();
      return;
    }
    const id = this.step.nextId();
    this.bytes += transfer.bytes;
    this.queue.set(id, { transfer, sinceMs: nowMs });
    this.startNext();
    if (this.queue.has(id)) this.step.wake(patienceMs, { kind: 'admission', id });
  }

  /** The timer of a queued transfer. */
  expire(id: number): void {
    const transfer = this.queue.get(id)?.transfer;
    if (transfer === undefined) return;
    this.queue.delete(id);
    this.bytes -= transfer.bytes;
    transfer.refuse();
    this.startNext();
  }

  private startNext(): void {
    // An operation can finish while it starts. The loop goes on then; recursion would be as deep as the queue is long.
    if (this.isStarting) return;
    this.isStarting = true;
    for (const [id, { transfer }] of this.queue) {
      if (this.windowBytes >= WINDOW_BYTES) break;
      this.queue.delete(id);
      if (this.step.nowMs >= transfer.deadlineMs) {
        this.bytes -= transfer.bytes;
        transfer.refuse();
        continue;
      }
      this.windowBytes += transfer.bytes;
      transfer.start(() => {
        this.windowBytes -= transfer.bytes;
        this.bytes -= transfer.bytes;
        this.startNext();
      });
    }
    this.isStarting = false;
  }
}

/** Eight values of the largest size. The transfer that reaches it may exceed it. */
export const WINDOW_BYTES = 4 * 1024 * 1024;

/**
 * The sizes of the large keys that were used lately. A read of such a key is admitted or refused without asking a storage pod
 * first. An entry is only an estimate: storage pods hold each read to its allowance, and each read corrects the entry.
 */
export class LargeKeys {
  /** The one that was learnt first is first. */
  private readonly sizes = new Map<string, number>();

  bytesOf(key: FullKey): number | undefined {
    return this.sizes.size === 0 ? undefined : this.sizes.get(latin1(key));
  }

  isHeavy(key: FullKey): boolean {
    return (this.bytesOf(key) ?? 0) > HEAVY_ROW_BYTES;
  }

  learn(key: FullKey, bytes: number): void {
    this.sizes.set(latin1(key), bytes);
    for (const oldest of this.sizes.keys()) {
      if (this.sizes.size <= KEYS_MAX) break;
      this.sizes.delete(oldest);
    }
  }

  forget(key: FullKey): void {
    this.sizes.delete(latin1(key));
  }
}

/** 5 MiB with keys of the greatest length. */
const KEYS_MAX = 4_096;
