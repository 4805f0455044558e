import { must } from '@circlet/shared/assert.ts';
import { toHex } from '@circlet/shared/codec/bytes.ts';
import type { HintAck, HintPage, HintPull } from '@circlet/shared/protocol/node-node/hint.ts';
import { PageAssembler } from '@circlet/shared/protocol/pages.ts';
import { NO_KEY } from './hint-ledger.ts';
import { AdaptiveTimeout } from '../transfer/adaptive-timeout.ts';

/**
 * The owner's side of hinted handoff: pulls hints from each holder, one page at a time and at its own pace. A
 * pull that times out is abandoned, and the holder's next offer starts a new one. That is safe because
 * merging is idempotent.
 */
export class HintPulls {
  private readonly pulls = new Map<string, Pull>();
  /** When each holder last reported that it has hints for this node. */
  private readonly offers = new Map<string, number>();
  private lastId: number;

  constructor(firstId: number) {
    this.lastId = firstId;
  }

  /** Returns the nodes that hold writes which this owner may lack (rule 7). */
  holders(nowMs: number): readonly string[] {
    if (this.offers.size === 0) return NO_HOLDERS;
    for (const [holder, atMs] of this.offers) if (nowMs - atMs > OFFER_TTL_MS) this.offers.delete(holder);
    return [...this.offers.keys()].toSorted();
  }

  /** Records an offer that this node cannot accept. The next pull starts afresh. */
  decline(holder: string, keys: number, nowMs: number): void {
    this.recordOffer(holder, keys, nowMs);
    this.pulls.delete(holder);
  }

  /** Records an offer. Returns the request that starts a pull, unless one is running. */
  onOffer(holder: string, keys: number, nowMs: number): HintPull | undefined {
    this.recordOffer(holder, keys, nowMs);
    if (keys === 0) return undefined;
    const running = this.pulls.get(holder);
    const timeout = running?.timeout ?? new AdaptiveTimeout(TIMEOUT_MS, TIMEOUT_MS_MAX);
    if (running !== undefined) {
      if (nowMs - running.lastActiveMs < timeout.ms) return undefined;
      timeout.onTimeout(running.id);
    }
    return this.request(holder, NO_KEY, { parts: new Map(), timeout }, nowMs);
  }

  /** Restarts the timeout of a pull whose page waits here. A new pull would discard that page, and queue behind the same others. */
  extend(holder: string, nowMs: number): void {
    const running = this.pulls.get(holder);
    if (running !== undefined) this.pulls.set(holder, { ...running, lastActiveMs: nowMs });
  }

  /** Returns whether a page belongs to the running pull. */
  expects(holder: string, page: HintPage): boolean {
    const running = this.pulls.get(holder);
    if (running?.id === page.id) return true;
    running?.timeout.onLateResponse(page.id);
    return false;
  }

  /**
   * Records which entries of a page were merged. Returns the acknowledgement and the next request, if any.
   */
  onPageMerged(
    holder: string,
    page: HintPage,
    taken: HintPage['entries'],
    nowMs: number,
  ): { ack: HintAck; pull: HintPull | undefined } {
    const running = must(this.pulls.get(holder), 'only expected pages are merged');
    const { parts, timeout } = running;
    timeout.onResponse();
    const complete = taken.filter((entry) => {
      if (entry.parts === 1) return true;
      const key = toHex(entry.key);
      const assembler = parts.get(key) ?? new PageAssembler();
      parts.set(key, assembler);
      return assembler.add(entry.digest, entry.part, entry.parts);
    });
    const ack = { entries: complete.map(({ key, digest }) => ({ key, digest })) };
    if (page.more) this.pulls.set(holder, { ...running, lastActiveMs: nowMs });
    else if (page.next.length > 0) return { ack, pull: this.request(holder, page.next, running, nowMs) };
    else this.pulls.delete(holder);
    return { ack, pull: undefined };
  }

  private recordOffer(holder: string, keys: number, nowMs: number): void {
    if (keys === 0) this.offers.delete(holder);
    else this.offers.set(holder, nowMs);
  }

  private request(
    holder: string,
    after: Uint8Array,
    { parts, timeout }: Pick<Pull, 'parts' | 'timeout'>,
    nowMs: number,
  ): HintPull {
    const id = ++this.lastId;
    // Copy the cursor, which is a view into the frame.
    const pull = { id, after: after.slice() };
    this.pulls.set(holder, { id, lastActiveMs: nowMs, parts, timeout });
    return pull;
  }
}

interface Pull {
  readonly id: number;
  readonly lastActiveMs: number;
  readonly timeout: AdaptiveTimeout;
  /** For each state that arrives in several parts, the parts merged so far. */
  readonly parts: Map<string, PageAssembler>;
}

const NO_HOLDERS: readonly string[] = [];
const TIMEOUT_MS = 2_000;
const TIMEOUT_MS_MAX = 32_000;
/** Holders repeat their offers every second. */
const OFFER_TTL_MS = 5_000;
