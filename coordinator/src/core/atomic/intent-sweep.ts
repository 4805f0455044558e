import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { Scheduler } from '../flow/scheduler.ts';
import type { Settler } from './settler.ts';

const RUNNING_MAX = 256;
/** The nodes name further keys again. */
const WAITING_MAX = 8_192;

/** Settles the intents that nodes report (rule 55), in the order of arrival, and once for all replicas of a key. */
export class IntentSweep {
  private readonly scheduler: Scheduler;
  private readonly settler: Settler;
  private readonly waiting = new Set<string>();
  private readonly running = new Set<string>();

  constructor(scheduler: Scheduler, settler: Settler) {
    this.scheduler = scheduler;
    this.settler = settler;
  }

  add(keys: readonly FullKey[]): void {
    for (const name of keys.filter(isAtomicKey).map((key) => latin1(key)))
      if (this.waiting.size < WAITING_MAX && !this.running.has(name)) this.waiting.add(name);
    this.advance();
  }

  /** Starts as many as there is room for. Call it on each tick. */
  advance(): void {
    for (const name of this.waiting) {
      if (this.running.size >= RUNNING_MAX) return;
      this.waiting.delete(name);
      this.running.add(name);
      // If this fails, the nodes name the key again.
      this.scheduler.start(this.settler.settleKey(fromLatin1(name)), () => this.running.delete(name));
    }
  }
}
