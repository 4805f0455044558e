import { CircletError, type KeyPage, type RawClient } from '@circlet/client/index.ts';
import { expect, test, vi } from 'vitest';
import { ListAhead } from './list-ahead.ts';

const BUCKETS = Array.from({ length: 20 }, (_, i) => `b${i}`);
const pageOf = (bucket: string, complete = true): KeyPage =>
  ({ keys: [bucket], complete }) as unknown as KeyPage;

function setup() {
  const keyPage = vi.fn<RawClient['keyPage']>(async (bucket) => pageOf(bucket));
  const ahead = new ListAhead({ keyPage });
  ahead.expect(BUCKETS);
  return { ahead, keyPage, requested: () => keyPage.mock.calls.map(([bucket]) => bucket) };
}

test('eight buckets are listed ahead, and none twice', async () => {
  const { ahead, requested } = setup();
  await ahead.keyPage('b0');
  expect(requested()).toEqual(BUCKETS.slice(0, 9));
  for (const bucket of BUCKETS.slice(1)) expect(await ahead.keyPage(bucket)).toEqual(pageOf(bucket));
  expect(requested()).toEqual(BUCKETS);
});

test('a page that failed or was incomplete ahead of its turn is requested again', async () => {
  const { ahead, keyPage } = setup();
  keyPage
    .mockResolvedValueOnce(pageOf('b0'))
    .mockRejectedValueOnce(new CircletError('Too many requests.', { code: 'overloaded' }))
    .mockResolvedValueOnce(pageOf('b2', false));
  for (const bucket of BUCKETS) expect(await ahead.keyPage(bucket)).toEqual(pageOf(bucket));
});

test('a page of ordinary keys never stands in for one of atomic keys', async () => {
  const { ahead, keyPage } = setup();
  await ahead.keyPage('b0');
  keyPage.mockResolvedValueOnce(pageOf('atomic'));
  expect(await ahead.keyPage('b1', { atomic: true })).toEqual(pageOf('atomic'));
});

test('the end of the command aborts the requests that went ahead', async () => {
  const { ahead, keyPage } = setup();
  await ahead.keyPage('b0');
  ahead[Symbol.dispose]();
  expect(keyPage.mock.lastCall?.[1]?.signal?.aborted).toBe(true);
});
