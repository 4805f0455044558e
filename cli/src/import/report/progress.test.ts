import { expect, test } from 'vitest';
import { type Progress, Speed, progressLine } from './progress.ts';

const progress: Progress = {
  settled: 84_210,
  failed: 0,
  position: 610,
  totalBytes: 1_000,
  trouble: undefined,
};

test('the progress line for a file shows a bar, the percentage, the rate and the ETA', () => {
  expect(progressLine(progress, { records: 4_120.4, bytes: 39 }, 5_000, 10)).toBe(
    '[######----]  61%  84,210 records  4,120/s  ETA 10s',
  );
});

test('the progress line has no bar in a log', () => {
  expect(progressLine(progress, { records: 0, bytes: 0 }, 5_000, 0)).toBe('61%  84,210 records  0/s  ETA -');
});

test('the progress line for a pipe shows the bytes read and the elapsed time', () => {
  expect(progressLine({ ...progress, totalBytes: undefined }, { records: 10, bytes: 1 }, 65_000, 10)).toBe(
    '610 B  84,210 records  10/s  for 1m05s',
  );
});

test('the progress line shows failures and the error being retried', () => {
  const troubled = { ...progress, failed: 3, trouble: 'overloaded' };
  expect(progressLine(troubled, { records: 1, bytes: 1 }, 0, 0)).toMatch(
    / {2}3 failed {2}retrying: overloaded$/,
  );
});

test('the import rate is computed over the last ten seconds', () => {
  const speed = new Speed(0);
  for (let s = 1; s <= 20; s++) speed.at(s * 1_000, { ...progress, settled: s * 100, position: s * 10 });
  // From second 20 on, twice as fast.
  for (let s = 21; s < 30; s++)
    speed.at(s * 1_000, { ...progress, settled: 2_000 + (s - 20) * 200, position: 0 });
  expect(speed.at(30_000, { ...progress, settled: 4_000, position: 400 })).toEqual({
    records: 200,
    bytes: 20,
  });
});

test('the import rate is zero before any time has passed', () => {
  expect(new Speed(5).at(5, progress)).toEqual({ records: 0, bytes: 0 });
});
