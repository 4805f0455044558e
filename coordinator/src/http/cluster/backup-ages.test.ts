import { expect, it } from 'vitest';
import { backupAges } from './backup-ages.ts';

const HOUR_MS = 3_600_000;
const report = (complete: number, degraded = 0, attempts = {}) => ({
  completeMs: complete * HOUR_MS,
  degradedMs: degraded * HOUR_MS,
  everyMs: 24 * HOUR_MS,
  attempts: { tornMs: 0, hasFailed: false, runningMs: HOUR_MS, ...attempts },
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

it.each([
  [report(0), '1970-01-01T05:00:00.000Z'],
  [report(4, 3), '1970-01-01T05:00:00.000Z'],
  [report(6), undefined],
  [report(4, 6), undefined],
])('a torn backup is reported only while it is the newest: %j', (other, lastTornAt) => {
  expect(backupAges([report(0, 0, { tornMs: 5 * HOUR_MS }), other], 7 * HOUR_MS)?.lastTornAt).toBe(
    lastTornAt,
  );
});

it.each([
  ['no backup has been tried yet', report(0), false],
  ['a node of an earlier release has made none', { ...report(0), attempts: undefined }, false],
  ['none was tried for one and a half intervals', report(0, 0, { runningMs: 37 * HOUR_MS }), true],
  ['the only one was degraded', report(0, 1), true],
  ['the only one was torn', report(0, 0, { tornMs: 1 }), true],
  ['the only one failed', report(0, 0, { hasFailed: true }), true],
  ['one failed after a complete one', report(98, 0, { hasFailed: true }), false],
])('a first backup is overdue only after a miss or a long wait: %s', (_, each, overdue) => {
  expect(backupAges([report(0), each], 99 * HOUR_MS)?.overdue).toBe(overdue);
});
