import type { Expiry, Part } from '../../service/part.ts';
import { httpDate, isoDate } from '../parse/http-date.ts';
import { EXPIRES_HEADER, META_HEADER, TTL_HEADER } from '../parse/object-headers.ts';
import type { HeaderFields } from '../reply.ts';

/** Caches must revalidate, or a client would not read its own writes. `no-transform` asks proxies to keep the ETag. */
export const VALUE_CACHING = 'no-cache, no-transform';

/**
 * Values and their content types come from clients, so a browser must neither sniff the type nor run a value
 * as a page of this origin.
 */
export function addSafetyHeaders(headers: HeaderFields): void {
  headers['Cache-Control'] = VALUE_CACHING;
  headers['X-Content-Type-Options'] = 'nosniff';
  headers['Content-Security-Policy'] = 'sandbox';
}

/** A proxy that compresses a response rewrites its ETag, which then matches nothing. It leaves the copy alone. */
export function etagHeaders(etag: string | undefined): HeaderFields {
  return etag === undefined ? {} : { ETag: etag, 'Circlet-ETag': etag };
}

export function addExpiryHeaders(headers: HeaderFields, { ttlSeconds, expiresAtMs }: Expiry): HeaderFields {
  if (ttlSeconds !== undefined) headers[TTL_HEADER] = `${ttlSeconds}`;
  if (expiresAtMs !== undefined) headers[EXPIRES_HEADER] = isoDate(expiresAtMs);
  return headers;
}

/** The JSON form of {@link addExpiryHeaders}. */
export function expiryFields({ ttlSeconds, expiresAtMs }: Expiry): {
  ttlSeconds?: number;
  expiresAt?: string;
} {
  return ttlSeconds === undefined || expiresAtMs === undefined
    ? {}
    : { ttlSeconds, expiresAt: isoDate(expiresAtMs) };
}

export function valueHeaders(part: Part): HeaderFields {
  const headers: HeaderFields = {
    'Content-Type': part.contentType,
    ...etagHeaders(part.etag),
    'Last-Modified': httpDate(part.writtenAtMs),
  };
  addSafetyHeaders(headers);
  addExpiryHeaders(headers, part);
  for (const [name, value] of part.meta) headers[META_HEADER + name] = value;
  return headers;
}
