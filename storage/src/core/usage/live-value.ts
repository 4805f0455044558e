import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { contentIn, registerOf } from '@circlet/shared/atomic/register.ts';
import { expiryOf } from '@circlet/shared/causality/ttl.ts';
import { decodeState, outlineOf } from '@circlet/shared/causality/state-codec.ts';
import { DecodeError, Reader } from '@circlet/shared/codec/bytes.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';

/** What a key with a value adds to the counts of its bucket. */
export interface LiveValue {
  /** The values of all siblings, without content types and metadata. */
  readonly bytes: number;
  /** When the last sibling expires, in milliseconds since 1970. Infinite if one never does. */
  readonly expiresAtMs: number;
}

/** Returns undefined for a key that is deleted. Every write calls this for its old and its new row. */
export function liveValueOf(key: FullKey, state: Uint8Array, generation: string): LiveValue | undefined {
  try {
    return isAtomicKey(key) ? atomicValueOf(state, generation) : ordinaryValueOf(state);
  } catch (error) {
    // A read of the key reports this. A write must still be able to replace the row.
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

function ordinaryValueOf(state: Uint8Array): LiveValue | undefined {
  const siblings = outlineOf(state);
  let bytes = 0;
  let expiresAtMs = -1;
  let end = state.length;
  for (const sibling of siblings) end -= sibling.bodyBytes;
  for (const sibling of siblings) {
    const start = end;
    end += sibling.bodyBytes;
    if (sibling.deleted) continue;
    bytes += valueBytesIn(new Reader(state, start, end));
    expiresAtMs = Math.max(expiresAtMs, expiryOf(sibling) ?? Number.POSITIVE_INFINITY);
  }
  return expiresAtMs < 0 ? undefined : { bytes, expiresAtMs };
}

/** Skips the content type and metadata of a coordinator's `Body`. A body of another version counts in full. */
function valueBytesIn(body: Reader): number {
  const { left } = body;
  if (left === 0 || body.u8() !== BODY_VERSION) return left;
  body.skip(body.varint());
  for (let texts = 2 * body.varint(); texts > 0; texts--) body.skip(body.varint());
  return body.left;
}

const BODY_VERSION = 1;

function atomicValueOf(state: Uint8Array, generation: string): LiveValue | undefined {
  const body = topBodyOf(state, generation);
  const content = body && contentIn(body);
  if (content === undefined) return undefined;
  const { headBytes, expiresAtMs = Number.POSITIVE_INFINITY } = content;
  return { bytes: content.body.length - headBytes, expiresAtMs };
}

/** A register has several siblings only while its lead changes. */
function topBodyOf(state: Uint8Array, generation: string): Reader | undefined {
  const siblings = outlineOf(state);
  const only = siblings.length === 1 ? siblings[0] : undefined;
  if (only !== undefined) return new Reader(state, state.length - only.bodyBytes);
  const { topValue } = registerOf(decodeState(state), generation);
  return topValue && new Reader(topValue.sibling.body);
}
