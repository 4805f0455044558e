import { matchesChecksum } from '@circlet/shared/causality/value-checksum.ts';
import { contextOfSome } from '@circlet/shared/causality/context.ts';
import { isExpired, secondsLeft, siblingsAsOf } from '@circlet/shared/causality/expiry.ts';
import { expiryOf } from '@circlet/shared/causality/ttl.ts';
import type { Sibling } from '@circlet/shared/causality/key-state.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { lastWritten } from '../core/request/last-write.ts';
import type { Unmerged } from './buckets/reconcile.ts';
import { decodeBody, NO_META } from '../core/request/body.ts';
import type { ReadResult } from '../core/client.ts';
import { etagOf } from '../core/request/etag.ts';
import type { ContextTokens } from './context-token.ts';
import type { Part } from './part.ts';

/**
 * What a response shows of a key at one moment, before it is rendered as HTTP or JSON:
 *
 *    no live sibling                      404, with the context of the tombstones
 *    one sibling, which is live           200
 *    several siblings, at least one live  300, one part per sibling
 */
export interface Representation {
  readonly status: 200 | 300 | 404;
  /**
   * Undefined unless all siblings are returned. Otherwise `If-Match` would replace siblings that the client
   * has not seen.
   */
  readonly etag: string | undefined;
  /**
   * The context token, covering exactly the parts. Undefined if the key has no siblings or the token is too
   * large for a header.
   */
  readonly token: string | undefined;
  /** At least one when the status is 200 or 300. */
  readonly parts: readonly Part[];
  /** The number of siblings that did not fit. */
  readonly omitted: number;
  /**
   * The same ETag may have stood for other content (a value that has since expired, or another resolution of
   * the siblings), so 304 is unsafe.
   */
  readonly mayDifferUnderEtag?: boolean;
  /** For a 300 in a bucket with a reconciler: why the siblings were not merged. */
  readonly unmerged?: Unmerged;
}

/** A stored body fails its checksum. It must not be returned, and an operator should check the disks. */
export class CorruptValueError extends Error {
  override name = 'CorruptValueError';
}

export interface Presenter {
  readonly tokens: ContextTokens;
  readonly etagKey: SipKey;
}

/** Builds the representation of a key with as many siblings as fit into `bytesMax`. */
export function represent(
  presenter: Presenter,
  key: FullKey,
  read: ReadResult,
  bytesMax: number,
): Representation {
  const all = siblingsAsOf(read.state, read.atMs);
  const siblings = visibleSiblings(all, read.atMs);
  const mayDifferUnderEtag = siblings.length < all.length;
  const { tokens, etagKey } = presenter;
  const [first] = siblings;
  if (first === undefined) return NOTHING;
  const { shown, token } = selectSiblings(tokens, key, read, siblings, bytesMax);
  const etag = etagOf(
    etagKey,
    all.map(({ writeId }) => writeId),
  );
  if (siblings.length === 1) {
    const part = partOf(first, etag, read.atMs);
    return { status: first.deleted ? 404 : 200, etag, token, parts: [part], omitted: 0, mayDifferUnderEtag };
  }
  const omitted = siblings.length - shown.length;
  return {
    status: siblings.every((sibling) => sibling.deleted) ? 404 : 300,
    etag: omitted > 0 ? undefined : etag,
    token,
    parts: shown.map((sibling) => partOf(sibling, etagOf(etagKey, [sibling.writeId]), read.atMs)),
    omitted,
    mayDifferUnderEtag,
  };
}

/**
 * Builds the representation for an `lww` bucket: the winning value or none. An expired winner counts as a
 * delete.
 */
export function representLast(
  { tokens, etagKey }: Presenter,
  key: FullKey,
  read: ReadResult,
): Representation {
  const siblings = siblingsAsOf(read.state, read.atMs);
  const last = lastWritten(etagKey, siblings);
  if (last === undefined) return NOTHING;
  // The context may omit some losers: a write that carries it wins over them anyway.
  const named = [last, ...siblings.filter((each) => each !== last).slice(0, NAMED_LOSERS_MAX)];
  const context = named.length === siblings.length ? read.context : contextOfSome(named, read.context);
  const etag = etagOf(
    etagKey,
    siblings.map(({ writeId }) => writeId),
  );
  return {
    status: last.deleted ? 404 : 200,
    etag,
    token: tokens.issue(key, context),
    parts: [partOf(last, etag, read.atMs)],
    omitted: 0,
    mayDifferUnderEtag: siblings.length > 1,
  };
}

const NAMED_LOSERS_MAX = 63;
/** A context need not name expired values, because later writes remove them anyway. */
const NAMED_EXPIRED_MAX = 4;

/** Hides expired values unless the key has no other siblings. */
function visibleSiblings(siblings: readonly Sibling[], atMs: number): readonly Sibling[] {
  if (!siblings.some((sibling) => isExpired(sibling, atMs))) return siblings;
  const others = siblings.filter((sibling) => !isExpired(sibling, atMs));
  return others.length > 0 ? others : siblings.slice(0, NAMED_EXPIRED_MAX);
}

const NOTHING: Representation = { status: 404, etag: undefined, token: undefined, parts: [], omitted: 0 };

/**
 * Selects as many siblings as fit the response, live ones first, with a context that covers only these. A
 * context that also covered the omitted siblings would let the next put destroy them (rule 3). The client
 * sees them on its next read.
 */
function selectSiblings(
  tokens: ContextTokens,
  key: FullKey,
  { state, context }: ReadResult,
  siblings: readonly Sibling[],
  bytesMax: number,
): SiblingSelection {
  const expired = state.siblings.length - siblings.length;
  if (expired <= NAMED_EXPIRED_MAX && howManyFit(siblings, bytesMax) === siblings.length) {
    const token = tokens.issue(key, context);
    if (token !== undefined) return { shown: siblings, token };
  }
  const inOrder = [...siblings.filter((each) => !each.deleted), ...siblings.filter((each) => each.deleted)];
  // Drop a quarter per attempt: oversized contexts are rare, and each attempt encodes a context.
  for (let n = howManyFit(inOrder, bytesMax); n >= 1; n = Math.floor(n * 0.75)) {
    const shown = inOrder.slice(0, n).toSorted((a, b) => (a.writeId < b.writeId ? -1 : 1));
    const token = tokens.issue(key, contextOfSome(shown, context));
    if (token !== undefined) return { shown, token };
  }
  return { shown: inOrder.slice(0, 1), token: undefined };
}

interface SiblingSelection {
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

/** Estimated size of a part's headers, excluding metadata. */
const PART_HEAD_BYTES = 200;

export function partOf(sibling: Sibling, etag: string, atMs: number): Part {
  const { deleted, writtenAtMs, check, body } = sibling;
  // The checksum dates from when the body entered the cluster, so it detects corruption on any disk or link
  // since then.
  if (!matchesChecksum(body, check)) throw new CorruptValueError('a body does not match its checksum');
  if (deleted) return { etag, deleted, writtenAtMs, contentType: '', meta: NO_META, value: body };
  const { contentType, meta, value } = decodeBody(body);
  const expiresAtMs = expiryOf(sibling);
  const ttlSeconds = secondsLeft(expiresAtMs, atMs);
  return { etag, deleted, writtenAtMs, ttlSeconds, expiresAtMs, contentType, meta, value };
}
