import { expect, it } from 'vitest';
import { firstFalseLine } from './transcripts.ts';

const page = { command: 'circlet status', shown: ['epoch 4  256 vnodes', 'storage-0  96.0 KiB  11s'] };

it('output with other figures and further lines agrees with a page', () => {
  expect(firstFalseLine(page, 'epoch 12 8 vnodes\na warning\nstorage-1 1.2 GiB 3m20s\n')).toBeUndefined();
});

it('output with another word, or in another order, contradicts a page', () => {
  expect(firstFalseLine(page, 'epoch 4  256 partitions\nstorage-0  96.0 KiB  11s')).toBe(page.shown[0]);
  expect(firstFalseLine(page, 'storage-0  96.0 KiB  11s\nepoch 4  256 vnodes')).toBe(page.shown[1]);
});
