import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';

const RUNNING_MAX = 256;
/** The nodes name further keys again. */
const WAITING_MAX = 8_192;

type Settle = (key: FullKey, done: () => void) => void;

/** Settles the intents that nodes report (rule 55), in the order of arrival, and once for all replicas of a key. */
export class IntentSweep {
  private readonly settle: Settle;
  private readonly waiting = new Set<string>();
  private readonly running = new Set<string>();

  constructor(settle: Settle) {
    this.settle = settle;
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
      this.settle(fromLatin1(name), () => this.running.delete(name));
    }
  }
}
