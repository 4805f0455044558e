import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { expect, it } from 'vitest';
import { Journal } from './journal.ts';

it.each([
  { limit: 'entries', keyBytes: 8, writes: 70_000 },
  { limit: 'bytes', keyBytes: 1024, writes: 10_000 },
])(
  'a journal at its limit of $limit drops the oldest writes, and has all after `from`',
  ({ keyBytes, writes }) => {
    const journal = new Journal(0);
    const keyOf = (stamp: number) => String(stamp).padStart(keyBytes, 'k');
    for (let stamp = 1; stamp <= writes; stamp++) journal.add(stamp, keyOf(stamp), '');
    expect(journal.from).toBeGreaterThan(0);
    const firstAfter = (stamp: number) => journal.read({ key: 'k', isPrefix: true }, stamp).keys[0]?.key;
    for (const stamp of [0, journal.from])
      expect(latin1(firstAfter(stamp) ?? new Uint8Array(0))).toBe(keyOf(journal.from + 1));
  },
);

it('a read that finds nothing stops after a bounded number of entries, and says where', () => {
  const journal = new Journal(0);
  for (let stamp = 1; stamp <= 10_000; stamp++) journal.add(stamp, stamp === 8_193 ? 'rare' : 'other', '');
  const range = { key: 'rare', isPrefix: false };
  expect(journal.read(range, 0)).toEqual({ keys: [], stoppedAt: 8_192 });
  expect(journal.read(range, 8_192)).toMatchObject({ keys: { length: 1 }, stoppedAt: undefined });
});
