import { describe, expect, it } from 'vitest';
import { EMPTY_VALUE, liveValue } from '../../testing/atomic.ts';
import type { Propose } from '../protocol/atomic.ts';
import { VALUE_BYTES_MAX } from '../protocol/limits.ts';
import { runOperation } from './operation.ts';
import { encodePatch } from './patch-codec.ts';
import { RECEIPT_BYTES, RECEIPT_MS, RECEIPTS_MAX, RECEIPTS_RESERVE } from './receipts.ts';
import type { RegisterValue } from './register.ts';

const PUT: Propose = {
  id: 1,
  deadlineMs: 0,
  key: new Uint8Array(0),
  promised: undefined,
  rival: undefined,
  unavailable: [],
  action: 'put',
  atMs: 1_000,
  condition: 'none',
  tags: [],
  writer: 'writer-1',
  isRetry: false,
  lane: 0,
  sequence: 1,
  fingerprint: 'same',
  ttlSeconds: 0,
  valueBytesMax: 100,
  headBytes: 0,
  check: 0,
  payload: Uint8Array.of(0x37),
};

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
    expect([textOf(renewed), renewed.content?.expiresAtMs]).toEqual(['1', 11_000]);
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
      expect([repeat.value, repeat.receipt?.counter]).toEqual([value, by]);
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

  it('a key full of receipts refuses new writers, but not known ones, and lanes have a reserve', () => {
    let value = EMPTY_VALUE;
    for (let i = 0; i < RECEIPTS_MAX; i++) value = run(value, writerNumbered(i)).value;
    expect(run(value)).toEqual({ verdict: 'history_full', value });
    for (let lane = 0; lane < RECEIPTS_RESERVE; lane++) value = run(value, { writer: undefined, lane }).value;
    expect(countReceipts(value)).toBe(RECEIPTS_MAX + RECEIPTS_RESERVE);
    expect(run(value, { writer: undefined, lane: RECEIPTS_RESERVE }).verdict).toBe('history_full');
    expect(run(value, { ...writerNumbered(7), sequence: 2 }).verdict).toBe('applied');
    expect(run({ ...value, clockMs: RECEIPT_MS }).verdict).toBe('applied');
  });

  it('a value of the largest size has room for a hundred receipts, and can be deleted when it is full', () => {
    const payload = new Uint8Array(VALUE_BYTES_MAX + 256);
    let value = EMPTY_VALUE;
    for (let i = 0; i < 120; i++) value = run(value, { ...writerNumbered(i), payload }).value;
    expect(countReceipts(value)).toBe(102);
    expect(run(value, { action: 'delete' }).verdict).toBe('applied');
  });
});
