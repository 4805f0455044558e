import { sipKey } from '@circlet/shared/hash/siphash.ts';
import { describe, expect, it } from 'vitest';
import { etagOf } from './etag.ts';

const KEY = sipKey(new Uint8Array(16).fill(1));
const id = (letter: string) => letter.repeat(16);

describe('ETags', () => {
  // @rule 17
  it('an ETag depends on every write id, but not on their order', () => {
    expect(etagOf(KEY, [id('a'), id('b')])).toBe(etagOf(KEY, [id('b'), id('a')]));
    expect(new Set([[], [id('a')], [id('b')], [id('a'), id('b')]].map((ids) => etagOf(KEY, ids))).size).toBe(
      4,
    );
  });

  it('an ETag is quoted hex and depends on the cluster key', () => {
    expect(etagOf(KEY, [id('a')])).toMatch(/^"[0-9a-f]{32}"$/);
    expect(etagOf(sipKey(new Uint8Array(16).fill(2)), [id('a')])).not.toBe(etagOf(KEY, [id('a')]));
  });

  it('computing an ETag does not modify the list of write ids', () => {
    const ids = Object.freeze([id('b'), id('a')]);
    expect(() => etagOf(KEY, ids)).not.toThrow();
  });
});
