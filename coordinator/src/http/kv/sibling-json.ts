import type { Sibling } from '@circlet/api/objects.ts';
import { isoDate } from '../parse/http-date.ts';
import type { Part } from '../../service/part.ts';
import { expiryFields } from './value-headers.ts';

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
