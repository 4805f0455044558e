import type { WatchBatch, WatchEvent, WatchRequest } from '../src/core/watch/contract.ts';
import type { Watch } from '../src/service/port.ts';

/** A watch whose batches the test supplies. */
export class ScriptedWatch implements Watch {
  readonly request: Omit<WatchRequest, 'stream'>;
  /** The batches that have not been pulled. */
  readonly batches: WatchBatch[] = [];
  isClosed = false;
  private wake: (() => void) | undefined;

  constructor(request: Omit<WatchRequest, 'stream'>) {
    this.request = request;
  }

  send(events: readonly WatchEvent[], cursor?: string): void {
    this.batches.push({ kind: 'watchBatch', events, cursor, isCurrent: cursor !== undefined });
    this.wake?.();
  }

  async next(): Promise<WatchBatch | undefined> {
    if (this.batches.length === 0 && !this.isClosed)
      await new Promise<void>((resolve) => (this.wake = resolve));
    return this.isClosed ? undefined : this.batches.shift();
  }

  close(): void {
    this.isClosed = true;
    this.wake?.();
  }
}
