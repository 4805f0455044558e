import { assert } from '@circlet/shared/assert.ts';

/** The ring positions of the writes that one peer may have missed. A position stays until the peer has stored its row. */
export class MissedWrites {
  /** Oldest first. The other owners send in about the same order, so the peer can drop their copies unread. */
  private readonly waiting: number[] = [];
  /** The next positions to send, each once however often it was written. */
  private next = new Set<number>();
  /** `pushed` is the count of `PushCredits` after these rows. */
  private sent: { readonly pushed: number; readonly prefixes: readonly number[] }[] = [];

  get size(): number {
    return this.sent.reduce((sum, { prefixes }) => sum + prefixes.length, this.unsent);
  }

  get unsent(): number {
    return this.waiting.length + this.next.size;
  }

  add(prefix: number): void {
    this.waiting.push(prefix);
  }

  dropNewest(count: number): void {
    this.waiting.length = Math.max(0, this.waiting.length - count);
  }

  /** Removes the next position. The caller passes it to {@link onSent}. */
  take(): number {
    if (this.next.size === 0) this.next = new Set(this.waiting.splice(0, DISTINCT_AMONG));
    const [prefix] = this.next;
    assert(prefix !== undefined, 'a position is unsent');
    this.next.delete(prefix);
    return prefix;
  }

  onSent(prefixes: readonly number[], pushed: number): void {
    this.sent.push({ pushed, prefixes });
  }

  onStored(pushed: number): void {
    this.sent = this.sent.filter((each) => each.pushed > pushed);
  }

  /** Call it when the peer may have dropped the rows in flight. */
  sendAgain(): void {
    for (const { prefixes } of this.sent) for (const prefix of prefixes) this.next.add(prefix);
    this.sent = [];
  }
}

/** This many positions take less than a millisecond. */
const DISTINCT_AMONG = 8_192;
