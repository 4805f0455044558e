import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { isDeeperThan } from './json-body.ts';

const deeper = (text: string, max: number) => isDeeperThan(Buffer.from(text), max);

function depthOf(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  return 1 + Math.max(0, ...Object.values(value).map(depthOf));
}

it('isDeeperThan measures the depth of any JSON, whatever its strings contain', () => {
  fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 6, stringUnit: 'binary' }), (value) => {
      const depth = depthOf(value);
      expect(deeper(JSON.stringify(value), depth)).toBe(false);
      expect(deeper(JSON.stringify(value), depth - 1)).toBe(depth > 0);
    }),
    { numRuns: 500 },
  );
});

it('isDeeperThan ignores brackets inside strings, and handles escaped quotes', () => {
  expect(deeper('["[[[[[["]', 1)).toBe(false);
  expect(deeper(String.raw`["\"[[[[", "\\"]`, 1)).toBe(false);
  expect(deeper(String.raw`["\\", [[1]]]`, 2)).toBe(true);
});

it('isDeeperThan terminates on malformed JSON', () => {
  expect(deeper('"', 1)).toBe(false);
  expect(deeper('"\\', 1)).toBe(false);
  expect(deeper(']]]]', 1)).toBe(false);
  expect(deeper('['.repeat(200_000), 8)).toBe(true);
});
