import type { BatchResult } from '@circlet/api/objects.ts';
import { behindAll } from '@circlet/shared/protocol/listing.ts';
import {
  KEY_BYTES_MAX,
  SMALL_BYTES_MAX,
  TIMEOUT_MS_MIN,
  VALUE_BYTES_MAX,
} from '@circlet/shared/protocol/limits.ts';
import { type FullKey, fullKey, splitKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Buckets } from '../../service/buckets/buckets.ts';
import type { Quorum } from '../../core/client.ts';
import type { ListedKey } from '../../core/list/listing.ts';
import { isUtf8 } from '../../node/builtins.ts';
import { valueJson } from './batch.ts';
import { type ByteBudget, BudgetShare } from '../../service/byte-budget.ts';
import type { Call } from '../request.ts';
import { Encoded, listReply } from './json-list.ts';
import { bucketInPath } from '../parse/key-path.ts';
import { BATCH_LANES, BATCH_SIBLINGS_BYTES_MAX, SIBLINGS_RESPONSE_BYTES_MAX } from '../../service/limits.ts';
import type { ObjectRequests } from '../../service/object-requests.ts';
import type { CoordinatorPort } from '../../service/port.ts';
import { NOT_READY, type Problem, Refused, invalidParameter } from '../../service/problems.ts';
import { type ListParams, listParams } from '../parse/quorum-params.ts';
import { freshReply, type Reply } from '../reply.ts';
import { prefixWarning } from './warnings.ts';

const PREFIX = '/v1/kv/';

/** Whether a path names a bucket and no key. */
export function isOfBucket(path: string): boolean {
  return !path.includes('/', PREFIX.length);
}

export interface KeysOptions {
  readonly port: CoordinatorPort;
  readonly requests: ObjectRequests;
  readonly buckets: Buckets;
  readonly responses: ByteBudget;
  readonly replicas: () => number;
  readonly monotonicMs: () => number;
  /** Milliseconds since 1970. */
  readonly nowMs: () => number;
}

/** What stands in a page for each key. */
interface Item {
  readonly key: string;
  /** In a page with values. */
  readonly object?: object;
  /** Of its values, as they are sent. */
  readonly bytes: number;
}

/** Undefined when nothing is there, or when it cannot be read now and is missing. */
type Found = Item | undefined | 'overloaded';

/**
 * `GET /v1/kv/{bucket}`: its live keys, a page at a time, in the order of their bytes. A cursor is where a page ended and nothing
 * else, so it is good for any coordinator, under any topology, for as long as there are keys.
 */
export class Keys {
  private readonly options: KeysOptions;
  private pagesOfValues = 0;
  /** When a page was last cut short by overload. */
  private cutShortMs = Number.NEGATIVE_INFINITY;

  constructor(options: KeysOptions) {
    this.options = options;
  }

  async get(call: Call): Promise<Reply> {
    const name = bucketInPath(call.path, PREFIX);
    call.principal.demand('list', name);
    const bucket = Buffer.from(name);
    const params = listParams(call.query, this.options.replicas());
    if (params.values) call.principal.demand('read', name);
    const share = new BudgetShare(this.options.responses);
    const page = new Page(this.options, share, bucket, params);
    const count = params.values ? 1 : 0;
    // Storage pods load rows to name them: a page that is refused only when it reads its values has cost them megabytes.
    const isOverloaded = this.options.monotonicMs() - this.cutShortMs < OVERLOADED_MS;
    if (params.values && isOverloaded && this.pagesOfValues >= PAGES_UNDER_OVERLOAD)
      throw new Refused(NO_ROOM_FOR_VALUES);
    this.pagesOfValues += count;
    try {
      await page.fill();
    } finally {
      this.pagesOfValues -= count;
      share.release();
      if (page.isCutShort) this.cutShortMs = this.options.monotonicMs();
    }
    return page.reply(prefixWarning(call.query));
  }
}

