import { assert } from '@circlet/shared/assert.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { EMPTY_SHORT_HASH, shortHash } from '@circlet/shared/merkle/hash.ts';
import { prefixesOf, rangeOf, wholeVnode } from '@circlet/shared/merkle/range.ts';
import type { Filling } from '@circlet/shared/protocol/node-node/change.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { ROWS_LISTED_MAX } from '@circlet/shared/protocol/node-node/anti-entropy.ts';
import { ROWS_COMPARED_MAX } from '@circlet/shared/protocol/node-node/refill.ts';
import { isPage } from '@circlet/shared/protocol/state-part.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import { PageAssembler } from '@circlet/shared/protocol/pages.ts';
import { scanRange } from '../transfer/positions.ts';
import type { Trees } from '../anti-entropy/trees.ts';
import { toPeer, type Cycle } from '../effects.ts';
import type { Replicas } from '../replica/replicas.ts';
import { AdaptiveTimeout } from '../transfer/adaptive-timeout.ts';
import { Inbox } from '../background/inbox.ts';
import type { SliceSize, Work } from '../background/job.ts';
import type { Runner } from '../background/runner.ts';
import { partBytes } from '../transfer/state-parts.ts';
import { type Store, valueBytes } from '../store/store.ts';
import { BYTES_COMPARED_MAX, childHashes } from './refill-server.ts';
import { type RefillCause, sourcesOf } from './sources.ts';

/**
 * Fetches every row that this node must have from the replicas that have it ({@link sourcesOf}), one key
 * range at a time.
 *
 * One pass is enough. A source that responds in this epoch refuses writes of earlier epochs, and writes of
 * this epoch are sent to this node too.
 *
 * Several owners are asked at once, so that they read while this node writes. Each has one request outstanding,
 * and no two work on the same vnode, or both would send its rows. A vnode that already has local rows is first
 * compared by the hashes of its children, because the second source usually has only what the first one sent.
 * Progress is therefore not stored: after a restart, the comparison skips what has arrived.
 *
 * A response waits in memory and is merged in slices of the size that the {@link Runner} allows. The owner is asked
 * for more only after that, so it can never send faster than this node stores.
 */
export class Refill {
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly trees: Trees;
  private readonly runner: Runner;
  private readonly inbox: Inbox;
  /**
   * The sources that still have something to send, in the order in which they get a turn. At most
   * `ACTIVE_SOURCES_MAX` have a `current` range, and no two of those ranges are of one vnode.
   */
  private readonly sources = new Map<string, Source>();
  private readonly vnodes: number;
  private readonly total: number;
  /** The number of `remaining` ranges of all sources. It falls from `total` to 0. */
  private left: number;
  /** The bytes received so far, for status reports. */
  private bytes = 0;
  /** The id of the last request. It only grows, so a late response never matches a newer request. */
  private lastId: number;

  constructor(
    options: {
      readonly name: string;
      readonly store: Store;
      readonly trees: Trees;
      readonly runner: Runner;
      readonly cause: RefillCause;
    },
    replicas: Replicas,
    ring: Ring,
    firstId: number,
  ) {
    this.store = options.store;
    this.trees = options.trees;
    this.runner = options.runner;
    this.inbox = new Inbox(options.runner, 'transfer');
    this.replicas = replicas;
    this.vnodes = ring.vnodes;
    const wanted = sourcesOf(ring, options.name, options.cause);
    for (const { owner, vnode } of wanted) {
      const [first, end] = prefixesOf(wholeVnode(vnode), ring.vnodes);
      const source = this.sources.get(owner) ?? newSource(owner);
      source.remaining.push({ vnode, first, end, isCompared: false, listed: ROWS_COMPARED_MAX });
      this.sources.set(owner, source);
    }
    this.total = this.left = wanted.length;
    this.lastId = firstId;
  }

  get isDone(): boolean {
    return this.left === 0;
  }

  /** Progress for status reports. */
  get progress(): Filling {
    return { left: this.left, total: this.total, bytes: this.bytes };
  }

