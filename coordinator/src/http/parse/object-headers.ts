import { CONTENT_TYPE_BYTES_MAX, META_BYTES_MAX, TTL_SECONDS_MAX } from '@circlet/shared/protocol/limits.ts';
import { type Body, NO_META } from '../../core/request/body.ts';
import type { Call } from '../request.ts';
import { invalidParameter } from '../../service/problems.ts';

export const META_HEADER = 'Circlet-Meta-';
/** Seconds: on a put how long the value is to live, on an answer how long it still does. */
export const TTL_HEADER = 'Circlet-TTL';
const DEFAULT_CONTENT_TYPE = 'application/octet-stream';

/**
 * What is kept beside a value. It goes back out as headers, so it has to be text that a header can carry: Latin-1
 * without control characters. Sorted, because a retry that orders its headers differently is still the same write.
 */
export function metaOf(call: Call): Body['meta'] {
  return checkedMeta(call.headersAfter('circlet-meta-'));
}

/** The `meta` of a batch operation. HTTP has not checked its names, and they become header names when the value is read. */
export function metaOfFields(fields: object): Body['meta'] {
  const meta = Object.entries(fields).map(([name, value]: [string, unknown]) => {
    if (!HEADER_NAME.test(name) || typeof value !== 'string')
      throw invalidParameter('meta', 'A metadata name has to fit a header name, and its value is a string.');
    return [name.toLowerCase(), value] as const;
  });
  if (meta.length > META_FIELDS_MAX)
    throw invalidParameter('meta', `A value may have ${META_FIELDS_MAX} metadata names.`);
  if (new Set(meta.map(([name]) => name)).size < meta.length)
    throw invalidParameter('meta', 'Two metadata names differ only in case.');
  return checkedMeta(meta);
}

const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]+$/;
/** As many as a request may have headers. */
const META_FIELDS_MAX = 256;

function checkedMeta(meta: Body['meta']): Body['meta'] {
  if (meta.length === 0) return NO_META;
  let bytes = 0;
  for (const [name, value] of meta) {
    if (name === '') throw invalidParameter('meta', 'Circlet-Meta- has to be followed by a name.');
    checkHeaderText(value, 'meta');
    bytes += name.length + value.length;
  }
  if (bytes > META_BYTES_MAX) {
    throw invalidParameter(
      'meta',
      `Circlet-Meta-* names and values may have ${META_BYTES_MAX} bytes in all.`,
    );
  }
  return meta.toSorted(([a], [b]) => (a < b ? -1 : 1));
}

export function checkedContentType(contentType: string | undefined): string {
  if (contentType === undefined || contentType === '') return DEFAULT_CONTENT_TYPE;
  checkHeaderText(contentType, 'content_type');
  if (contentType.length > CONTENT_TYPE_BYTES_MAX) {
    throw invalidParameter('content_type', `A content type may have ${CONTENT_TYPE_BYTES_MAX} bytes.`);
  }
  return contentType;
}

/** Of a put, in seconds; 0 is for ever. Undefined when it does not say. */
export function ttlOf(call: Call): number | undefined {
  const text = call.header('circlet-ttl');
  if (text === undefined) return undefined;
  if (!/^\d{1,10}$/.test(text) || Number(text) > TTL_SECONDS_MAX) {
    throw invalidParameter(
      'ttl',
      `Circlet-TTL is a whole number of seconds up to ${TTL_SECONDS_MAX}; 0 keeps the value for ever.`,
    );
  }
  return Number(text);
}

const HEADER_TEXT = /^[\x21-\x7e\x80-\xff](?:[\t\x20-\x7e\x80-\xff]*[\x21-\x7e\x80-\xff])?$/;

function checkHeaderText(text: string, reason: string): void {
  if (text !== '' && !HEADER_TEXT.test(text)) {
    throw invalidParameter(
      reason,
      'A content type or metadata value is text that fits a header: Latin-1 without control characters.',
    );
  }
}
