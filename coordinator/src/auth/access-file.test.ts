import { truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { watchAccess } from './access-file.ts';

const path = join(temporaryFolder(), 'access.json');

/** Watches a file without tokens, and returns the log of three polls after `change`. */
function logAfter(change: () => void): LogEvent[] {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  writeFileSync(path, '{"tokens": []}');
  const log: LogEvent[] = [];
  const watch = watchAccess(
    path,
    (event) => log.push(event),
    () => undefined,
  );
  change();
  vi.advanceTimersByTime(6_000);
  watch.close();
  return log;
}

it('the log names the first 100 of many added tokens, and counts them all', () => {
  const names = Array.from({ length: 101 }, (_, i) => `tenant-${i}`);
  const grants = [{ buckets: ['b'], may: ['read'] }];
  const tokens = names.map((name, i) => ({ name, sha256: String(i).padStart(64, '0'), grants }));
  expect(logAfter(() => writeFileSync(path, JSON.stringify({ tokens })))).toEqual([
    {
      level: 'info',
      event: 'access_changed',
      fields: { added: names.slice(0, 100).join(), addedCount: 101 },
    },
  ]);
});

it('an access file beyond 16 MiB raises one alarm that names the limit', () => {
  expect(logAfter(() => truncateSync(path, 16 * 2 ** 20 + 1))).toEqual([
    { level: 'alarm', event: 'access_file_unusable', fields: { reason: 'it is larger than 16 MiB' } },
  ]);
});