  /** Runs once a second: sends the first requests, and retries after a timeout. */
  tick(cycle: Cycle, isAlive: (name: string) => boolean): void {
    this.assertInvariants();
    if (!this.store.hasRoomFor('copies')) return;
    for (const source of Array.from(this.sources.values())) {
      const { owner, open, timeout } = source;
      source.isAlive = isAlive(owner);
      if (open === undefined || cycle.now.monoMs - open.lastActiveMs < timeout.ms) continue;
      if (open.waitingPages > 0) continue;
      timeout.onTimeout(open.id);
      source.open = source.current = undefined;
      // Move an unresponsive owner to the back, so that the others can take its turn and its vnode.
      this.sources.delete(owner);
      this.sources.set(owner, source);
    }
    this.assignVnodes(cycle);
  }

  private assertInvariants(): void {
    const active = new Set<number>();
    let left = 0;
    for (const { remaining, current, open } of this.sources.values()) {
      assert(remaining.length > 0, 'a finished source is removed');
      assert(open === undefined || current !== undefined, 'an open request has a range');
      left += remaining.length;
      if (current === undefined) continue;
      assert(!active.has(current.vnode), 'a vnode is fetched from one source at a time');
      active.add(current.vnode);
    }
    assert(active.size <= ACTIVE_SOURCES_MAX, 'the number of active sources is bounded');
    assert(left === this.left, 'a refill counts every remaining range');
  }

  /** Gives a vnode to live owners that have none, up to {@link ACTIVE_SOURCES_MAX}. */
  private assignVnodes(cycle: Cycle): void {
    const sources = [...this.sources.values()];
    const taken = new Set(sources.flatMap(({ current }) => current?.vnode ?? []));
    for (const source of sources) {
      if (taken.size >= ACTIVE_SOURCES_MAX) return;
      if (source.current !== undefined || !source.isAlive) continue;
      const range = source.remaining.find(({ vnode }) => !taken.has(vnode));
      if (range === undefined) continue;
      taken.add(range.vnode);
      source.current = range;
      this.requestNext(cycle, source, range);
    }
  }

  private requestNext(cycle: Cycle, source: Source, range: PendingRange): void {
    this.runner.submit(
      cycle,
      'transfer_request',
      (later, size) => this.request(later, source, range, size),
      source.owner,
    );
  }

  /** Accepts one page of a response. Throws {@link DecodeError} before changing anything. */
  onResponse(cycle: Cycle, from: string, boot: string, message: MessageOf<'refillResponse'>): void {
    const { id, page, pages, reached, entries } = message;
    const source = this.sources.get(from);
    if (source === undefined) return;
    const { open, current: range } = source;
    if (open?.id !== id || range === undefined) {
      source.timeout.onLateResponse(id);
      return;
    }
    if (!this.store.hasRoomFor('copies')) return;
    const hasAdvanced = reached > open.first || open.end === open.first;
    if (!hasAdvanced || reached < open.first || reached > range.end)
      throw new DecodeError('the response is for another key range');
    if (!isPage({ page, pages })) throw new DecodeError('invalid page number');
    const arrived = { source, range, open, boot, message };
    if (entries.length === 0) this.onPageMerged(cycle, arrived);
    else this.mergeInSlices(cycle, arrived);
  }

  private mergeInSlices(cycle: Cycle, page: ArrivedPage): void {
    const { source, open, message } = page;
    let merged = 0;
    open.waitingPages++;
    this.inbox.add(cycle, message.entries, (later, entries, isLast) => {
      for (const entry of entries) this.bytes += partBytes(entry);
      if (source.open === open && this.store.hasRoomFor('copies'))
        merged += this.replicas.mergeFromPeer(later, source.owner, entries)?.length ?? 0;
      if (isLast) open.waitingPages--;
      // If an entry was not merged, `tick` repeats the request after the timeout.
      if (merged === message.entries.length) this.onPageMerged(later, page);
    });
  }

