import { fromLatin1, latin1 } from '@circlet/shared/codec/bytes.ts';
import { type Body, NO_META } from '../request/body.ts';
import type { HolderValue } from './contract.ts';

/**
 * A holder's value is stored in the metadata of the lock's key, as `SEQUENCE:BASE64`. Earlier releases would not take
 * a key with any other body for a lock, but they ignore this, and their writes drop it.
 */
const VALUE = 'value';
const STORED = /^(\d{1,15}):((?:[A-Za-z\d+/]{4})*(?:[A-Za-z\d+/]{2}[A-Za-z\d+/=]=)?)$/;

/** In UTF-8. In base64 and with the token, it stays within `META_BYTES_MAX`, so that an import accepts the key. */
export const HOLDER_VALUE_BYTES_MAX = 3_000;

export function metaOfValue(value: HolderValue | undefined): Body['meta'] {
  if (value === undefined) return NO_META;
  return [[VALUE, `${value.sequence ?? 0}:${btoa(latin1(encoder.encode(value.text)))}`]];
}

export function valueInMeta(meta: Body['meta']): HolderValue | undefined {
  const [, sequence, base64] = STORED.exec(meta.find(([name]) => name === VALUE)?.[1] ?? '') ?? [];
  if (base64 === undefined) return undefined;
  return { text: decoder.decode(fromLatin1(atob(base64))), sequence: Number(sequence) };
}

/** Returns the value that an ownership has after a request, which may have been overtaken by a later one. */
export function laterValue(
  stored: HolderValue | undefined,
  sent: HolderValue | undefined,
): HolderValue | undefined {
  if (stored === undefined || sent === undefined) return stored ?? sent;
  if (sent.sequence === undefined) return { ...stored, text: sent.text };
  return sent.sequence > (stored.sequence ?? 0) ? sent : stored;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
