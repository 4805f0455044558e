import { compareBytes, latin1 } from '@circlet/shared/codec/bytes.ts';
import { prefixEnd } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import type { Task } from '../flow/scheduler.ts';
import { backoffMs } from './backoff.ts';
import type { WatchRange } from './contract.ts';
import type { UnreadEnv, UnreadKeys } from './unread.ts';

/** Finds the keys that a reset must send, a page at a time, and adds them to a stream's unread keys. */
export class KeyListing {
  /** Whether a page has been accepted. Until then, the stream may still take later positions. */
  hasBegun = false;
  private readonly env: UnreadEnv;
  private readonly range: WatchRange;
  private readonly unread: UnreadKeys;
  private readonly stream: Task;
  /** Where the next page starts. Undefined after the last. */
  private from: Uint8Array | undefined;
  private isPending = false;
  private failures = 0;
  private retryMs = 0;

  constructor(env: UnreadEnv, range: WatchRange, unread: UnreadKeys, stream: Task) {
    this.env = env;
    this.range = range;
    this.unread = unread;
    this.stream = stream;
    this.from = range.key;
  }

  /** Whether every listed key has been read. */
  get isDone(): boolean {
    return this.from === undefined && this.unread.heldAt(undefined) === undefined;
  }

  get isReady(): boolean {
    return this.from !== undefined && !this.isPending && this.env.cycle.nowMs >= this.retryMs;
  }

  nextPage(): void {
    const { env, range, unread, from = range.key } = this;
    if (!range.isPrefix) {
      this.accept([range], undefined);
      return;
    }
    this.isPending = true;
    env.readQueue.list({
      from,
      end: prefixEnd(range.key),
      isWanted: () => !unread.isClosed,
      done: (page) => {
        this.isPending = false;
        env.scheduler.wake(this.stream);
        const isStuck = page?.next !== undefined && compareBytes(page.next, from) <= 0;
        // After `synced` a client drops the keys that were not sent, so no vnode may be missing (rule 36).
        if (page === undefined || page.missing.length > 0 || isStuck)
          this.retryMs = env.cycle.nowMs + backoffMs(this.failures++);
        else this.accept(page.names, page.next);
      },
    });
  }

  private accept(keys: readonly { readonly key: Uint8Array }[], next: Uint8Array | undefined): void {
    this.hasBegun = true;
    this.failures = 0;
    this.from = next;
    for (const { key } of keys) this.unread.add(latin1(key));
  }
}
