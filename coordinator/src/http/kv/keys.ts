import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import { ATOMIC_PREFIX } from '@circlet/shared/api/codes.ts';
import { must } from '@circlet/shared/assert.ts';
import type { BatchResult, Sibling } from '@circlet/shared/api/objects.ts';
import { isQueueKey, LOCK_QUEUE_PREFIX } from '@circlet/shared/atomic/lock-format.ts';
import { ListOrder, type ListRange } from '@circlet/shared/protocol/coordinator-node/list-order.ts';
import { SMALL_BYTES_MAX, TIMEOUT_MS_MIN, VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { type FullKey, splitKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Quorum } from '../../core/client.ts';
import { downAfterOf, withTimeout } from '../../core/request/quorum.ts';
import type { ListedKey } from '../../core/list/page.ts';
import type { Admission } from '../../core/admission/admission.ts';
import { CapacityShare } from '../../core/admission/capacity.ts';
import { CLOCK_UNKNOWN } from '../../service/clock-unknown.ts';
import { weightOfBytes, weightOfListing } from '../../core/admission/costs.ts';
import type { HttpRequest } from '../request.ts';
import { EncodedItem, listReply } from './json-list.ts';
import type { KeySpace, ListedValue } from './key-space.ts';
import { asDegraded } from './degraded.ts';
import { bucketInPath } from '../parse/key-path.ts';
import { BATCH_CONCURRENCY, SIBLINGS_RESPONSE_BYTES_MAX } from '../../service/limits.ts';
import type { Client, CoordinatorPort } from '../../service/port.ts';
import { NOT_READY, type Problem, Refused } from '../../service/problems.ts';
import { cursorOf, listRange } from '../parse/list-range.ts';
import type { ListParams } from '../parse/quorum-params.ts';
import { uncachedReply, type Reply } from '../reply.ts';
import { EMPTY_END_WARNING } from './warnings.ts';

export interface KeyListOptions {
  readonly port: CoordinatorPort;
  readonly admission: Admission;
  readonly replicas: () => number;
  readonly monotonicMs: () => number;
  /** Milliseconds since the Unix epoch. Undefined while the time is not known. */
  readonly nowMs: () => number | undefined;
}

/** One key or folder of a page. */
interface PageItem {
  readonly key: string;
  readonly isFolder?: true;
  /** Set when the page includes values. */
  readonly object?: object;
  /** The size of the key's values as they are sent. */
  readonly bytes: number;
}

/** Undefined if the key has no live value, or if its value is wanted and cannot be read. */
type KeyReadResult = PageItem | undefined | 'overloaded';

/**
 * Handles `GET /v1/kv/{bucket}` and `GET /v1/atomic/{bucket}`: lists the live keys of a range in order, a page at
 * a time. A cursor is only a position among the keys, so it works on any coordinator, under any topology, and
 * never expires.
 */
export class KeyListHandler {
  private readonly options: KeyListOptions;

  constructor(options: KeyListOptions) {
    this.options = options;
  }

  async get(request: HttpRequest, space: KeySpace): Promise<Reply> {
    const name = bucketInPath(request.path, space.prefix);
    request.principal.authorize('list', name);
    const bucket = space.storedBucket(Buffer.from(name));
    const params = space.params(request.query, this.options.replicas());
    // A listing that fails or is refused counts by what it asked for.
    request.demands = [{ bucket: name, weight: weightOfListing(params.limit) }];
    if (params.values) request.principal.authorize('read', name);
    const share = new CapacityShare(this.options.admission.responses, request.tenant);
    const page = new Page(this.options, request, space, share, bucket, params);
    // Nodes load rows to list them, so a page that is refused later has cost megabytes.
    if (params.values && !share.hasRoom(0)) throw new Refused(NO_ROOM_FOR_VALUES);
    await page.fill().finally(() => share.release());
    request.isIncomplete = page.missing.size > 0;
    request.demands = [{ bucket: name, weight: page.weight }];
    const reply = page.reply(name, params.end === '' ? EMPTY_END_WARNING : undefined);
    return page.isDegraded ? asDegraded(request, reply) : reply;
  }
}

/** Builds one page of a listing. */
class Page {
  private readonly options: KeyListOptions;
  private readonly client: Client;
  private readonly space: KeySpace;
  private readonly share: CapacityShare;
  private readonly params: ListParams;
  private readonly range: ListRange;
  private readonly order: ListOrder;
  private readonly deadlineMs: number;
  private readonly items: PageItem[] = [];
  /** The vnodes whose keys may be absent or outdated. Only a client that accepts gaps gets such a page. */
  readonly missing = new Set<number>();
  /** Fewer than R owners have answered for some keys, and fallbacks have made up the number. */
  isDegraded = false;
  private bytes = 0;
  /** Set when overload ends the page early. */
  private isCutShort = false;
  /** Where the next page starts. Undefined after the last page. */
  private next: Uint8Array | undefined;

  constructor(
    options: KeyListOptions,
    client: Client,
    space: KeySpace,
    share: CapacityShare,
    bucket: Uint8Array,
    params: ListParams,
  ) {
    this.options = options;
    this.client = client;
    this.space = space;
    this.share = share;
    this.params = params;
    this.range = listRange(bucket, params);
    this.order = new ListOrder(this.range);
    this.next = this.order.isOver(this.order.first) ? undefined : this.order.first;
    this.deadlineMs = options.monotonicMs() + params.quorum.timeoutMs;
  }

  reply(bucket: string, warning: string | undefined): Reply {
    const { missing, next, params } = this;
    const items = this.items.filter(({ isFolder }) => !isFolder);
    const folders = this.items.filter(({ isFolder }) => isFolder);
    const rest = {
      prefixes: this.order.hasFolders ? folders.map(({ key }) => key) : undefined,
      cursor: next === undefined ? null : cursorOf(next, params.reverse),
      complete: missing.size === 0,
      missing: [...missing].toSorted((a, b) => a - b),
      degraded: this.isDegraded || undefined,
      warning,
    };
    if (!params.values) return uncachedReply(200, { bucket, keys: items.map(({ key }) => key), ...rest });
    return listReply(
      'objects',
      items.flatMap(({ object }) => object ?? []),
      { bucket },
      rest,
    );
  }

  /**
   * Fills the page. Where listed keys turn out to be deleted, it fetches more until half of the timeout has
   * passed.
   */
  async fill(): Promise<void> {
    const { limit } = this.params;
    const halfMs = this.deadlineMs - this.params.quorum.timeoutMs / 2;
    const { monotonicMs } = this.options;
    let isFirst = true;
    while (this.next !== undefined && this.items.length < limit && !this.isFull) {
      if (!isFirst && monotonicMs() >= halfMs) return;
      const from = this.next;
      await this.fetchKeys(from, limit - this.items.length);
      if (this.isCutShort && this.items.length === 0) throw new Refused(NO_ROOM_FOR_VALUES);
      if (this.next !== undefined && equalBytes(this.next, from)) {
        if (isFirst) throw new Refused(TOO_SLOW);
        return;
      }
      isFirst = false;
    }
  }

  /** What the page has cost. Each value took a read. */
  get weight(): number {
    const values = this.items.filter(({ object }) => object !== undefined).length;
    return weightOfListing(this.items.length) + values + weightOfBytes(0.75 * this.bytes);
  }

  private get isFull(): boolean {
    return this.isCutShort || this.bytes >= SIBLINGS_RESPONSE_BYTES_MAX;
  }

  /** The number of further keys that would fill the page, at the average size so far. */
  private get room(): number {
    if (!this.params.values) return Number.POSITIVE_INFINITY;
    const each = this.items.length === 0 ? VALUE_BYTES_MAX : this.bytes / this.items.length;
    return Math.ceil((SIBLINGS_RESPONSE_BYTES_MAX - this.bytes) / each);
  }

  private get leftMs(): number {
    return Math.max(TIMEOUT_MS_MIN, Math.floor(this.deadlineMs - this.options.monotonicMs()));
  }

  private async fetchKeys(from: Uint8Array, limit: number): Promise<void> {
    const { order } = this;
    const { port, nowMs } = this.options;
    const { quorum } = this.params;
    const range = { ...this.range, ...order.rest(from), limit, enough: Math.min(limit, this.room) };
    const times = { timeoutMs: this.leftMs, downAfterMs: downAfterOf(quorum) };
    const atMs = nowMs();
    if (atMs === undefined) throw new Refused(port.cluster.ring === undefined ? NOT_READY : CLOCK_UNKNOWN);
    const listing = await port.list(
      { ...range, r: quorum.r, rLevel: quorum.levels?.r, atMs, ...times },
      this.client,
    );
    if (listing.kind === 'noResponse') throw new Refused(LISTING_PROBLEMS[listing.why]);
    const gaps = quorum.withoutOwners === 'fail' ? listing.missing : listing.unreadable;
    for (const vnode of gaps) this.addGap(vnode);
    this.isDegraded ||= listing.missing.length > gaps.length;
    this.next = listing.next;
    const names = listing.names.filter(({ key }) => this.isShown(key));
    const toRead = names.filter(({ key, isUnsure }) => isUnsure || this.needsValue(key));
    const read = new Map<ListedKey, KeyReadResult>();
    for (const name of names) {
      const isToRead = name === toRead[read.size];
      // Leave the rest for the next page, because a key whose read timed out would be missing from this one.
      const isLate = isToRead && read.size > 0 && this.leftMs < quorum.timeoutMs / 4;
      if (this.isFull || isLate) {
        this.next = order.before(name.key);
        return;
      }
      if (isToRead) {
        const group = toRead.slice(read.size, read.size + Math.min(BATCH_CONCURRENCY, this.room));
        const found = await Promise.all(group.map((each) => this.read(each)));
        group.forEach((each, at) => read.set(each, found[at]));
      }
      let item = read.has(name) ? read.get(name) : this.bareItem(name.key);
      // Retry the page's first key alone, because the page's other reads may have held the budget.
      if (item === 'overloaded' && this.items.length === 0) item = await this.read(name);
      if (item === 'overloaded') {
        this.isCutShort = true;
        this.next = order.before(name.key);
        return;
      }
      if (item === undefined && order.folderOf(name.key) !== undefined) {
        // The listing skipped the rest of the folder, where another key may be live.
        this.next = order.after(name.key);
        return;
      }
      if (item === undefined) continue;
      this.items.push(item);
      this.bytes += name.key.length + item.bytes;
      this.share.add(name.key.length);
    }
  }

  private addGap(vnode: number): void {
    if (!this.params.acceptsGaps) throw new Refused(incompleteListing(this.space));
    this.missing.add(vnode);
  }

  /** The queues of locks are listed only under their own prefix. */
  private isShown(key: FullKey): boolean {
    return !isQueueKey(this.order.folderOf(key) ?? key) || this.params.prefix.startsWith(LOCK_QUEUE_PREFIX);
  }

  private needsValue(key: FullKey): boolean {
    return this.params.values !== false && this.order.folderOf(key) === undefined;
  }

  /** Returns the item without a value that stands for a live key: the key itself, or its folder. */
  private bareItem(key: FullKey): PageItem {
    const folder = this.order.folderOf(key);
    return folder === undefined
      ? { key: keyText(key), bytes: 0 }
      : { key: keyText(folder), isFolder: true, bytes: 0 };
  }

  private async read({ key }: ListedKey): Promise<KeyReadResult> {
    const { values, quorum, readQuorum, acceptsGaps } = this.params;
    const { admission, port } = this.options;
    if (values && !admission.hasRoomForValues(this.share, this.share.bytes)) return 'overloaded';
    const readWith = (each: Quorum): Promise<ListedValue> =>
      this.space.read(key, withTimeout(each, this.leftMs), this.client);
    let result = await readWith(readQuorum);
    if (acceptsGaps && result.kind === 'failed' && result.problem.code !== 'overloaded')
      result = await readWith(quorum);
    if (result.kind === 'absent') return undefined;
    if (result.kind === 'failed') {
      if (result.problem.code === 'overloaded') return 'overloaded';
      this.addGap(vnodeOf(positionOf(key), must(port.cluster.ring, 'a listing has a topology').vnodes));
    } else if (result.isPartial === true) {
      this.isDegraded = true;
    }
    // Drop the value: a page without values can have ten thousand keys. After a failed read, an owner's word counts.
    if (!this.needsValue(key)) return this.bareItem(key);
    if (result.kind === 'failed' && values !== 'meta') return undefined;
    const json = result.kind === 'found' ? result.json() : UNREAD;
    const object = { key: keyText(key), ...(values === 'meta' ? summaryOf(json) : json) };
    const bytes = values === 'meta' ? JSON.stringify(object).length : bytesOf(json);
    this.share.add(bytes);
    return { key: object.key, bytes, object: bytes > SMALL_BYTES_MAX ? new EncodedItem(object) : object };
  }
}

const UNREAD: BatchResult = { status: 503 };

function incompleteListing({ prefix }: KeySpace): Problem {
  const advice =
    prefix === ATOMIC_PREFIX ? '' : ', or give the listing itself r=1 for what the reachable replicas have';
  return {
    code: 'incomplete_listing',
    detail: `Too few replicas of some keys answered, so the listing could lack keys or show deleted ones. Retry later${advice}.`,
  };
}

const TOO_SLOW: Problem = {
  code: 'timeout',
  detail: 'No storage node listed its keys in time. Retry the request.',
};
const BUSY: Problem = {
  code: 'overloaded',
  detail:
    'This coordinator is overloaded, and the listing did not get its turn. Retry after the time in Retry-After.',
  retryAfterMs: 1_000,
};
const NO_ROOM_FOR_VALUES: Problem = {
  code: 'overloaded',
  detail:
    "This coordinator has no memory to spare for reading the page's keys. Retry after the time in Retry-After.",
  retryAfterMs: 1_000,
};
const LISTING_PROBLEMS = {
  not_ready: NOT_READY,
  overloaded: BUSY,
  unreachable: TOO_SLOW,
  silent: TOO_SLOW,
  internal: TOO_SLOW,
};

function bytesOf({ valueBase64 = '', siblings = [] }: BatchResult): number {
  return siblings.reduce((sum, sibling) => sum + sibling.valueBase64.length, valueBase64.length);
}

/** Replaces the values of a result with their size and number. */
function summaryOf({ valueBase64, siblings, ...rest }: BatchResult): object {
  if (siblings === undefined)
    return {
      ...rest,
      bytes: valueBase64 === undefined ? undefined : Buffer.byteLength(valueBase64, 'base64'),
    };
  return {
    ...rest,
    bytes: siblings.reduce((sum, sibling) => sum + Buffer.byteLength(sibling.valueBase64, 'base64'), 0),
    siblingCount: siblings.length + (rest.siblingsOmitted ?? 0),
    // An omitted sibling may outlive the others.
    ...(rest.siblingsOmitted ? {} : lastExpiryOf(siblings)),
  };
}

/** A key lasts as long as any of its values. */
function lastExpiryOf(siblings: readonly Sibling[]): object {
  const values = siblings.filter(({ deleted }) => !deleted);
  if (values.some(({ expiresAt }) => expiresAt === undefined)) return {};
  const last = values
    .toSorted((a, b) => Date.parse(a.expiresAt ?? '') - Date.parse(b.expiresAt ?? ''))
    .at(-1);
  return { ttlSeconds: last?.ttlSeconds, expiresAt: last?.expiresAt };
}

const keyText = (key: FullKey) => Buffer.from(splitKey(key).key).toString();
