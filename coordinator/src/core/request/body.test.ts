import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { decodeBody, encodeBody } from './body.ts';

const latin1 = fc.string({
  unit: fc.integer({ min: 0, max: 255 }).map((c) => String.fromCharCode(c)),
  maxLength: 300,
});
const bodies = fc.record({
  contentType: latin1,
  meta: fc.array(fc.tuple(latin1, latin1), { maxLength: 5 }),
  value: fc.uint8Array({ maxLength: 500 }),
});

/** Whether the bytes either decode or throw a DecodeError. */
const decodesOrRejects = (bytes: Uint8Array) => {
  try {
    return decodeBody(bytes) !== undefined;
  } catch (error) {
    return error instanceof DecodeError;
  }
};

describe('body encoding', () => {
  it('a body survives encoding and decoding', async () => {
    await fc.assert(
      fc.property(bodies, (body) => {
        expect(decodeBody(encodeBody(body))).toEqual(body);
      }),
    );
  });

  it('a body may have an empty value, content type and metadata', () => {
    const empty = { contentType: '', meta: [], value: new Uint8Array(0) };
    expect(decodeBody(encodeBody(empty))).toEqual(empty);
  });

  it('truncated or arbitrary bytes decode to a body or throw a DecodeError', async () => {
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 40 }), decodesOrRejects));
    expect(() => decodeBody(new Uint8Array(0))).toThrow(DecodeError);
    expect(() => decodeBody(Uint8Array.of(2, 0, 0))).toThrow('unknown body version 2');
    expect(() => decodeBody(Uint8Array.of(1, 200))).toThrow(DecodeError);
  });
});
