import { expect, it } from 'vitest';
import { allowLoggedErrors } from '@circlet/cluster/testing/logged-errors.ts';
import { runCities } from './run.ts';

allowLoggedErrors('disk_not_in_topology');

it('5,000 records survive a killed pod, a frozen pod, stalls and restarts of NATS, a drill and a lost disk, byte for byte', async () => {
  const report = await runCities({
    records: 5_000,
    feedMs: 14_000,
    frozenMs: 10_000,
    say: (line) => process.stdout.write(`${line}\n`),
  });
  expect(report.import.stored).toBe(5_000);
  expect(report.import.failed).toBe(0);
  expect(report.natsFaults).toBeGreaterThan(3);
  expect(report.hintsAtPeak).toBeGreaterThan(0);
  expect(report.hintsLeft).toBe(0);
  expect(report.drill).toEqual({ restored: 5_000, left: 0, hasDroppedForeignRows: true });
  expect(report.reads).toBe(10_000);
  expect(report.different).toEqual([]);
});
