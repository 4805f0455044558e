import type { Prefetch } from '@circlet/shared/host/ports.ts';
import { isListRequest } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import type { ReplicaRequest } from '@circlet/shared/protocol/message.ts';
import { positionOf, prefixOf } from '@circlet/shared/ring/position.ts';
import type { RowPages } from './row-pages.ts';
import type { SlowReads } from './slow-reads.ts';

/** A third of a second on a volume of 3,000 IOPS. */
const HELD_MAX = 1_024;
/** A node whose disk hangs must block on it and fall silent, so that coordinators turn to other nodes. */
const STALLED_MS = 250;

/**
 * While reads are slow, holds each request until the pages of its row are in memory. Reads from the disk then overlap,
 * and the node's thread serves other keys meanwhile. The requests for one key keep their order.
 */
export class RowPrefetch implements Prefetch {
  private readonly pages: Pick<RowPages, 'isCached' | 'load'>;
  private readonly slowReads: Pick<SlowReads, 'areCommon'>;
  private readonly byPrefix = new Map<number, (() => void)[]>();
  private held = 0;
  /** Fires once no load has ended for `STALLED_MS`. */
  private readonly watchdog = setTimeout(() => this.releaseAll(), STALLED_MS).unref();

  constructor(pages: RowPrefetch['pages'], slowReads: RowPrefetch['slowReads']) {
    this.pages = pages;
    this.slowReads = slowReads;
  }

  get isActive(): boolean {
    return this.held > 0 || this.slowReads.areCommon(performance.now());
  }

  admit(request: ReplicaRequest, release: () => void): boolean {
    const prefix = isListRequest(request) ? undefined : prefixOf(positionOf(request.key));
    if (prefix === undefined || (!this.byPrefix.has(prefix) && !this.mustLoad(prefix))) {
      release();
      return true;
    }
    if (this.held === HELD_MAX) return false;
    this.held++;
    if (this.held === 1) this.watchdog.refresh();
    const waiting = this.byPrefix.get(prefix) ?? [];
    this.byPrefix.set(prefix, waiting);
    if (waiting.push(release) === 1)
      void this.pages.load(prefix, request.kind !== 'read').then(() => this.release(prefix));
    return true;
  }

  releaseAll(): void {
    for (const prefix of this.byPrefix.keys()) this.release(prefix);
  }

  private mustLoad(prefix: number): boolean {
    return this.slowReads.areCommon(performance.now()) && !this.pages.isCached(prefix);
  }

  private release(prefix: number): void {
    const waiting = this.byPrefix.get(prefix) ?? [];
    this.byPrefix.delete(prefix);
    this.held -= waiting.length;
    this.watchdog.refresh();
    for (const release of waiting) release();
  }
}
