import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { HEAVY_ROW_BYTES } from '@circlet/shared/protocol/allowance.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Step } from '../step.ts';

/** A read or a write of more than `SMALL_BYTES_MAX`. */
export interface Transfer {
  readonly bytes: number;
  readonly deadlineMs: number;
  /**
   * The operation must call `onFinish` exactly once, when it has no requests in flight and holds no value.
   */
  readonly start: (onFinish: () => void) => void;
  /** Called instead of `start`. */
  readonly refuse: () => void;
}

interface Queued {
  readonly transfer: Transfer;
  readonly sinceMs: number;
}

/**
 * Admits large reads and writes by size. Small ones bypass it, because the request limit bounds their memory.
 *
 *    over the budget --> refused at once
 *    within it       --> queue --> window --> finished
 *                          \--half of its time has passed--> refused
 *
 * The budget bounds the coordinator's memory. The window bounds how much of its traffic is queued in NATS and
 * on storage nodes, and so how long small requests, heartbeats and gossip wait behind large transfers.
 */
export class Admission {
  /** The bytes of all transfers in the queue and in the window. */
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

  /**
   * Queues or refuses a transfer. `otherBytes` also count against the budget. A transfer larger than the
   * whole budget is admitted if nothing else is held.
   */
  enter(transfer: Transfer, otherBytes: number): void {
    const { nowMs } = this.step;
    const maxWaitMs = (transfer.deadlineMs - nowMs) / 2;
    const held = this.bytes + otherBytes;
    const hasRoom = held === 0 || held + transfer.bytes <= this.bytesMax;
    // If the head of the queue has waited nearly that long, this transfer would only be refused later.
    const isSlow = nowMs - (this.queue.values().next().value?.sinceMs ?? nowMs) > 0.8 * maxWaitMs;
    if (!hasRoom || isSlow || maxWaitMs <= 0) {
      transfer.refuse();
      return;
    }
    const id = this.step.nextId();
    this.bytes += transfer.bytes;
    this.queue.set(id, { transfer, sinceMs: nowMs });
    this.startNext();
    if (this.queue.has(id)) this.step.wake(maxWaitMs, { kind: 'admission', id });
  }

  /** Refuses a transfer that is still queued when its timer fires. */
  expire(id: number): void {
    const transfer = this.queue.get(id)?.transfer;
    if (transfer === undefined) return;
    this.queue.delete(id);
    this.bytes -= transfer.bytes;
    transfer.refuse();
    this.startNext();
  }

  private startNext(): void {
    // An operation can finish synchronously. The running loop then continues; recursion would be as deep as
    // the queue is long.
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

/** Eight values of the maximum size. The last transfer admitted may exceed it. */
export const WINDOW_BYTES = 4 * 1024 * 1024;

/**
 * Caches the sizes of recently used large keys, so that a read can be admitted or refused without a round
 * trip. An entry is only an estimate: storage nodes limit each read to its allowance, and each read corrects
 * the entry.
 */
export class LargeKeys {
  /** In insertion order, so that the oldest entry is evicted first. */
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

/** 5 MiB with keys of the maximum length. */
const KEYS_MAX = 4_096;
