import { type Context, contextSchema, emptyContext } from '@circlet/shared/causality/context.ts';
import { Writer } from '@circlet/shared/codec/bytes.ts';
import { siphash, sipKey } from '@circlet/shared/hash/siphash.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CONTEXT_KEYS } from '../../testing/app.ts';
import { ContextTokens, TOKEN_BYTES_MAX } from './context-token.ts';
import { Refused } from './problems.ts';

const keyOf = (bucket: string, key: string) => fullKey(Buffer.from(bucket), Buffer.from(key));
const KEY = keyOf('b', 'k');

const tokens = (options: Partial<ConstructorParameters<typeof ContextTokens>[0]> = {}) =>
  new ContextTokens({ clusterId: 'test', contextKeys: CONTEXT_KEYS, signWith: 'k1', ...options });

function reasonOf(accept: () => unknown): string | undefined {
  try {
    accept();
  } catch (error) {
    if (error instanceof Refused) return `${error.problem.code} ${error.problem.reason}`;
    throw error;
  }
  return undefined;
}

const CONTEXT: Context = {
  history: {
    actors: ['node-1.AAAAAAAAAAA.1', 'node-2.BBBBBBBBBBB.1'],
    ranges: [
      [1, 7],
      [2, 2, 4, 9],
    ],
  },
  writes: [
    { writeId: 'aaaaaaaaaaaaaaaa', singleAttempt: true },
    { writeId: '\x00\xff34567890123456', singleAttempt: false },
  ],
};

it('an accepted context does not change when other tokens are issued and accepted', () => {
  const shared = tokens();
  const accepted = shared.accept(KEY, shared.issue(KEY, CONTEXT) ?? '');
  const other = keyOf('b', 'k'.repeat(1024));
  shared.accept(other, shared.issue(other, emptyContext) ?? '');
  expect(accepted).toMatchObject(CONTEXT);
});

/** Returns a correctly signed token with arbitrary content. */
function signed(body: Uint8Array, { keyId = 'k1', version = 2 } = {}): string {
  const writer = new Writer();
  writer.u8(4);
  writer.latin1('test');
  writer.varint(KEY.length);
  writer.bytes(KEY);
  const start = writer.size;
  writer.u8(version);
  writer.u8(keyId.length);
  writer.latin1(keyId);
  writer.bytes(body);
  writer.bytes(siphash(CONTEXT_KEYS.get(keyId) ?? sipKey(new Uint8Array(16)), writer.view()));
  return Buffer.from(writer.finish().subarray(start)).toString('base64url');
}

function bytesOf(write: (writer: Writer) => void): Uint8Array {
  const writer = new Writer();
  write(writer);
  return writer.finish();
}

const manyWrites = (n: number) =>
  Array.from({ length: n }, (_, i) => ({ writeId: `${i}`.padStart(16, '0'), singleAttempt: false }));

describe('context tokens', () => {
  it('a token decodes to the context that it was issued for', () => {
    const token = tokens().issue(KEY, CONTEXT) ?? '';
    expect(tokens().accept(KEY, token)).toEqual(CONTEXT);
    expect(tokens().accept(KEY, tokens().issue(KEY, emptyContext) ?? '')).toEqual(emptyContext);
  });

  it('a token has the documented layout', () => {
    const writer = new Writer();
    contextSchema.write(writer, CONTEXT);
    expect(tokens().issue(KEY, CONTEXT)).toBe(signed(writer.finish()));
  });

  it('a token with any one bit changed is rejected', () => {
    const token = Buffer.from(tokens().issue(KEY, CONTEXT) ?? '', 'base64url');
    for (let bit = 0; bit < token.length * 8; bit++) {
      const changed = Buffer.from(token);
      changed[bit >> 3] = (changed[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      expect(reasonOf(() => tokens().accept(KEY, changed.toString('base64url')))).toMatch(
        /^invalid_context /,
      );
    }
  });

  it('a token with any one character changed is rejected, even if it decodes to the same bytes', () => {
    // Lengths that leave 0, 2 and 4 spare bits in the last character.
    for (const id of ['k', 'k1', 'k12']) {
      const issuer = tokens({ contextKeys: new Map([[id, sipKey(new Uint8Array(16))]]), signWith: id });
      const token = issuer.issue(KEY, CONTEXT) ?? '';
      const accepted = Array.from(token).flatMap((own, at) =>
        Array.from('ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_+/= .')
          .filter((other) => other !== own)
          .map((other) => token.slice(0, at) + other + token.slice(at + 1))
          .filter((changed) => reasonOf(() => issuer.accept(KEY, changed)) === undefined),
      );
      expect(accepted).toEqual([]);
    }
  });

  it('a truncated or extended token is rejected', () => {
    const token = tokens().issue(KEY, CONTEXT) ?? '';
    for (let at = 0; at < token.length; at++) {
      expect(reasonOf(() => tokens().accept(KEY, token.slice(0, at)))).toMatch(/^invalid_context /);
    }
    for (const more of ['A', 'AA', '=', '==', ' ', '\n', `, ${token}`, token]) {
      expect(reasonOf(() => tokens().accept(KEY, token + more))).toMatch(/^invalid_context /);
    }
  });

  it('a token is valid only for its own key', async () => {
    await fc.assert(
      fc.property(fc.string({ minLength: 1 }), fc.string({ minLength: 1 }), (bucket, key) => {
        fc.pre(bucket !== 'b' || key !== 'k');
        const token = tokens().issue(keyOf('b', 'k'), CONTEXT) ?? '';
        expect(reasonOf(() => tokens().accept(keyOf(bucket, key), token))).toBe('invalid_context forged');
      }),
    );
    // The same bytes, split differently between bucket and key.
    const token = tokens().issue(keyOf('ab', 'c'), CONTEXT) ?? '';
    expect(reasonOf(() => tokens().accept(keyOf('a', 'bc'), token))).toBe('invalid_context forged');
  });

  it('a token is valid only for its own cluster, even if another shares the secret', () => {
    const token = tokens({ clusterId: 'other' }).issue(KEY, CONTEXT) ?? '';
    expect(reasonOf(() => tokens().accept(KEY, token))).toBe('invalid_context forged');
  });

  it('a token made without the secret is rejected', async () => {
    const stranger = tokens({ contextKeys: new Map([['k1', sipKey(new Uint8Array(16).fill(9))]]) });
    expect(reasonOf(() => tokens().accept(KEY, stranger.issue(KEY, CONTEXT) ?? ''))).toBe(
      'invalid_context forged',
    );
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        expect(reasonOf(() => tokens().accept(KEY, Buffer.from(bytes).toString('base64url')))).toMatch(
          /^invalid_context/,
        );
      }),
    );
    await fc.assert(
      fc.property(fc.string({ unit: 'binary' }), (text) => {
        expect(reasonOf(() => tokens().accept(KEY, text))).toMatch(/^invalid_context/);
      }),
    );
  });
});

