import { splitKey } from '@circlet/shared/ring/key.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { keyInPath, keyOfText } from './key-path.ts';
import { Refused } from '../../service/problems.ts';

const PREFIX = '/v1/kv/';

function parsed(path: string): { bucket: string; key: string } {
  const { bucket, key } = splitKey(keyInPath(PREFIX + path, PREFIX));
  return { bucket: Buffer.from(bucket).toString(), key: Buffer.from(key).toString() };
}

function reasonOf(read: () => unknown): string | undefined {
  try {
    read();
  } catch (error) {
    if (error instanceof Refused) return `${error.problem.code} ${error.problem.reason}`;
    throw error;
  }
  return undefined;
}

const escaped = (bytes: Uint8Array) =>
  [...bytes].map((byte) => `%${byte.toString(16).padStart(2, '0')}`).join('');

/** A valid bucket or key: no NUL, no dot segment, and within its limit. */
const name = (maxBytes: number) =>
  fc
    .string({ unit: 'binary', minLength: 1, maxLength: 60 })
    .filter(
      (text) => !text.includes('\0') && text !== '.' && text !== '..' && Buffer.byteLength(text) <= maxBytes,
    );

describe('a key in a path', () => {
  it('a key in a path is decoded byte for byte, however it is escaped', async () => {
    await fc.assert(
      fc.property(name(128), name(1024), fc.boolean(), (bucket, key, everyByte) => {
        const encode = everyByte ? (text: string) => escaped(Buffer.from(text)) : encodeURIComponent;
        expect(parsed(`${encode(bucket)}/${encode(key)}`)).toEqual({ bucket, key });
      }),
      { numRuns: 1_000 },
    );
  });

  it("a key in a path equals the same key in a batch's JSON", async () => {
    await fc.assert(
      fc.property(name(128), name(1024), (bucket, key) => {
        const path = `${PREFIX}${encodeURIComponent(bucket)}/${encodeURIComponent(key)}`;
        expect(keyInPath(path, PREFIX)).toEqual(new Uint8Array(keyOfText(bucket, key)));
      }),
    );
  });

  it('a key may contain a slash or an emoji, and Unicode forms are not normalized', () => {
    expect(parsed('b/a%2Fb').key).toBe('a/b');
    expect(parsed('b/%F0%9F%98%80').key).toBe('😀');
    const nfc = parsed('b/%C3%A9').key;
    const nfd = parsed('b/e%CC%81').key;
    expect(nfc.normalize()).toBe(nfd.normalize());
    expect(nfc).not.toBe(nfd);
  });

  it("a key's plus signs stay plus signs, and escapes are decoded once, in either case", () => {
    expect(parsed('b/a+b%2b').key).toBe('a+b+');
    expect(parsed('b/%25ff').key).toBe('%ff');
    expect(parsed('b/%6b%6B').key).toBe('kk');
  });

  it('the length limits of buckets and keys count bytes', () => {
    const longest = '%C3%A9'.repeat(512);
    expect(Buffer.byteLength(parsed(`${'b'.repeat(128)}/${longest}`).key)).toBe(1024);
    expect(reasonOf(() => parsed(`b/${longest}x`))).toBe('invalid_key too_long');
    expect(reasonOf(() => parsed(`${'b'.repeat(129)}/k`))).toBe('invalid_key too_long');
  });

  it.each([
    ['b/', 'empty'],
    ['/k', 'empty'],
    ['b', 'missing'],
    ['', 'missing'],
    ['b/.', 'dot_segment'],
    ['b/..', 'dot_segment'],
    ['b/%2e', 'dot_segment'],
    ['b/%2E.', 'dot_segment'],
    ['../k', 'dot_segment'],
    ['b/a/c', 'slash'],
    ['b/a/', 'slash'],
    ['b/%00', 'nul'],
    ['b/a%00b', 'nul'],
    ['%00/k', 'nul'],
    ['b/%ff', 'not_utf8'],
    ['b/%C3', 'not_utf8'],
    ['b/%C0%AF', 'not_utf8'],
    ['b/%ED%A0%80', 'not_utf8'],
    ['%ff/k', 'not_utf8'],
    ['b/%', 'bad_escape'],
    ['b/%4', 'bad_escape'],
    ['b/%zz', 'bad_escape'],
    ['b%2/k', 'bad_escape'],
    ['b/a#c', 'bad_escape'],
    ['b/é', 'bad_escape'],
  ])('the path %s is rejected as %s', (path, reason) => {
    expect(reasonOf(() => parsed(path))).toBe(`invalid_key ${reason}`);
  });

  it('an invalid escape does not alias the key with the same text', () => {
    // A lenient decoder would read the byte 0xff as the text "%ff".
    expect(parsed('b/%25ff').key).toBe('%ff');
    expect(reasonOf(() => parsed('b/%ff'))).toBeDefined();
  });
});

describe('a key in JSON', () => {
  it.each([
    ['', 'k', 'empty'],
    ['b', '', 'empty'],
    ['b', '.', 'dot_segment'],
    ['b', '..', 'dot_segment'],
    ['b', 'a\0', 'nul'],
    ['b', '\ud800', 'not_utf8'],
    ['b', 'k'.repeat(1025), 'too_long'],
    ['é'.repeat(65), 'k', 'too_long'],
  ])('the bucket %j with the key %j is rejected as %s', (bucket, key, reason) => {
    expect(reasonOf(() => keyOfText(bucket, key))).toBe(`invalid_key ${reason}`);
  });
});
