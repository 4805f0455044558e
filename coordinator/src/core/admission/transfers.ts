import type { Cycle } from '../cycle.ts';
import type { Admission } from './admission.ts';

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
 * Starts large reads and writes a few at a time, within the budget that {@link Admission} keeps.
 *
 *    over the budget --> refused at once
 *    within it       --> queue --> window --> finished
 *                          \--half of its time has passed--> refused
 *
 * The budget bounds the coordinator's memory. The window bounds how much of its traffic is queued in NATS and
 * on storage nodes, and so how long small requests, heartbeats and gossip wait behind large transfers.
 */
export class Transfers {
  private windowBytes = 0;
  private readonly cycle: Cycle;
  private readonly admission: Admission;
  /** By id, in the order of arrival. */
  private readonly queue = new Map<number, Queued>();
  private isStarting = false;

  constructor(cycle: Cycle, admission: Admission) {
    this.cycle = cycle;
    this.admission = admission;
  }

  /** Queues or refuses a transfer. */
  enter(transfer: Transfer, does: 'read' | 'write'): void {
    const { nowMs } = this.cycle;
    const maxWaitMs = (transfer.deadlineMs - nowMs) / 2;
    const hasRoom = this.admission.hasRoomForTransfer(transfer.bytes, does);
    // If the head of the queue has waited nearly that long, this transfer would only be refused later.
    const isSlow = nowMs - (this.queue.values().next().value?.sinceMs ?? nowMs) > 0.8 * maxWaitMs;
    if (!hasRoom || isSlow || maxWaitMs <= 0) {
      transfer.refuse();
      return;
    }
    const id = this.cycle.nextId();
    this.admission.largeBytes += transfer.bytes;
    this.queue.set(id, { transfer, sinceMs: nowMs });
    this.startNext();
    if (this.queue.has(id)) this.cycle.wake(maxWaitMs, { kind: 'admission', id });
  }

  /** Refuses a transfer that is still queued when its timer fires. */
  expire(id: number): void {
    const transfer = this.queue.get(id)?.transfer;
    if (transfer === undefined) return;
    this.queue.delete(id);
    this.admission.largeBytes -= transfer.bytes;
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
      if (this.cycle.nowMs >= transfer.deadlineMs) {
        this.admission.largeBytes -= transfer.bytes;
        transfer.refuse();
        continue;
      }
      this.windowBytes += transfer.bytes;
      transfer.start(() => {
        this.windowBytes -= transfer.bytes;
        this.admission.largeBytes -= transfer.bytes;
        this.startNext();
      });
    }
    this.isStarting = false;
  }
}

/** Eight values of the maximum size. The last transfer admitted may exceed it. */
export const WINDOW_BYTES = 4 * 1024 * 1024;
