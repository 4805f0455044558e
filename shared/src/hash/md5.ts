/**
 * MD5 (RFC 1321), the hash by which Dynamo (SOSP'07, section 4.1) places keys on its ring. It is used only
 * for placement, never for integrity: it has to spread keys evenly, never change, and make it costly to aim
 * many keys at one point. It is implemented here because it must run synchronously in pure code and on
 * runtimes without `node:crypto`.
 */

/** 128 bits as four 32-bit words, most significant first. */
export type Words128 = readonly [number, number, number, number];

// RFC 1321, section 3.4: floor(2^32 * abs(sin(i + 1))), i in radians.
const SINES = new Int32Array(64).map((_, i) => Math.floor(Math.abs(Math.sin(i + 1)) * 2 ** 32) | 0);

const block = new Int32Array(16);

export function md5(message: Uint8Array): Words128 {
  let a = 0x67452301;
  let b = 0xefcdab89 | 0;
  let c = 0x98badcfe | 0;
  let d = 0x10325476;

  const length = message.length;
  const blocks = ((length + 8) >>> 6) + 1;
  for (let n = 0; n < blocks; n++) {
    loadBlock(message, n * 64, n === blocks - 1);
    const a0 = a;
    const b0 = b;
    const c0 = c;
    const d0 = d;
    for (let i = 0; i < 16; i += 4) {
      a = step(a, b, (b & c) | (~b & d), i, i, 7);
      d = step(d, a, (a & b) | (~a & c), i + 1, i + 1, 12);
      c = step(c, d, (d & a) | (~d & b), i + 2, i + 2, 17);
      b = step(b, c, (c & d) | (~c & a), i + 3, i + 3, 22);
    }
    for (let i = 16; i < 32; i += 4) {
      a = step(a, b, (d & b) | (~d & c), i, 5 * i + 1, 5);
      d = step(d, a, (c & a) | (~c & b), i + 1, 5 * i + 6, 9);
      c = step(c, d, (b & d) | (~b & a), i + 2, 5 * i + 11, 14);
      b = step(b, c, (a & c) | (~a & d), i + 3, 5 * i + 16, 20);
    }
    for (let i = 32; i < 48; i += 4) {
      a = step(a, b, b ^ c ^ d, i, 3 * i + 5, 4);
      d = step(d, a, a ^ b ^ c, i + 1, 3 * i + 8, 11);
      c = step(c, d, d ^ a ^ b, i + 2, 3 * i + 11, 16);
      b = step(b, c, c ^ d ^ a, i + 3, 3 * i + 14, 23);
    }
    for (let i = 48; i < 64; i += 4) {
      a = step(a, b, c ^ (b | ~d), i, 7 * i, 6);
      d = step(d, a, b ^ (a | ~c), i + 1, 7 * i + 7, 10);
      c = step(c, d, a ^ (d | ~b), i + 2, 7 * i + 14, 15);
      b = step(b, c, d ^ (c | ~a), i + 3, 7 * i + 21, 21);
    }
    a = (a + a0) | 0;
    b = (b + b0) | 0;
    c = (c + c0) | 0;
    d = (d + d0) | 0;
  }
  return [swap(a), swap(b), swap(c), swap(d)];
}

/** Step `i` of the 64 in RFC 1321, section 3.4. `word` is taken modulo 16. */
function step(a: number, b: number, mix: number, i: number, word: number, shift: number): number {
  const sum = (a + mix + (SINES[i] as number) + (block[word & 15] as number)) | 0;
  return (b + ((sum << shift) | (sum >>> (32 - shift)))) | 0;
}

/** Sixteen little-endian words from `start`, with the 0x80 mark after the message and its bit length at the very end. */
function loadBlock(message: Uint8Array, start: number, last: boolean): void {
  const length = message.length;
  const end = Math.min(length + 1, start + 64);
  for (let i = 0; i < 16; i++) block[i] = 0;
  for (let at = start; at < end; at++) {
    const byte = at < length ? (message[at] as number) : 0x80;
    const i = (at >>> 2) & 15;
    block[i] = (block[i] as number) | (byte << (8 * (at & 3)));
  }
  if (last) {
    block[14] = length << 3;
    block[15] = length >>> 29;
  }
}

function swap(word: number): number {
  return ((word << 24) | ((word << 8) & 0xff0000) | ((word >>> 8) & 0xff00) | (word >>> 24)) >>> 0;
}
