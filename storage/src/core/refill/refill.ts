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
import { BYTES_COMPARED_MAX, partHashes } from './refill-server.ts';
import { sourcesOf } from './sources.ts';
import type { RefillScheduler } from './refill-scheduler.ts';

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
 */
export class Refill {
  private readonly store: Store;
  private readonly replicas: Replicas;
  private readonly trees: Trees;
  private readonly scheduler: RefillScheduler;
  /** The owners that still have something to send, in the order in which they get a turn. */
  private readonly streams = new Map<string, Stream>();
  private readonly total: number;
  private left: number;
  private bytes = 0;
  private lastId: number;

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
    this.trees = options.trees;
    this.scheduler = options.scheduler;
    this.replicas = replicas;
    const sources = sourcesOf(ring, options.name, options.fromAll);
    for (const { owner, vnode } of sources) {
      const [first, end] = prefixesOf(wholeVnode(vnode), ring.vnodes);
      const stream = this.streams.get(owner) ?? newStream(owner);
      stream.remaining.push({ vnode, first, end, isCompared: false });
      this.streams.set(owner, stream);
    }
    this.total = this.left = sources.length;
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
  tick(step: Step, isAlive: (name: string) => boolean): void {
    if (this.store.readOnly) return;
    for (const stream of Array.from(this.streams.values())) {
      const { owner, open, timeout } = stream;
      stream.isAlive = isAlive(owner);
      if (open === undefined || step.now.monoMs - open.lastActiveMs < timeout.ms) continue;
      timeout.onTimeout(open.id);
      stream.open = stream.current = undefined;
      // Move an unresponsive owner to the back, so that the others can take its turn and its vnode.
      this.streams.delete(owner);
      this.streams.set(owner, stream);
    }
    this.startStreams(step);
  }

  /** Gives a vnode to live owners that have none, up to {@link STREAMS_MAX}. */
  private startStreams(step: Step): void {
    const streams = [...this.streams.values()];
    const taken = new Set(streams.flatMap(({ current }) => current?.vnode ?? []));
    for (const stream of streams) {
      if (taken.size >= STREAMS_MAX) return;
      if (stream.current !== undefined || !stream.isAlive) continue;
      const source = stream.remaining.find(({ vnode }) => !taken.has(vnode));
      if (source === undefined) continue;
      taken.add(source.vnode);
      stream.current = source;
      this.requestNext(step, stream, source);
    }
  }

  private requestNext(step: Step, stream: Stream, source: PendingSource): void {
    this.scheduler.submit(step, `from ${stream.owner}`, (later) => this.request(later, stream, source));
  }

  /** Merges one page of a response. Throws {@link DecodeError} before changing anything. */
  onResponse(step: Step, from: string, boot: string, message: MessageOf<'refillResponse'>): void {
    const { id, page, pages, reached, entries } = message;
    const stream = this.streams.get(from);
    if (stream === undefined) return;
    const { open, current: source } = stream;
    if (open?.id !== id || source === undefined) {
      stream.timeout.onLateResponse(id);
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
    this.scheduler.budget.transferred(entries.length, bytes);
    this.bytes += bytes;
    if (!isComplete) return;
    stream.open = undefined;
    stream.timeout.onResponse();
    source.first = reached;
    source.isCompared = true;
    if (reached >= source.end) this.finish(step, stream, source);
    else this.requestNext(step, stream, source);
  }

  private finish(step: Step, stream: Stream, source: PendingSource): void {
    this.left--;
    stream.current = undefined;
    stream.remaining.splice(stream.remaining.indexOf(source), 1);
    if (stream.remaining.length === 0) this.streams.delete(stream.owner);
    this.startStreams(step);
  }

  private request(step: Step, stream: Stream, source: PendingSource): void {
    const { vnode, first } = source;
    const parts = partHashes(this.trees, vnode);
    const isListed = source.isCompared || parts.every((hash) => hash === EMPTY_SHORT_HASH);
    const entries = Math.min(ROWS_COMPARED_MAX, this.scheduler.jobSize(step.now.monoMs).rows);
    const limits = { entries, bytes: BYTES_COMPARED_MAX };
    const { positions, reached: end } = isListed
      ? scanRange(this.store, first, source.end, limits)
      : { positions: [], reached: first };
    for (const position of positions) this.scheduler.budget.read(position.entries);
    const id = ++this.lastId;
    stream.open = { id, first, end, lastActiveMs: step.now.monoMs, pages: new PageAssembler() };
    const rows = positions.map(({ prefix, hash }) => ({ offset: prefix - first, hash: shortHash(hash) }));
    step.effects.push(toPeer(stream.owner, { kind: 'refillRequest', id, vnode, first, end, rows, parts }));
  }
}

/** What is fetched from one owner. */
interface Stream {
  readonly owner: string;
  readonly remaining: PendingSource[];
  readonly timeout: AdaptiveTimeout;
  /** As of the last tick. */
  isAlive: boolean;
  /** The remaining source that is being fetched. Its next request is either open or waiting for budget. */
  current: PendingSource | undefined;
  open: OpenRequest | undefined;
}

function newStream(owner: string): Stream {
  const timeout = new AdaptiveTimeout(TIMEOUT_MS, TIMEOUT_MS_MAX);
  return { owner, remaining: [], timeout, isAlive: false, current: undefined, open: undefined };
}

interface PendingSource {
  readonly vnode: number;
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

/** Enough to keep the receiver busy. More would only queue responses in its memory. */
const STREAMS_MAX = 3;
const TIMEOUT_MS = 3_000;
const TIMEOUT_MS_MAX = 48_000;
