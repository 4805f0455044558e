import { expect, it } from 'vitest';
import { withMissingStores } from './missing-stores.ts';

const events = [{ process: 'storage-0', kind: 'store_missing' }] as never;

it.each([
  ['disk_full', 'store_missing'],
  ['not_ready', 'store_missing'],
  ['down', 'down'],
])('a node whose files are missing and whose obstacle is %s is blamed as %s', (obstacle, blamed) => {
  const [node] = withMissingStores([{ name: 'storage-0', diskFull: true, obstacle }], events);
  expect(node?.obstacle).toBe(blamed);
});
