import { expect, it } from 'vitest';
import { copyCities } from './copy.ts';

it('3,000 cities from a Windows CSV are unchanged after an export and an import into a second cluster', async () => {
  const report = await copyCities({
    records: 3_000,
    batch: 100,
    say: (line) => process.stdout.write(`${line}\n`),
  });
  expect(report).toEqual({ records: 3_000, differences: [] });
});
