import { expect, it } from 'vitest';
import { at } from '../../../testing/store-conformance.ts';
import { ScanStops } from './scan-stops.ts';
import type { Locator } from './store.ts';

it('after any number of deletes, a few thousand stops lie as densely as the deletes did', () => {
  const stops = new ScanStops(undefined, 8);
  const DELETES = 300_000;
  // The first half lies densely at the start of the ring.
  const prefixOf = (i: number) => (i < DELETES / 2 ? i : 1_000 * i);
  for (let i = 0; i < DELETES; i++) stops.onDelete('rows', at(prefixOf(i), 'k'), 1);
  expect(stops.saved.rows.length).toBeLessThanOrEqual(8_192);
  const passed: number[] = [];
  const indexOf = ({ prefix }: Locator) => (prefix < DELETES ? prefix : prefix / 1_000);
  for (let after = at(0, 'k'); ;) {
    const { stoppedAt } = stops.scanWithin('rows', after, { entries: 1, bytes: 1 }, () => ({
      entries: [],
      isAll: true,
    }));
    passed.push((stoppedAt === undefined ? DELETES : indexOf(stoppedAt)) - indexOf(after));
    if (stoppedAt === undefined) break;
    after = stoppedAt;
  }
  expect(Math.max(...passed)).toBeLessThan(DELETES / 1_000);
});
