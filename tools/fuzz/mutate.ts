import type { Prng } from '@circlet/shared/prng.ts';

/**
 * Input that tends to break parsers: integer limits, wrong lengths, and characters with a special meaning.
 */
const TOKENS = [
  '\0',
  '\r\n',
  '\r\n\r\n',
  '"',
  '\\u0000',
  '%00',
  '%2e%2e',
  '..',
  '/',
  '#',
  '{}',
  '[',
  'null',
  '-1',
  '1e999',
  ';',
  ',',
  '9007199254740993',
  '4294967296',
  '__proto__',
  'constructor',
  '\u{1f9ea}',
  'chunked',
  'W/"*"',
  '\t',
].map((text) => new TextEncoder().encode(text));
const NUMBERS = [
  [0],
  [1],
  [0x7f],
  [0x80],
  [0xff],
  [0xff, 0xff, 0xff, 0xff],
  [0, 0, 0, 0],
  [0x7f, 0xff, 0xff, 0xff],
];

/** Returns `sample` with some bytes changed, removed, duplicated, or spliced in from `other`. */
export function mutate(sample: Uint8Array, other: Uint8Array, prng: Prng): Uint8Array {
  let bytes = [...sample];
  const below = (n: number) => (n === 0 ? 0 : prng.u32() % n);
  const pick = <T>(items: readonly T[]): T => items[below(items.length)] as T;
  for (let left = 1 + below(4); left > 0; left--) {
    const at = below(bytes.length + 1);
    const length = 1 + below(Math.min(64, bytes.length));
    switch (below(7)) {
      case 0:
        bytes[at] = (bytes[at] ?? 0) ^ (1 << below(8));
        break;
      case 1:
        bytes.splice(at, length);
        break;
      case 2:
        bytes.splice(at, 0, ...bytes.slice(at, at + length));
        break;
      case 3:
        bytes.splice(at, 0, ...pick(TOKENS));
        break;
      case 4: {
        const number = pick(NUMBERS);
        bytes.splice(at, number.length, ...number);
        break;
      }
      case 5: {
        const from = below(other.length);
        bytes.splice(at, length, ...other.subarray(from, from + length));
        break;
      }
      default:
        bytes = bytes.slice(0, at);
    }
  }
  return Uint8Array.from(bytes);
}