class Page {
  private readonly options: KeysOptions;
  private readonly share: BudgetShare;
  private readonly bucket: Uint8Array;
  private readonly params: ListParams;
  private readonly end: Uint8Array;
  private readonly deadlineMs: number;
  private readonly items: Item[] = [];
  private readonly missing = new Set<number>();
  private bytes = 0;
  /** The coordinator is overloaded: the page ends with what it has. */
  isCutShort = false;
  /** Where the next page begins; undefined behind the last one. */
  private next: Uint8Array | undefined;

  constructor(options: KeysOptions, share: BudgetShare, bucket: Uint8Array, params: ListParams) {
    this.options = options;
    this.share = share;
    this.bucket = bucket;
    this.params = params;
    const first = fullKey(bucket, keyBytes('prefix', Buffer.from(params.prefix, 'latin1')));
    this.end = behindAll(first);
    this.next = first;
    if (params.cursor !== undefined) {
      const cursor = fullKey(bucket, cursorBytes(params.cursor));
      if (Buffer.compare(cursor, first) > 0) this.next = cursor;
    }
    this.deadlineMs = options.monotonicMs() + params.quorum.timeoutMs;
  }

  reply(warning: string | undefined): Reply {
    const { items, missing, next, params } = this;
    const bucket = textOf(this.bucket);
    const rest = {
      cursor: next === undefined ? null : Buffer.from(splitKey(next).key).toString('base64url'),
      complete: missing.size === 0,
      missing: [...missing].toSorted((a, b) => a - b),
      warning,
    };
    if (!params.values) return freshReply(200, { bucket, keys: items.map(({ key }) => key), ...rest });
    return listReply(
      'objects',
      items.flatMap(({ object }) => object ?? []),
      { bucket },
      rest,
    );
  }

  /** Keys that turn out to be deleted leave room for others, as long as there is time. */
  async fill(): Promise<void> {
    const { limit } = this.params;
    const halfMs = this.deadlineMs - this.params.quorum.timeoutMs / 2;
    const { monotonicMs } = this.options;
    let isFirst = true;
    while (this.next !== undefined && this.items.length < limit && !this.isFull) {
      if (!isFirst && monotonicMs() >= halfMs) return;
      const from = this.next;
      await this.more(from, limit - this.items.length);
      if (this.isCutShort && this.items.length === 0) throw new Refused(NO_ROOM_FOR_VALUES);
      if (this.next !== undefined && Buffer.compare(this.next, from) === 0) {
        if (isFirst) throw new Refused(TOO_SLOW);
        return;
      }
      isFirst = false;
    }
  }

  private get isFull(): boolean {
    return this.isCutShort || this.bytes >= SIBLINGS_RESPONSE_BYTES_MAX;
  }

  /** How many keys to read at once: no more than would fill the page, if they are as large as those before. */
  private get lanes(): number {
    if (!this.params.values) return BATCH_LANES;
    const each = this.items.length === 0 ? VALUE_BYTES_MAX : this.bytes / this.items.length;
    return Math.min(BATCH_LANES, Math.ceil((SIBLINGS_RESPONSE_BYTES_MAX - this.bytes) / each));
  }

  private get leftMs(): number {
    return Math.max(TIMEOUT_MS_MIN, Math.floor(this.deadlineMs - this.options.monotonicMs()));
  }

  private async more(from: Uint8Array, limit: number): Promise<void> {
    const { port, nowMs } = this.options;
    const { quorum, values } = this.params;
    const asked = { from, end: this.end, limit: values ? Math.min(limit, this.lanes) : limit };
    // Reads of what is not sure have as long again.
    const timeoutMs = Math.max(TIMEOUT_MS_MIN, Math.floor(this.leftMs / 2));
    const told = await port.list({ ...asked, r: quorum.r, atMs: nowMs(), timeoutMs });
    if (told.kind === 'untold') throw new Refused(WHY[told.why]);
    for (const vnode of told.missing) this.missing.add(vnode);
    this.next = told.next;
    const toRead = told.names.filter(({ isUnsure }) => isUnsure || values);
    const read = new Map<ListedKey, Found>();
    for (const name of told.names) {
      const isToRead = name === toRead[read.size];
      // The rest is for the next page: what could not be read in time would be missing from this one.
      const isLate = isToRead && read.size > 0 && this.leftMs < quorum.timeoutMs / 4;
      if (this.isFull || isLate) {
        this.next = name.key;
        return;
      }
      if (isToRead) {
        const some = toRead.slice(read.size, read.size + this.lanes);
        const found = await Promise.all(some.map((each) => this.read(each.key)));
        some.forEach((each, at) => read.set(each, found[at]));
      }
      let item = read.has(name) ? read.get(name) : { key: keyText(name.key), bytes: 0 };
      // The other reads of this page may have taken the budget from its first.
      if (item === 'overloaded' && this.items.length === 0) item = await this.read(name.key);
      if (item === 'overloaded') {
        this.isCutShort = true;
        this.next = name.key;
        return;
      }
      if (item === undefined) continue;
      this.items.push(item);
      this.bytes += name.key.length + item.bytes;
      this.share.add(name.key.length);
    }
  }

