import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { EMPTY_SHORT_HASH, shortHash } from '@circlet/shared/merkle/hash.ts';
import { prefixesOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import type { Filling } from '@circlet/shared/protocol/change.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { ROWS_COMPARED_MAX } from '@circlet/shared/protocol/refill.ts';
import { isPage } from '@circlet/shared/protocol/state-part.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { PageAssembler } from '@circlet/shared/protocol/pages.ts';
import { scanRange } from '../transfer/positions.ts';
import type { Trees } from '../anti-entropy/trees.ts';
import { toPeer, type Step } from '../effects.ts';
import type { Replicas } from '../replica/replicas.ts';
import { AdaptiveTimeout } from '../transfer/adaptive-timeout.ts';
import { partBytes } from '../transfer/state-parts.ts';
import type { Store } from '../store/store.ts';
import { BYTES_READ_MAX, partHashes } from './refill-server.ts';
import { type Source, sourcesOf } from './sources.ts';
import type { RefillScheduler } from './refill-scheduler.ts';

/**
 * Fetches every row that this node must have from the replicas that have it ({@link sourcesOf}), one key
 * range at a time.
 *
 * One pass is enough. A source that responds in this epoch refuses writes of earlier epochs, and writes of
 * this epoch are sent to this node too.
 *
 * One request is outstanding at a time, and a response has 100 to 200 kB. A vnode that already has local rows
 * is first compared by the hashes of its children, because the second source usually has only what the first
 * one sent. Progress is therefore not stored: after a restart, the comparison skips what has arrived.
 */
export class Refill {
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly name: string;
  private readonly trees: Trees;
  private readonly scheduler: RefillScheduler;
  private readonly remaining: PendingSource[];
  private readonly total: number;
  private bytes = 0;
  private open: OpenRequest | undefined;
  /** The next request is waiting for budget. */
  private isWaiting = false;
  private lastId: number;
  /** The response timeout of each source. */
  private readonly timeouts = new Map<string, AdaptiveTimeout>();

  constructor(
    options: {
      readonly name: string;
      readonly store: Store;
      readonly trees: Trees;
      readonly scheduler: RefillScheduler;
      /** Fetch from every other replica, whatever the topology says. */
      readonly fromAll: boolean;
    },
    replicas: Replicas,
    ring: Ring,
    firstId: number,
  ) {
    this.store = options.store;
    this.name = options.name;
    this.trees = options.trees;
    this.scheduler = options.scheduler;
    this.replicas = replicas;
    this.remaining = sourcesOf(ring, options.name, options.fromAll).map((source) => {
      const [first, end] = prefixesOf(wholeVnode(source.vnode), ring.vnodes);
      return { ...source, first, end, isCompared: false };
    });
    this.total = this.remaining.length;
    this.lastId = firstId;
  }

  get isDone(): boolean {
    return this.remaining.length === 0;
  }

  /** Progress for status reports. */
  get progress(): Filling {
    return { left: this.remaining.length, total: this.total, bytes: this.bytes };
  }

  /** Runs once a second: sends the first request, and retries after a timeout. */
  tick(step: Step, isAlive: (name: string) => boolean): void {
    if (this.isWaiting || this.store.readOnly) return;
    const silent = this.open === undefined ? undefined : this.remaining[0]?.owner;
    if (this.open !== undefined && silent !== undefined) {
      const timeouts = this.timeoutOf(silent);
      if (step.now.monoMs - this.open.lastActiveMs < timeouts.ms) return;
      timeouts.onTimeout(this.open.id);
    }
    // Move an unresponsive source to the back, so that it does not delay the others.
    if (silent !== undefined)
      this.remaining.sort((a, b) => Number(a.owner === silent) - Number(b.owner === silent));
    this.open = undefined;
    // Skip sources that are down.
    const next = this.remaining.findIndex(({ owner }) => isAlive(owner));
    if (next < 0) return;
    this.remaining.unshift(...this.remaining.splice(next, 1));
    this.requestNext(step);
  }

  private requestNext(step: Step): void {
    this.isWaiting = true;
    this.scheduler.submit(step, this.name, (later) => {
      this.isWaiting = false;
      const [source] = this.remaining;
      if (source !== undefined) this.request(later, source);
    });
  }

  /** Merges one page of a response. Throws {@link DecodeError} before changing anything. */
  onResponse(step: Step, from: string, boot: string, message: MessageOf<'refillResponse'>): void {
    const { id, page, pages, reached, entries } = message;
    const { open } = this;
    const [source] = this.remaining;
    if (open?.id !== id || source?.owner !== from) {
      this.timeouts.get(from)?.onLateResponse(id);
      return;
    }
    if (this.store.readOnly) return;
    const hasAdvanced = reached > open.first || open.end === open.first;
    if (!hasAdvanced || reached < open.first || reached > source.end)
      throw new DecodeError('the response is for another key range');
    if (!isPage({ page, pages })) throw new DecodeError('invalid page number');
    const merged = this.replicas.mergeFromPeer(step, from, entries);
    // A state could not be merged. `tick` requests the range again after the timeout.
    if (merged === undefined || merged.length !== entries.length) return;
    // Each boot of the source can answer a duplicate of the request, and their pages must not be combined.
    const isComplete = open.pages.add(boot, page, pages);
    // Restart the timeout on every page, because a large row can take longer than one timeout.
    open.lastActiveMs = step.now.monoMs;
    const bytes = entries.reduce((sum, entry) => sum + partBytes(entry), 0);
    this.scheduler.budget.bytes -= bytes;
    this.bytes += bytes;
    if (!isComplete) return;
    this.open = undefined;
    this.timeouts.get(from)?.onResponse();
    source.first = reached;
    source.isCompared = true;
    if (reached >= source.end) this.remaining.shift();
    if (!this.isDone) this.requestNext(step);
  }

  private timeoutOf(owner: string): AdaptiveTimeout {
    const timeouts = this.timeouts.get(owner) ?? new AdaptiveTimeout(TIMEOUT_MS, TIMEOUT_MS_MAX);
    this.timeouts.set(owner, timeouts);
    return timeouts;
  }

  private request(step: Step, source: PendingSource): void {
    const { vnode, first } = source;
    const parts = partHashes(this.trees, vnode);
    const isListed = source.isCompared || parts.every((hash) => hash === EMPTY_SHORT_HASH);
    const limits = { entries: ROWS_COMPARED_MAX, bytes: BYTES_READ_MAX };
    const { positions, reached: end } = isListed
      ? scanRange(this.store, first, source.end, limits)
      : { positions: [], reached: first };
    for (const position of positions) this.scheduler.budget.read(position.entries);
    const id = ++this.lastId;
    this.open = { id, first, end, lastActiveMs: step.now.monoMs, pages: new PageAssembler() };
    const rows = positions.map(({ prefix, hash }) => ({ offset: prefix - first, hash: shortHash(hash) }));
    step.effects.push(toPeer(source.owner, { kind: 'refillRequest', id, vnode, first, end, rows, parts }));
  }
}

interface PendingSource extends Source {
  /** The next position to fetch. */
  first: number;
  readonly end: number;
  /** The child hashes have been compared, so the rest is compared row by row. */
  isCompared: boolean;
}

interface OpenRequest {
  readonly id: number;
  readonly first: number;
  readonly end: number;
  /** When the request was sent, or its last page arrived. */
  lastActiveMs: number;
  readonly pages: PageAssembler;
}

const TIMEOUT_MS = 3_000;
const TIMEOUT_MS_MAX = 48_000;
