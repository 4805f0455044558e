import { expect, test } from 'vitest';
import type { ChangeStatus } from '@circlet/shared/api/changes.ts';
import { FillProgress, fillTable } from './fill-progress.ts';

const MIB = 1024 * 1024;
const move = (left: number, bytes: number, waitsFor: string[] = []): ChangeStatus => ({
  epoch: 8,
  phase: 'filling',
  waitsFor,
  full: ['n4'],
  transfers: [],
  later: 1_200,
  nodes: [{ name: 'n4', status: 'alive', left, of: 1_000, bytes }],
});

test('the rate and ETA of a move are computed over the last 20 seconds', () => {
  const progress = new FillProgress();
  // Per second: 1 vnode and 1 MiB at first, 10 vnodes and 4 MiB from second 30, and 12 MiB from second 40.
  const bytesAt = (s: number) =>
    (Math.min(s, 30) + Math.max(0, Math.min(s, 40) - 30) * 4 + Math.max(0, s - 40) * 12) * MIB;
  const leftAt = (s: number) => 1_000 - Math.min(s, 30) - Math.max(0, s - 30) * 10;
  for (let s = 0; s < 50; s++) progress.at(s * 1_000, move(leftAt(s), bytesAt(s)));
  expect(progress.at(50_000, move(leftAt(50), bytesAt(50)))).toMatchObject([
    { left: 770, bytesPerSecond: 8 * MIB, etaMs: 77_000 },
  ]);
});

test('the rate of a node starts afresh when its counters are reset', () => {
  const progress = new FillProgress();
  progress.at(0, move(1_000, 5 * MIB));
  progress.at(1_000, move(900, 6 * MIB));
  expect(progress.at(2_000, move(900, 0))).toMatchObject([{ bytesPerSecond: undefined, etaMs: undefined }]);
  expect(progress.at(3_000, move(800, MIB))).toMatchObject([{ bytesPerSecond: MIB, etaMs: 8_000 }]);
});

test('a node that makes no progress has no ETA', () => {
  const progress = new FillProgress();
  progress.at(0, move(500, MIB));
  expect(progress.at(1_000, move(500, MIB))).toMatchObject([{ bytesPerSecond: 0, etaMs: undefined }]);
});

test("the move table shows the coordinator's advice and the remaining vnodes", () => {
  const progress = new FillProgress();
  progress.at(0, move(1_000, 0));
  const status = { ...move(250, 30 * MIB, ['n2']), advice: ['waiting for n2'] };
  expect(fillTable(status, progress.at(10_000, status))).toBe(
    [
      'epoch 8  filling',
      'NAME  STATUS    DONE/OF    %     BYTES       RATE  ETA',
      'n4    alive   750/1,000  75%  30.0 MiB  3.0 MiB/s    -',
      'waiting for n2',
      '1,200 more vnodes follow when these are done',
      '',
    ].join('\n'),
  );
});

test('a node that went down before the move began shows no progress instead of 100%', () => {
  const nodes = [{ name: 'n4', status: 'down' as const, left: 0, of: 0, bytes: 0 }];
  const status = { ...move(0, 0, ['n4']), nodes };
  expect(fillTable(status, new FillProgress().at(0, status))).toMatch(/^n4 +down +- +- +- +- +-$/m);
});

test("the coordinator's advice takes the place of the general remarks", () => {
  const status = { ...move(250, 0, ['n2']), later: 0, advice: ['Start n2.'] };
  expect(fillTable(status, []).split('\n').slice(2)).toEqual(['Start n2.', '']);
});