  private onPageMerged(cycle: Cycle, { source, range, open, boot, message }: ArrivedPage): void {
    const { page, pages, reached } = message;
    // Restart the timeout on every page, because a large row can take longer than one timeout.
    open.lastActiveMs = cycle.now.monoMs;
    // Each boot of the source can answer a duplicate of the request, and their pages must not be combined.
    if (!open.pages.add(boot, page, pages)) return;
    source.open = undefined;
    source.timeout.onResponse();
    range.first = reached;
    range.isCompared = true;
    // Where the source skips equal ranges, differences are rare, and a long list would mostly be read in vain.
    range.listed = reached > open.end ? ROWS_LISTED_MAX : Math.min(2 * range.listed, ROWS_COMPARED_MAX);
    if (reached >= range.end) this.finish(cycle, source, range);
    else this.requestNext(cycle, source, range);
  }

  private finish(cycle: Cycle, source: Source, range: PendingRange): void {
    this.left--;
    source.current = undefined;
    source.remaining.splice(source.remaining.indexOf(range), 1);
    if (source.remaining.length === 0) this.sources.delete(source.owner);
    this.assignVnodes(cycle);
  }

  private request(cycle: Cycle, source: Source, range: PendingRange, size: SliceSize): Work {
    const { vnode, first } = range;
    assert(source.current === range && source.open === undefined, 'a source has one request at a time');
    assert(first < range.end, 'a finished range is not requested');
    const parts = childHashes(this.trees, wholeVnode(vnode));
    const isListed = range.isCompared || parts.every((hash) => hash === EMPTY_SHORT_HASH);
    const entries = Math.min(range.listed, size.rows);
    const limits = { entries, bytes: BYTES_COMPARED_MAX };
    const { positions, reached: end } = isListed
      ? scanRange(this.store, first, range.end, limits)
      : { positions: [], reached: first };
    const id = ++this.lastId;
    source.open = {
      id,
      first,
      end,
      lastActiveMs: cycle.now.monoMs,
      pages: new PageAssembler(),
      waitingPages: 0,
    };
    const rows = positions.map(({ prefix, hash }) => ({ offset: prefix - first, hash: shortHash(hash) }));
    const leaves = childHashes(this.trees, rangeOf(first, 1, this.vnodes));
    const refillLeaves = leaves.some((hash) => hash !== EMPTY_SHORT_HASH) ? { id, leaves } : undefined;
    cycle.effects.push(
      toPeer(source.owner, { kind: 'refillRequest', id, vnode, first, end, rows, parts, refillLeaves }),
    );
    return { rows: rows.length, bytes: valueBytes(positions.flatMap((position) => position.entries)) };
  }
}

/** A replica from which this node fetches. */
interface Source {
  readonly owner: string;
  /** It is never empty, because a source is removed with its last range. */
  readonly remaining: PendingRange[];
  readonly timeout: AdaptiveTimeout;
  /** As of the last tick. */
  isAlive: boolean;
  /** The remaining range that is being fetched. Its next request is either open or waiting for its slice. */
  current: PendingRange | undefined;
  /** The one request whose response is not fully merged. It is set only while `current` is. */
  open: OpenRequest | undefined;
}

function newSource(owner: string): Source {
  const timeout = new AdaptiveTimeout(TIMEOUT_MS, TIMEOUT_MS_MAX);
  return { owner, remaining: [], timeout, isAlive: false, current: undefined, open: undefined };
}

/** The part of one vnode that one source has yet to send. */
interface PendingRange {
  readonly vnode: number;
  /** The next ring position to fetch. It only grows, and the source's rows before it have been merged. */
  first: number;
  readonly end: number;
  /** The child hashes have been compared, so the rest is compared row by row. */
  isCompared: boolean;
  /** The most local rows that the next request lists. */
  listed: number;
}

interface ArrivedPage {
  readonly source: Source;
  readonly range: PendingRange;
  readonly open: OpenRequest;
  readonly boot: string;
  readonly message: MessageOf<'refillResponse'>;
}

interface OpenRequest {
  readonly id: number;
  readonly first: number;
  readonly end: number;
  /** When the request was sent, or its last page arrived. */
  lastActiveMs: number;
  readonly pages: PageAssembler;
  /** The pages in the inbox. The request does not time out while it has one there. */
  waitingPages: number;
}

/** Enough to keep the receiver busy. More would only queue responses in its memory. */
const ACTIVE_SOURCES_MAX = 3;
const TIMEOUT_MS = 3_000;
const TIMEOUT_MS_MAX = 48_000;
