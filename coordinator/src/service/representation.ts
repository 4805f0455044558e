import { contextOfSome } from '@circlet/shared/causality/context.ts';
import { asOf, isExpired, secondsLeft } from '@circlet/shared/causality/expiry.ts';
import type { Sibling } from '@circlet/shared/causality/key-state.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { lastWritten } from './buckets/last-write.ts';
import type { Unmerged } from './buckets/reconcile.ts';
import { type Body, decodeBody, NO_META } from '../core/request/body.ts';
import type { Reading } from '../core/client.ts';
import { etagOf } from '../core/request/etag.ts';
import { crc32 } from '../node/builtins.ts';
import type { ContextTokens } from './context-token.ts';

/**
 * What an answer shows of a key at a moment, before it is HTTP or JSON:
 *
 *     no live sibling                   404, with the context of the tombstones
 *     one sibling, live                 200
 *     more, of which at least one live  300, one part a sibling
 */
export interface Representation {
  readonly status: 200 | 300 | 404;
  /** Undefined unless all siblings are shown: If-Match would replace those that nobody has seen. */
  readonly etag: string | undefined;
  /** Covers exactly the parts. Undefined when there is nothing to name, or when it is too large for a header. */
  readonly token: string | undefined;
  /** At least one when the status is 200 or 300. */
  readonly parts: readonly Part[];
  /** Siblings that did not fit. */
  readonly omitted: number;
  /** A client may have got something else under this tag: a value that has expired since, or one that was made of several by what the bucket said then. */
  readonly isOfNow?: boolean;
  /** Of a 300 in a bucket that has a reconciler. */
  readonly unmerged?: Unmerged;
}

export interface Part extends Body {
  readonly etag: string;
  readonly deleted: boolean;
  readonly writtenAtMs: number;
  /** For how much longer it lives; undefined for a value that stays. */
  readonly ttlSeconds?: number | undefined;
}

/** A stored body is not what was written: it must not be shown, and somebody must look at the disk. */
export class DamagedValue extends Error {
  override name = 'DamagedValue';
}

export interface Presenter {
  readonly tokens: ContextTokens;
  readonly etagKey: SipKey;
}

export function represent(
  presenter: Presenter,
  key: FullKey,
  reading: Reading,
  bytesMax: number,
): Representation {
  const all = asOf(reading.state, reading.atMs).siblings;
  const siblings = visible(all, reading.atMs);
  const isOfNow = siblings.length < all.length;
  const { tokens, etagKey } = presenter;
  const [first] = siblings;
  if (first === undefined) return NOTHING;
  const { shown, token } = choose(tokens, key, reading, siblings, bytesMax);
  const etag = etagOf(
    etagKey,
    reading.state.siblings.map(({ writeId }) => writeId),
  );
  if (siblings.length === 1) {
    const part = { ...partOf(etagKey, first, reading.atMs), etag };
    return { status: first.deleted ? 404 : 200, etag, token, parts: [part], omitted: 0, isOfNow };
  }
  const omitted = siblings.length - shown.length;
  return {
    status: siblings.every((sibling) => sibling.deleted) ? 404 : 300,
    etag: omitted > 0 ? undefined : etag,
    token,
    parts: shown.map((sibling) => partOf(etagKey, sibling, reading.atMs)),
    omitted,
    isOfNow,
  };
}

/** The same where the last write wins: one value or none, however many siblings there are. One that has expired counts as a deletion. */
export function representLast(
  { tokens, etagKey }: Presenter,
  key: FullKey,
  reading: Reading,
): Representation {
  const { siblings } = asOf(reading.state, reading.atMs);
  const last = lastWritten(etagKey, siblings);
  if (last === undefined) return NOTHING;
  // A write with this context wins over the siblings that it does not name, too.
  const named = [last, ...siblings.filter((each) => each !== last).slice(0, NAMED_LOSERS_MAX)];
  const context = named.length === siblings.length ? reading.context : contextOfSome(named, reading.context);
  const etag = etagOf(
    etagKey,
    siblings.map(({ writeId }) => writeId),
  );
  return {
    status: last.deleted ? 404 : 200,
    etag,
    token: tokens.issue(key, context),
    parts: [{ ...partOf(etagKey, last, reading.atMs), etag }],
    omitted: 0,
    isOfNow: siblings.length > 1,
  };
}

const NAMED_LOSERS_MAX = 63;
/** A context need not name expired values, because the next write removes them anyway. */
const NAMED_EXPIRED_MAX = 4;

/** Expired values are left out beside others. */
function visible(siblings: readonly Sibling[], atMs: number): readonly Sibling[] {
  const others = siblings.filter((sibling) => !isExpired(sibling, atMs));
  return others.length > 0 ? others : siblings.slice(0, NAMED_EXPIRED_MAX);
}

const NOTHING: Representation = { status: 404, etag: undefined, token: undefined, parts: [], omitted: 0 };

/**
 * As many siblings as fit the answer, live ones first, and the context of just these: a context that also covered the
 * others would destroy them with the next put (protocol.md, rule 3). Whoever resolves what was shown sees the rest next.
 */
function choose(
  tokens: ContextTokens,
  key: FullKey,
  { state, context }: Reading,
  siblings: readonly Sibling[],
  bytesMax: number,
): Choice {
  const expired = state.siblings.length - siblings.length;
  if (expired <= NAMED_EXPIRED_MAX && howManyFit(siblings, bytesMax) === siblings.length) {
    const token = tokens.issue(key, context);
    if (token !== undefined) return { shown: siblings, token };
  }
  const inOrder = [...siblings.filter((each) => !each.deleted), ...siblings.filter((each) => each.deleted)];
  // A quarter fewer at each step: a context that is too large is rare, and each try costs its encoding.
  for (let n = howManyFit(inOrder, bytesMax); n >= 1; n = Math.floor(n * 0.75)) {
    const shown = inOrder.slice(0, n).toSorted((a, b) => (a.writeId < b.writeId ? -1 : 1));
    const token = tokens.issue(key, contextOfSome(shown, context));
    if (token !== undefined) return { shown, token };
  }
  return { shown: inOrder.slice(0, 1), token: undefined };
}

interface Choice {
  readonly shown: readonly Sibling[];
  readonly token: string | undefined;
}

function howManyFit(siblings: readonly Sibling[], bytesMax: number): number {
  let bytes = 0;
  const overflow = siblings.findIndex(
    (sibling) => (bytes += sibling.body.length + PART_HEAD_BYTES) > bytesMax,
  );
  return overflow < 0 ? siblings.length : Math.max(1, overflow);
}

/** About what the headers of a part take beside its metadata. */
const PART_HEAD_BYTES = 200;

function partOf(etagKey: SipKey, sibling: Sibling, atMs: number): Part {
  const { writeId, deleted, writtenAtMs, check, body } = sibling;
  // Computed where the body entered the cluster: what happened to it since, on any disk or wire, shows here.
  if (crc32(body) !== check) throw new DamagedValue('a body does not match its checksum');
  const etag = etagOf(etagKey, [writeId]);
  if (deleted) return { etag, deleted, writtenAtMs, contentType: '', meta: NO_META, value: body };
  const { contentType, meta, value } = decodeBody(body);
  return { etag, deleted, writtenAtMs, ttlSeconds: secondsLeft(sibling, atMs), contentType, meta, value };
}
