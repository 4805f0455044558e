import type { Sibling } from '@circlet/client/index.ts';
import { describe, expect, it } from 'vitest';
import { convert, draftOf, EMPTY_DRAFT, versionOf } from './draft.ts';

function sibling(latin1: string, fields: Partial<Sibling> = {}): Sibling {
  const value = Uint8Array.from(Buffer.from(latin1, 'latin1'));
  const unknown = { etag: undefined, lastModified: undefined, ttlSeconds: undefined };
  return { value, deleted: false, contentType: 'application/json', meta: {}, ...unknown, ...fields };
}

describe('a draft of a value', () => {
  it.each([
    ['CRLF', 'a\r\nb\r\n', 'text'],
    ['mixed line breaks', 'a\r\nb\n', 'file'],
    ['a lone CR', 'a\rb', 'file'],
    ['a byte order mark', '\xef\xbb\xbfa', 'text'],
    ['bytes that are not UTF-8', '\xff\x00', 'file'],
    ['nothing', '', 'text'],
  ])('an untouched draft of %s stores the same bytes, also by way of hex', (_, bytes, as) => {
    const stored = sibling(bytes);
    const draft = draftOf(stored, 0);
    expect(draft.content.as).toBe(as);
    expect(versionOf(draft, [stored], 0).value).toEqual(stored.value);
    expect(versionOf({ ...draft, content: convert(draft.content, 'hex') }, [stored], 0).value).toEqual(
      stored.value,
    );
  });

  it('untouched metadata keeps its bytes, with colons, empty values, no-break spaces and either encoding', () => {
    const meta = { a: 'b: c', empty: '', wide: '\xa0x\xa0', latin: 'Zo\xeb', utf: 'Zo\xc3\xab' };
    const stored = sibling('1', { meta });
    const draft = draftOf(stored, 0);
    expect(draft.meta).toContain('latin: Zoë\nutf: Zoë');
    expect(versionOf(draft, [stored], 0).meta).toEqual(meta);
  });

  it("an untouched TTL keeps the expiry, and a value without one does not get the bucket's", () => {
    const expiring = draftOf(sibling('1', { ttlSeconds: 100 }), 0);
    expect(versionOf(expiring, [], 30_000).ttlSeconds).toBe(70);
    expect(versionOf(draftOf(sibling('1'), 0), [], 30_000).ttlSeconds).toBe(0);
    expect(versionOf(EMPTY_DRAFT, [], 0).ttlSeconds).toBeUndefined();
  });

  it.each([99_000, 500_000])('after %d ms of 100 s, only a typed TTL is stored, and as typed', (nowMs) => {
    const expiring = draftOf(sibling('1', { ttlSeconds: 100 }), 0);
    expect(() => versionOf(expiring, [], nowMs)).toThrow('needs a new TTL');
    expect(versionOf({ ...expiring, ttl: '100' }, [], nowMs)).toMatchObject({
      ttlSeconds: 100,
      keepsExpiry: false,
    });
  });

  it.each([
    [{ ttl: '1h' }, 'whole number'],
    [{ ttl: '999999999' }, 'at most 3,660 days'],
    [{ contentType: 'text/日本' }, 'Use ASCII'],
    [{ meta: 'größe: 1' }, 'cannot be a name'],
    [{ meta: 'a: \u0007' }, 'control character'],
    [{ meta: 'no colon' }, 'name: value'],
    [{ meta: 'a: 1\nA: 2' }, 'twice'],
    [{ content: { as: 'hex', text: 'abc' } } as const, 'pairs'],
  ])('a draft with %j is refused', (fields, reason) => {
    expect(() => versionOf({ ...EMPTY_DRAFT, ...fields }, [], 0)).toThrow(reason);
  });

  it('the limit on metadata counts bytes', () => {
    const draft = { ...EMPTY_DRAFT, meta: `a: ${'é'.repeat(2_048)}` };
    expect(() => versionOf(draft, [], 0)).toThrow('at most 4 KiB');
  });
});
