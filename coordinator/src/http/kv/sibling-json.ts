import type { Sibling } from '@circlet/api/objects.ts';
import { dateOf } from '../parse/http-date.ts';
import type { Part } from '../../service/part.ts';

/** One of several values as JSON, in a 300 and in the result of a batch. */
export function siblingJson(part: Part): Sibling {
  const { etag, contentType, meta, deleted, value, writtenAtMs, ttlSeconds } = part;
  return {
    etag,
    contentType,
    lastModified: dateOf(writtenAtMs).toISOString(),
    // `fromEntries` defines where an assignment would set: metadata may be called __proto__.
    meta: Object.fromEntries(meta),
    deleted,
    ...(ttlSeconds === undefined ? {} : { ttlSeconds }),
    valueBase64: base64(value),
  };
}

export function base64(value: Uint8Array): string {
  return Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64');
}
