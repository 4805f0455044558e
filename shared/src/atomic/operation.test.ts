import { describe, expect, it } from 'vitest';
import { EMPTY_VALUE, liveValue, PUT } from '../../testing/atomic.ts';
import type { Propose } from '../protocol/coordinator-node/atomic.ts';
import { VALUE_BYTES_MAX } from '../protocol/limits.ts';
import { runOperation } from './operation.ts';
import { encodePatch } from './patch-codec.ts';
import { RECEIPT_BYTES, RECEIPT_MS } from './receipts.ts';
import type { RegisterValue } from './register.ts';

function run(value: RegisterValue, fields: Partial<Propose> = {}) {
  const request = { ...PUT, ...fields };
  const writer = request.writer ?? `${request.lane}`.padStart(8, 'L');
  return runOperation(value, request, {
    leastRevision: { epoch: 3, count: 0 },
    receiptMs: RECEIPT_MS,
    tag: 'tag-next',
    writer,
  });
}

const increment = (by: number, bounds: { min?: number } = {}): Partial<Propose> => ({
  action: 'patch',
  payload: encodePatch([{ op: 'increment', path: [], by, ...bounds }]),
});
const textOf = ({ content }: RegisterValue) => content && new TextDecoder().decode(content.body);
const countReceipts = ({ receipts }: RegisterValue) => receipts.length / RECEIPT_BYTES;
const writerNumbered = (i: number) => ({ writer: `${i}`.padStart(8, 'w') });
const PLAIN = { sequence: 0 };
const lasting = (lifetimeMs: number) => ({ ...PLAIN, terms: { isNumbered: false, lifetimeMs } });
const aged = (value: RegisterValue, ms: number) => ({ ...value, clockMs: value.clockMs + ms });

/** Returns a value with ten-minute receipts, one from each millisecond. */
function withReceipts(length: number): RegisterValue {
  const receiptAt = (i: number) => run(aged(EMPTY_VALUE, i), writerNumbered(i)).value.receipts;
  const receipts = Buffer.concat(Array.from({ length }, (_, i) => receiptAt(i)));
  return { ...EMPTY_VALUE, clockMs: length, receipts };
}

describe('an operation on an atomic value', () => {
  it.each([
    ['absent', [], 'applied', 'precondition_failed'],
    ['exists', [], 'precondition_failed', 'applied'],
    ['tags', ['other-00', 'tag-0000'], 'precondition_failed', 'applied'],
    ['tags', [], 'precondition_failed', 'precondition_failed'],
  ] as const)(
    'the condition %s %j gives %s on a deleted key and %s on a live one',
    (condition, tags, ...verdicts) => {
      expect([EMPTY_VALUE, liveValue('1')].map((value) => run(value, { condition, tags }).verdict)).toEqual(
        verdicts,
      );
    },
  );

  it('a refused operation leaves the value as it is, but records that it has expired', () => {
    const value = liveValue('1', 2_000);
    expect(run(value, { condition: 'absent', atMs: 1_999 }).value).toBe(value);
    expect(run(value, { condition: 'exists', atMs: 2_000 }).value.content).toBeUndefined();
  });

  it("a patch's TTL applies only when it creates the key, and a put's always", () => {
    const created = run(EMPTY_VALUE, { ...increment(1), ttlSeconds: 5 }).value;
    const later = { sequence: 2, atMs: 3_000, ttlSeconds: 5 };
    expect(run(created, { ...increment(1), ...later }).value.content?.expiresAtMs).toBe(6_000);
    expect(run(created, later).value.content?.expiresAtMs).toBe(8_000);
    const renewed = run(created, { ...increment(1), ...later, atMs: 6_000 }).value;
    expect(textOf(renewed)).toBe('1');
    expect(renewed.content?.expiresAtMs).toBe(11_000);
  });

  it.each([
    ['put', 'no_value', [6_000, undefined, 2_000]],
    ['put', 'no_expiry', [6_000, 6_000, 2_000]],
    ['patch', 'no_expiry', [6_000, 6_000, 2_000]],
  ] as const)(
    'a %s with a TTL if %s makes a new, a permanent and an expiring key end at %j',
    (action, ttlIf, expiries) => {
      const request = { ...(action === 'patch' && increment(1)), ttlIf, ttlSeconds: 5 };
      const values = [EMPTY_VALUE, liveValue('1'), liveValue('1', 2_000)];
      expect(values.map((value) => run(value, request).value.content?.expiresAtMs)).toEqual(expiries);
    },
  );

  it.each([
    [5, 6_000],
    [0, undefined],
  ])('a touch with a TTL of %d changes nothing but the expiry', (ttlSeconds, expiresAtMs) => {
    const before = liveValue('1', 2_000);
    const { verdict, value } = run(before, { action: 'touch', ttlSeconds });
    expect(verdict).toBe('applied');
    expect({ ...value, receipts: before.receipts }).toEqual({
      ...before,
      content: { ...before.content, expiresAtMs },
    });
  });

  it('a touch neither creates a value nor revives an expired one', () => {
    for (const before of [EMPTY_VALUE, liveValue('1', 1_000)])
      expect(run(before, { action: 'touch', ttlSeconds: 5 })).toMatchObject({
        verdict: 'precondition_failed',
        value: EMPTY_VALUE,
      });
  });

  it('a patch may not grow a value beyond the limit, but may change one that is over it', () => {
    const limited = { ...increment(1), valueBytesMax: 2 };
    expect(run(liveValue('99'), limited)).toMatchObject({ verdict: 'value_too_large', detail: 3 });
    expect(textOf(run(liveValue('100'), limited).value)).toBe('101');
  });
});

