import { CONTENT_TYPE_BYTES_MAX, META_BYTES_MAX, TTL_SECONDS_MAX } from '@circlet/shared/protocol/limits.ts';
import { type Body, NO_META } from '../../core/request/body.ts';
import { booleanOf } from './query.ts';
import type { HttpRequest } from '../request.ts';
import { invalidParameter, Refused } from '../../service/problems.ts';

export const META_HEADER = 'Circlet-Meta-';
/** In seconds: the lifetime of the value on a put, and its remaining lifetime on a response. */
export const TTL_HEADER = 'Circlet-TTL';
export const EXPIRES_HEADER = 'Circlet-Expires';
const DEFAULT_CONTENT_TYPE = 'application/octet-stream';

/**
 * Returns the metadata of a put. It is sent back as headers, so it must be Latin-1 without control
 * characters. It is sorted, so that a retry with its headers in another order is still the same write.
 */
export function metaOf(request: HttpRequest): Body['meta'] {
  return checkedMeta(request.headersWithPrefix('circlet-meta-'));
}

/**
 * Validates the `meta` of a batch operation. The HTTP parser has not checked these names, which become header
 * names on a read.
 */
export function metaOfFields(fields: object | undefined): Body['meta'] {
  if (fields === undefined) return NO_META;
  if (Object.keys(fields).length > META_FIELDS_MAX)
    throw invalidParameter('meta', `A value may have at most ${META_FIELDS_MAX} metadata names.`);
  const meta = Object.entries(fields).map(([name, value]: [string, unknown]) => {
    if (!HEADER_NAME.test(name) || typeof value !== 'string')
      throw invalidParameter(
        'meta',
        'Each metadata name must be a valid header name, and each value must be a string.',
      );
    return [name.toLowerCase(), value] as const;
  });
  if (new Set(meta.map(([name]) => name)).size < meta.length)
    throw invalidParameter('meta', 'Two metadata names differ only in case.');
  return checkedMeta(meta);
}

const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]+$/;
/** The same as the limit on request headers. */
export const META_FIELDS_MAX = 256;

function checkedMeta(meta: Body['meta']): Body['meta'] {
  if (meta.length === 0) return NO_META;
  let bytes = 0;
  for (const [name, value] of meta) {
    if (name === '') throw invalidParameter('meta', 'Circlet-Meta- must be followed by a name.');
    checkHeaderText(value, 'meta');
    bytes += name.length + value.length;
  }
  if (bytes > META_BYTES_MAX) {
    throw invalidParameter(
      'meta',
      `Circlet-Meta-* names and values may total at most ${META_BYTES_MAX} bytes.`,
    );
  }
  return meta.toSorted(([a], [b]) => (a < b ? -1 : 1));
}

export function checkedContentType(contentType: string | undefined): string {
  if (contentType === undefined || contentType === '') return DEFAULT_CONTENT_TYPE;
  checkHeaderText(contentType, 'content_type');
  if (contentType.length > CONTENT_TYPE_BYTES_MAX) {
    throw invalidParameter(
      'content_type',
      `A content type may have at most ${CONTENT_TYPE_BYTES_MAX} bytes.`,
    );
  }
  return contentType;
}

/** What `Circlet-TTL` asks of a write: `60`, `keep` or `keep, 60`. */
export interface WriteTtl {
  /** 0 means no expiry, and undefined that the client named no number. */
  readonly ttlSeconds: number | undefined;
  /** The key's present expiry stays. `ttlSeconds` applies only if it has none. */
  readonly keepsTtl: boolean;
}

export function ttlOf(request: HttpRequest): WriteTtl {
  const text = request.header('circlet-ttl');
  if (text === undefined) return NO_TTL;
  if (text === 'keep') return { ttlSeconds: undefined, keepsTtl: true };
  const [, keep, digits] = /^(keep, ?)?(\d{1,10})$/.exec(text) ?? [];
  if (digits === undefined || Number(digits) > TTL_SECONDS_MAX) {
    throw invalidParameter(
      'ttl',
      `Circlet-TTL must be a whole number of seconds up to ${TTL_SECONDS_MAX}; 0 means no expiry. A write may also send "keep" or "keep, SECONDS".`,
    );
  }
  return { ttlSeconds: Number(digits), keepsTtl: keep !== undefined };
}

const NO_TTL: WriteTtl = { ttlSeconds: undefined, keepsTtl: false };

/** Returns the new lifetime that a touch asks for, in seconds. 0 removes the expiry. */
export function ttlOfTouch(request: HttpRequest): number {
  const { ttlSeconds, keepsTtl } = ttlOf(request);
  if (ttlSeconds === undefined || keepsTtl)
    throw invalidParameter(
      'ttl',
      'A touch needs Circlet-TTL with the new lifetime in seconds; 0 means no expiry.',
    );
  return ttlSeconds;
}

const HEADER_TEXT = /^[\x21-\x7e\x80-\xff](?:[\t\x20-\x7e\x80-\xff]*[\x21-\x7e\x80-\xff])?$/;

function checkHeaderText(text: string, reason: string): void {
  if (text !== '' && !HEADER_TEXT.test(text)) {
    throw invalidParameter(
      reason,
      'A content type or metadata value must be valid header text: Latin-1 without control characters.',
    );
  }
}

/** Whether a put of an ordinary key, or a batch, says that an earlier attempt has an unknown outcome. */
export function isRetry(request: HttpRequest): boolean {
  return booleanOf(request.header('circlet-retry') ?? 'false') === true;
}

/**
 * Returns the context of a request, taking an empty one for none: that is what a client has after a 404. Throws
 * Refused if the request, without a context, `removesUnseen` values, which a client that saw none does not intend.
 */
export function nonEmptyContext(token: string | undefined, removesUnseen: boolean): string | undefined {
  if (token !== '') return token;
  if (!removesUnseen) return undefined;
  throw new Refused({
    code: 'invalid_context',
    reason: 'malformed',
    detail:
      'The context is empty. Send the context of a read, or leave it out to delete or replace whatever the key has.',
  });
}
