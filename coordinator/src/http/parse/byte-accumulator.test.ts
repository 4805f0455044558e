import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ByteAccumulator } from './byte-accumulator.ts';

it('ByteAccumulator concatenates any chunks and does not modify them', async () => {
  await fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 50 })), (pieces) => {
      const before = pieces.map((piece) => piece.slice());
      const accumulator = new ByteAccumulator();
      for (const piece of pieces) accumulator.add(piece);
      expect(Buffer.from(accumulator.toBytes())).toEqual(Buffer.concat(pieces));
      expect(accumulator.length).toBe(Buffer.concat(pieces).length);
      expect(pieces).toEqual(before);
    }),
  );
});

it('ByteAccumulator puts the chunks behind its prefix, whatever length it expected', async () => {
  const bytes = fc.uint8Array({ maxLength: 50 });
  await fc.assert(
    fc.property(bytes, fc.array(bytes), fc.nat(200), (prefix, pieces, expected) => {
      const accumulator = new ByteAccumulator(expected, prefix);
      for (const piece of pieces) accumulator.add(piece);
      expect(Buffer.from(accumulator.toBytes())).toEqual(Buffer.concat([prefix, ...pieces]));
      expect(accumulator.length).toBe(Buffer.concat(pieces).length);
    }),
  );
});

it('ByteAccumulator stores half a million one-byte chunks in at most twice their size', () => {
  const accumulator = new ByteAccumulator();
  const piece = Uint8Array.of(7);
  for (let i = 0; i < 500_000; i++) accumulator.add(piece);
  const bytes = accumulator.toBytes();
  expect(bytes).toHaveLength(500_000);
  expect(bytes.every((byte) => byte === 7)).toBe(true);
  expect(bytes.buffer.byteLength).toBeLessThanOrEqual(1_000_000);
});
