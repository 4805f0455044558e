import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { isDeeperThan, withoutSpace } from './json-body.ts';

function depthOf(value: unknown): number {
  if (typeof value !== 'object' || value === null) return 0;
  return 1 + Math.max(0, ...Object.values(value).map(depthOf));
}

it('isDeeperThan measures the depth of any JSON, whatever its strings contain', async () => {
  await fc.assert(
    fc.property(fc.jsonValue({ maxDepth: 6, stringUnit: 'binary' }), (value) => {
      const depth = depthOf(value);
      expect(isDeeperThan(JSON.stringify(value), depth)).toBe(false);
      expect(isDeeperThan(JSON.stringify(value), depth - 1)).toBe(depth > 0);
    }),
    { numRuns: 500 },
  );
});

it('isDeeperThan ignores brackets inside strings, and handles escaped quotes', () => {
  expect(isDeeperThan('["[[[[[["]', 1)).toBe(false);
  expect(isDeeperThan(String.raw`["\"[[[[", "\\"]`, 1)).toBe(false);
  expect(isDeeperThan(String.raw`["\\", [[1]]]`, 2)).toBe(true);
});

it('isDeeperThan terminates on malformed JSON', () => {
  expect(isDeeperThan('"', 1)).toBe(false);
  expect(isDeeperThan('"\\', 1)).toBe(false);
  expect(isDeeperThan(']]]]', 1)).toBe(false);
  expect(isDeeperThan('['.repeat(200_000), 8)).toBe(true);
});

it('withoutSpace removes the indentation of any JSON, and keeps the spaces in its strings', async () => {
  const text = fc.string({ unit: fc.constantFrom(' ', '\\', '"', 'é', '\n') });
  await fc.assert(
    fc.property(fc.array(fc.oneof(text, fc.jsonValue({ maxDepth: 2 }))), (value) => {
      const compact = withoutSpace(JSON.stringify(value, null, '\t \r'));
      expect(new TextDecoder().decode(compact)).toBe(JSON.stringify(value));
    }),
  );
});
