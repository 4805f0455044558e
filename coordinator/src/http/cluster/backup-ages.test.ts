import { expect, it } from 'vitest';
import { backupAges } from './backup-ages.ts';

const HOUR_MS = 3_600_000;
const report = (complete: number, degraded = 0) => ({
  completeMs: complete * HOUR_MS,
  degradedMs: degraded * HOUR_MS,
  everyMs: 24 * HOUR_MS,
});

it('backups are overdue one and a half intervals after the newest complete one that any node has seen', () => {
  const reports = [report(0), report(2, 1), report(1)];
  expect(backupAges(reports, 38 * HOUR_MS)).toEqual({
    lastCompleteAt: '1970-01-01T02:00:00.000Z',
    lastDegradedAt: null,
    overdue: false,
  });
  expect(backupAges([...reports, report(2, 26)], 39 * HOUR_MS)).toMatchObject({
    lastDegradedAt: '1970-01-02T02:00:00.000Z',
    overdue: true,
  });
});

it('a cluster that has made no backup yet differs from one that has no backup location', () => {
  expect(backupAges([report(0)], 99 * HOUR_MS)?.lastCompleteAt).toBeNull();
  expect(backupAges([], 0)).toBeUndefined();
});
