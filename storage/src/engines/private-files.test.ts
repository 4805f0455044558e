import { statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';
import { makeStorePrivate } from './private-files.ts';

it('a file whose mode cannot be changed causes a warning, and the other files still become private', () => {
  const dataDir = temporaryFolder();
  const path = join(dataDir, 'store.rocksdb.damaged');
  symlinkSync('missing', path);
  writeFileSync(join(dataDir, 'store.sqlite'), '', { mode: 0o644 });
  const logged: LogEvent[] = [];
  makeStorePrivate(dataDir, (entry) => logged.push(entry));
  expect(logged).toEqual([
    { level: 'warn', event: 'store_not_private', fields: { path, reason: 'no such file or directory' } },
  ]);
  expect(statSync(join(dataDir, 'store.sqlite')).mode & 0o777).toBe(0o600);
});
