import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { canonicalJson } from './canonical-json.ts';

it('canonicalJson preserves a value and sorts its keys', async () => {
  await fc.assert(
    fc.property(fc.jsonValue(), (value) => {
      const text = canonicalJson(JSON.parse(JSON.stringify(value)));
      expect(JSON.parse(text)).toEqual(JSON.parse(JSON.stringify(value)));
      expect(canonicalJson(JSON.parse(text))).toBe(text);
    }),
  );
  expect(canonicalJson({ b: [1, { d: null, c: 'x' }], a: undefined, 10: true, 9: 0 })).toBe(
    '{"10":true,"9":0,"b":[1,{"c":"x","d":null}]}',
  );
});

it('canonicalJson refuses a value that JSON cannot represent, at any depth', () => {
  for (const value of [undefined, new Set(), () => 1, Symbol('x'), new Date(0), Number.POSITIVE_INFINITY])
    expect(() => canonicalJson({ list: [value] })).toThrow('cannot be stored as JSON');
});
