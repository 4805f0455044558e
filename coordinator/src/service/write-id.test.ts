import { SEQUENCE_MAX, sequenceOf, sourceOf } from '@circlet/shared/causality/write-id.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { describe, expect, it } from 'vitest';
import { checkedIdempotency, type KeyedWrite, keyedWriteId } from './write-id.ts';

const keyOf = (bucket: string, key: string) => fullKey(Buffer.from(bucket), Buffer.from(key));

const WRITE: KeyedWrite = {
  principal: 'anonymous',
  key: keyOf('b', 'k'),
  method: 'PUT',
  idempotency: { key: 'order-17', sequence: undefined },
  body: Buffer.from('body'),
  ttlSeconds: undefined,
  context: 'token',
  etags: undefined,
};

const keyed = (change: Partial<KeyedWrite> = {}) => keyedWriteId({ ...WRITE, ...change });

describe('sequenced write ids', () => {
  const numbered = (sequence: number, change: Partial<KeyedWrite> = {}) =>
    keyed({ idempotency: { key: 'worker-7', sequence }, ...change });

  it("a writer's puts and deletes share one writer id, which differs between principals", () => {
    const writer = sourceOf(numbered(1));
    expect(sourceOf(numbered(2, { method: 'DELETE' }))).toBe(writer);
    expect(sourceOf(numbered(1, { principal: 'other' }))).not.toBe(writer);
    expect(sequenceOf(numbered(SEQUENCE_MAX))).toBe(SEQUENCE_MAX);
  });

  it('a sequenced write id depends on the content and the method', () => {
    const ids = [numbered(1), numbered(1, { body: Buffer.from('other') }), numbered(1, { method: 'DELETE' })];
    expect(new Set(ids).size).toBe(3);
  });

  it('a sequence must be a whole number in range, and needs an Idempotency-Key', () => {
    expect(checkedIdempotency('w', '0')).toEqual({ key: 'w', sequence: 0 });
    expect(checkedIdempotency('w', SEQUENCE_MAX)).toEqual({ key: 'w', sequence: SEQUENCE_MAX });
    for (const bad of ['', '-1', '1.5', '1e3', '1, 2', SEQUENCE_MAX + 1])
      expect(() => checkedIdempotency('w', bad)).toThrow('invalid_parameter');
    expect(() => checkedIdempotency(undefined, '1')).toThrow('invalid_parameter');
  });
});

describe('keyed write ids', () => {
  it('a keyed write id equals that of release 0.1, so a retry across an upgrade is one write', () => {
    expect(Buffer.from(keyed(), 'latin1').toString('hex')).toBe('33e06940496a8f549f58bbfa57d8a552');
  });

  it('the same write always gets the same 16-byte id', () => {
    expect(keyed()).toBe(keyed());
    expect(keyed()).toHaveLength(16);
    expect(Buffer.from(keyed(), 'latin1').toString('latin1')).toBe(keyed());
  });

  // @rule 2
  it.each<[string, Partial<KeyedWrite>]>([
    ['body, type or metadata', { body: Buffer.from('other') }],
    ['context', { context: 'other' }],
    ['no context', { context: undefined }],
    ['If-Match', { etags: ['"a"'] }],
  ])(
    'a different %s changes only the second part of the write id, so the lead can detect it',
    (_, change) => {
      expect(keyed(change).slice(0, 8)).toBe(keyed().slice(0, 8));
      expect(keyed(change).slice(8)).not.toBe(keyed().slice(8));
    },
  );

  // @rule 2
  it.each<[string, string]>([
    ['key', keyed({ key: keyOf('b', 'k2') })],
    ['bucket', keyed({ key: keyOf('bk', '') })],
    ['method', keyed({ method: 'DELETE' })],
    ['Idempotency-Key', keyed({ idempotency: { key: 'order-18', sequence: undefined } })],
    ['principal', keyed({ principal: 'other' })],
  ])('a different %s changes the first part of the write id', (_, other) => {
    expect(other.slice(0, 8)).not.toBe(keyed().slice(0, 8));
  });

  it('a write id depends on the boundaries between its inputs', () => {
    expect(keyed({ body: Buffer.from('ab'), context: 'c' })).not.toBe(
      keyed({ body: Buffer.from('a'), context: 'bc' }),
    );
  });
});

it('an Idempotency-Key is 1 to 128 visible ASCII characters', () => {
  for (const good of ['a', '!~', 'x'.repeat(128), undefined])
    expect(checkedIdempotency(good, undefined)?.key).toBe(good);
  for (const bad of ['', ' ', 'a b', 'x'.repeat(129), 'é', 'a\n', '\t']) {
    expect(() => checkedIdempotency(bad, undefined)).toThrow('invalid_parameter');
  }
});