describe('context keys', () => {
  // @rule 18
  it('every context key verifies while only one signs, so keys can be rotated without a gap', () => {
    const old = tokens({ signWith: 'k1' }).issue(KEY, CONTEXT) ?? '';
    const fresh = tokens({ signWith: 'k2' }).issue(KEY, CONTEXT) ?? '';
    for (const token of [old, fresh]) {
      expect(tokens({ signWith: 'k1' }).accept(KEY, token)).toEqual(CONTEXT);
      expect(tokens({ signWith: 'k2' }).accept(KEY, token)).toEqual(CONTEXT);
    }
    const k1 = CONTEXT_KEYS.get('k1') ?? sipKey(new Uint8Array(16));
    const onlyOld = tokens({ contextKeys: new Map([['k1', k1]]) });
    expect(onlyOld.accept(KEY, old)).toEqual(CONTEXT);
    expect(reasonOf(() => onlyOld.accept(KEY, fresh))).toBe('invalid_context unknown_key');
  });

  it('the signing key must be among the context keys', () => {
    expect(() => tokens({ signWith: 'k9' })).toThrow(RangeError);
  });
});

describe('signed tokens with invalid content', () => {
  it.each<[string, Uint8Array]>([
    ['nothing', new Uint8Array(0)],
    ['a claim of 2^40 actors', bytesOf((writer) => writer.varint(2 ** 40))],
    [
      'a counter of 2^63',
      bytesOf((writer) => {
        writer.varint(1);
        writer.varint(20);
        writer.latin1('node-1.AAAAAAAAAAA.1');
        writer.varint(1);
        writer.bytes(Uint8Array.from([...Array<number>(9).fill(0x80), 0x01]));
        writer.varint(0);
        writer.varint(0);
      }),
    ],
    ['trailing bytes', bytesOf((writer) => (contextSchema.write(writer, CONTEXT), writer.u8(0)))],
  ])('a signed token with %s is rejected as malformed', (_, bytes) => {
    expect(reasonOf(() => tokens().accept(KEY, signed(bytes)))).toBe('invalid_context malformed');
  });

  it('a signed token of another version is rejected', () => {
    const bytes = bytesOf((writer) => contextSchema.write(writer, CONTEXT));
    expect(reasonOf(() => tokens().accept(KEY, signed(bytes, { version: 1 })))).toBe(
      'invalid_context malformed',
    );
  });

  it('a token too large for a header is neither accepted nor issued', () => {
    const actors = Array.from({ length: 10_000 }, (_, i) => `node.AAAAAAAAAAA.${i.toString(36)}`).toSorted();
    const large: Context = { history: { actors, ranges: actors.map(() => [1, 1]) }, writes: [] };
    const bytes = bytesOf((writer) => contextSchema.write(writer, large));
    expect(reasonOf(() => tokens().accept(KEY, signed(bytes)))).toBe('invalid_context malformed');
    expect(tokens().issue(KEY, large)).toBeUndefined();
  });
});

it('tokens are issued up to the size that fits request headers, and no larger', () => {
  const sizes = Array.from(
    { length: 800 },
    (_, n) => tokens().issue(KEY, { ...emptyContext, writes: manyWrites(n) })?.length,
  );
  const largest = Math.max(...sizes.map((size) => size ?? 0));
  expect(largest).toBeLessThanOrEqual((TOKEN_BYTES_MAX * 4) / 3);
  expect(largest).toBeGreaterThan((TOKEN_BYTES_MAX * 4) / 3 - 40);
  expect(sizes.at(-1)).toBeUndefined();
  const token = tokens().issue(KEY, { ...emptyContext, writes: manyWrites(500) }) ?? '';
  expect(tokens().accept(KEY, token).writes).toHaveLength(500);
});
