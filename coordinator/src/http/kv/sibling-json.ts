import type { BatchResult, Sibling } from '@circlet/shared/api/objects.ts';
import { isoDate } from '../parse/http-date.ts';
import type { Part } from '../../service/part.ts';
import type { Representation } from '../../service/representation.ts';
import { conflictOf } from './conflict.ts';
import { expiryFields } from './value-headers.ts';

/**
 * Converts a representation to the JSON of a batch result or a listed object. An absent field is undefined,
 * which `JSON.stringify` omits, so that all results have one shape.
 */
export function valueJson({
  status,
  token,
  etag,
  parts,
  omitted,
  unmerged,
}: Representation): Omit<BatchResult, 'problem'> {
  const [part] = parts;
  if (status === 300 || part === undefined) {
    const siblings = parts.map(siblingJson);
    return {
      status,
      context: token,
      etag,
      conflict: conflictOf(unmerged),
      siblings,
      siblingsOmitted: omitted > 0 ? omitted : undefined,
    };
  }
  const { contentType, meta, value, writtenAtMs, ttlSeconds, expiresAtMs } = part;
  return {
    status,
    context: token,
    etag,
    contentType,
    lastModified: isoDate(writtenAtMs),
    meta: meta.length > 0 ? Object.fromEntries(meta) : undefined,
    ttlSeconds,
    expiresAt: expiresAtMs === undefined ? undefined : isoDate(expiresAtMs),
    valueBase64: base64(value),
  };
}

/** Converts a sibling to JSON, for a 300 or a batch result. */
export function siblingJson(part: Part): Sibling {
  const { etag, contentType, meta, deleted, value, writtenAtMs } = part;
  return {
    etag,
    contentType,
    lastModified: isoDate(writtenAtMs),
    // Metadata may be named `__proto__`, which `fromEntries` handles and an assignment would not.
    meta: Object.fromEntries(meta),
    deleted,
    ...expiryFields(part),
    valueBase64: base64(value),
  };
}

export function base64(value: Uint8Array): string {
  return Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64');
}