// @rule 29
describe('receipts (rule 29)', () => {
  it.each([0, -1, Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER])(
    'a repeated increment by %d gets its first result, also after a delete',
    (by) => {
      const request = { ...increment(by), sequence: 2 ** 48 - 1 };
      const first = run(EMPTY_VALUE, request);
      const { value } = run(first.value, { action: 'delete', writer: 'writer-2' });
      const repeat = run(value, request);
      expect(repeat).toMatchObject({ verdict: 'repeated', receipt: first.receipt });
      expect(repeat.value).toEqual(value);
      expect(repeat.receipt?.counter).toEqual(by);
    },
  );

  it('a writer keeps one receipt, and its lower numbers and other content are refused', () => {
    const { value } = run(run(EMPTY_VALUE).value, { sequence: 5 });
    expect(countReceipts(value)).toBe(1);
    expect(run(value, { sequence: 4 }).verdict).toBe('sequence_passed');
    expect(run(value, { sequence: 5, fingerprint: 'diff' }).verdict).toBe('idempotency_mismatch');
  });

  it('the refusal of a retry is repeated to a late attempt whose condition would hold by then', () => {
    const take = increment(-1, { min: 0 });
    const refused = run(liveValue('0'), { ...take, isRetry: true });
    expect(refused.value).toMatchObject({ revision: EMPTY_VALUE.revision, tag: EMPTY_VALUE.tag });
    const restocked = run(refused.value, { writer: 'writer-2' }).value;
    expect(run(restocked, take)).toMatchObject({ verdict: 'out_of_range', detail: 0, value: restocked });
  });

  it("a receipt is dropped after ten minutes of the value's clock, whatever the request's time", () => {
    const { value } = run(EMPTY_VALUE);
    const next = (clockMs: number) => run({ ...value, clockMs }, { writer: 'writer-2', atMs: 1e12 }).value;
    expect([RECEIPT_MS - 1, RECEIPT_MS].map(next).map(countReceipts)).toEqual([2, 1]);
  });

  it.each([
    ['a fresh Idempotency-Key', 2_048, PLAIN],
    ['a receipt of five minutes', 2_048, lasting(300_000)],
    ['a short receipt', 4_096, lasting(15_000)],
    ['a numbered writer through an earlier coordinator', 5_120, { sequence: 1 }],
    ['a writer that counts from 0', 5_120, { ...PLAIN, terms: { isNumbered: true, lifetimeMs: undefined } }],
    ['a lane', 6_144, { writer: undefined }],
  ])('a key refuses %s at %d receipts, but not a known writer', (_, max, request) => {
    expect(run(withReceipts(max - 1), request).verdict).toBe('applied');
    const full = withReceipts(max);
    expect(run(full, request).verdict).toBe('history_full');
    expect(run(full, { ...writerNumbered(7), sequence: 2 }).verdict).toBe('applied');
  });

  it.each([
    ['a fresh Idempotency-Key', 2_500, PLAIN],
    ['a fresh Idempotency-Key', 5_000, PLAIN],
    ['a short receipt', 5_000, lasting(15_000)],
    ['the largest value', 500, { payload: new Uint8Array(VALUE_BYTES_MAX) }],
  ])('the refusal of %s at %d receipts tells exactly when it fits', (_, count, request) => {
    const full = withReceipts(count);
    const { detail = 0 } = run(full, request);
    const verdicts = [detail - 1, detail].map((ms) => run(aged(full, ms), request).verdict);
    expect(verdicts).toEqual(['history_full', 'applied']);
  });

  it('a fresh Idempotency-Key takes the place of an ended receipt, but none that is reserved', () => {
    const verdictAt = (count: number) => run({ ...withReceipts(count), clockMs: RECEIPT_MS }, PLAIN).verdict;
    expect([3_072, 3_073].map(verdictAt)).toEqual(['applied', 'history_full']);
  });

  it.each([0, 30 * 86_400_000])(
    'a short receipt and an earlier long one each end on time, on a key aged %d ms',
    (ms) => {
      const long = run(aged(EMPTY_VALUE, ms), writerNumbered(1)).value;
      const { value } = run(long, lasting(15_000));
      const countAfter = (laterMs: number) =>
        countReceipts(run(aged(value, laterMs), writerNumbered(2)).value) - 1;
      expect([14_999, 15_000, RECEIPT_MS - 1, RECEIPT_MS].map(countAfter)).toEqual([2, 1, 1, 0]);
    },
  );

  it('the first short receipt of a key leaves the earlier receipts in force', () => {
    const { value } = run(run(EMPTY_VALUE).value, { ...writerNumbered(2), ...lasting(1_000) });
    expect(run(value).verdict).toBe('repeated');
  });

  it("a writer's short receipt lasts as long as the one that it replaces", () => {
    const { value } = run(run(EMPTY_VALUE).value, { ...lasting(1_000), sequence: 2 });
    const later = run(aged(value, RECEIPT_MS - 1), writerNumbered(2)).value;
    expect(run(later).verdict).toBe('sequence_passed');
  });

  it('a value of the largest size has room for a hundred receipts, and can be deleted when it is full', () => {
    const payload = new Uint8Array(VALUE_BYTES_MAX + 256);
    let value = EMPTY_VALUE;
    for (let i = 0; i < 120; i++) value = run(value, { ...writerNumbered(i), payload }).value;
    expect(countReceipts(value)).toBe(102);
    expect(run(value, { action: 'delete' }).verdict).toBe('applied');
  });
});
