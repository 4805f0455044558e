import type { FrameHeader } from '../protocol/frame.ts';
import type { ReplicaRequest } from '../protocol/message.ts';

/** The refusal must reach the coordinator before it gives up on the lead, or the write's outcome is unknown. */
const LEAD_WAIT_MS = 500;
/** Bounds the queue of a replica that no client waits for. */
const WAIT_MS = 2_000;
/** Half of what a store's prefetch holds. The other half is for copies. */
const LOADING_MAX = 512;

/**
 * Chooses the requests that an overloaded node refuses. New writes go first, because their clients then get 429 and
 * no work is wasted. The copies of writes that a lead has already applied go last.
 */
export class Shedding {
  /** The requests that wait for their rows to be read from the disk. */
  loading = 0;
  private queuedMs = new Map<FrameHeader, number>();

  mayLoad({ kind }: ReplicaRequest): boolean {
    return this.loading < LOADING_MAX || kind === 'merge' || kind === 'vote';
  }

  /**
   * Returns the test for one pass over the inbox. A wait counts from the first pass that saw the request's frame, so a
   * node without a backlog records nothing.
   */
  beginPass(nowMs: number): (from: FrameHeader, request: ReplicaRequest) => boolean {
    const earlier = this.queuedMs;
    this.queuedMs = new Map();
    return (from, { kind }) => {
      const queuedMs = earlier.get(from) ?? nowMs;
      this.queuedMs.set(from, queuedMs);
      const isNewWrite = kind === 'lead' || kind === 'propose' || kind === 'proposeTtl';
      return nowMs - queuedMs > (isNewWrite ? LEAD_WAIT_MS : WAIT_MS);
    };
  }
}