  private async read(key: FullKey): Promise<Found> {
    if (this.params.values && this.share.bytes > SMALL_BYTES_MAX && !this.share.hasRoom(0))
      return 'overloaded';
    const { requests, buckets, port } = this.options;
    const { reconcile } = await buckets.rulesFor(key);
    const quorum: Quorum = { ...this.params.ofReads, timeoutMs: this.leftMs };
    const bytesMax = reconcile === undefined ? BATCH_SIBLINGS_BYTES_MAX : SIBLINGS_RESPONSE_BYTES_MAX;
    const result = await requests.get({ key, quorum, clientContext: undefined, bytesMax, reconcile });
    if (result.kind === 'shown') {
      const { representation } = result;
      if (representation.status === 404) return undefined;
      // Ten thousand keys can be in a page, and their values are not to be kept for it.
      if (!this.params.values) return { key: keyText(key), bytes: 0 };
      const object = { key: keyText(key), ...valueJson(representation) };
      const bytes = bytesOf(object);
      this.share.add(bytes);
      return { key: object.key, bytes, object: bytes > SMALL_BYTES_MAX ? new Encoded(object) : object };
    }
    if (result.kind === 'failed' && result.problem.code === 'overloaded') return 'overloaded';
    const { ring } = port.cluster;
    if (ring !== undefined) this.missing.add(vnodeOf(positionOf(key), ring.vnodes));
    return undefined;
  }
}

/** For so long after a page was cut short, only so many pages with values are filled at once. */
const OVERLOADED_MS = 5_000;
const PAGES_UNDER_OVERLOAD = 4;

const TOO_SLOW: Problem = {
  code: 'timeout',
  detail: 'No storage pod said in time which keys it has. Ask again.',
};
const BUSY: Problem = {
  code: 'overloaded',
  detail: 'As many listings are under way as a coordinator takes. Ask again in a moment.',
  retryAfterMs: 1_000,
};
const NO_ROOM_FOR_VALUES: Problem = {
  code: 'overloaded',
  detail:
    'This coordinator has no room to read the keys of a page now. Ask again after the time in Retry-After.',
  retryAfterMs: 1_000,
};
const WHY = {
  not_ready: NOT_READY,
  overloaded: BUSY,
  unreachable: TOO_SLOW,
  silent: TOO_SLOW,
  internal: TOO_SLOW,
};

function bytesOf({ valueBase64 = '', siblings = [] }: BatchResult): number {
  return siblings.reduce((sum, sibling) => sum + sibling.valueBase64.length, valueBase64.length);
}

const keyText = (key: FullKey) => textOf(splitKey(key).key);
const textOf = (bytes: Uint8Array) => Buffer.from(bytes).toString();

function cursorBytes(text: string): Uint8Array {
  const bytes = Buffer.from(text, 'base64url');
  const isOurs =
    bytes.length > 0 && bytes.length <= KEY_BYTES_MAX + 1 && bytes.toString('base64url') === text;
  if (isOurs) return bytes;
  throw invalidParameter('cursor', 'cursor has to be one that a page of this bucket had.');
}

function keyBytes(name: string, bytes: Uint8Array): Uint8Array {
  if (bytes.length <= KEY_BYTES_MAX && isUtf8(bytes) && !bytes.includes(0)) return bytes;
  throw invalidParameter(name, `${name} has to be the beginning of a key, in UTF-8 and percent-encoded.`);
}
