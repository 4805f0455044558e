import { DecodeError } from '../src/codec/bytes.ts';

/**
 * Returns the result of `read`, or the DecodeError that it throws. Any other error is a bug and propagates.
 */
export function readOrRefusal<T>(read: () => T): T | DecodeError {
  try {
    return read();
  } catch (error) {
    if (error instanceof DecodeError) return error;
    throw error;
  }
}

/** Returns `bytes` truncated at every position. */
export function truncations(bytes: Uint8Array): readonly Uint8Array[] {
  return Array.from(bytes, (_, length) => bytes.slice(0, length));
}

/** Returns one copy of `bytes` for each bit of its first `length` bytes, with that bit flipped. */
export function bitFlips(bytes: Uint8Array, length = bytes.length): readonly Uint8Array[] {
  return Array.from({ length: length * 8 }, (_, bit) =>
    bytes.map((byte, at) => (at === bit >> 3 ? byte ^ (1 << (bit & 7)) : byte)),
  );
}

/** Returns a copy of `bytes` with the lowest bit of one byte flipped. A negative `at` counts from the end. */
export function flipped(bytes: Uint8Array, at: number): Uint8Array {
  return bytes.with(at, (bytes.at(at) as number) ^ 1);
}
