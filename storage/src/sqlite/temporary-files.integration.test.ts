import { execFileSync } from 'node:child_process';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';

/** SQLite reads its temporary directory from the environment once, so this needs a process of its own. */
const FILL_AND_CLOSE = `
  import { randomBytes, randomInt, randomUUID } from 'node:crypto';
  import { SqliteStore } from ${JSON.stringify(import.meta.resolve('./sqlite-store.ts'))};
  const store = new SqliteStore({ path: process.argv[1], cacheKiB: 2048 });
  for (let commits = 0; commits < 5; commits++) {
    store.begin();
    for (let n = 0; n < 2000; n++)
      store.put('rows', { prefix: randomInt(2 ** 40), key: Buffer.from(randomUUID()) }, randomBytes(1 + ((n * 7919) % 10000)));
    store.commit();
  }
  store.close();
`;

it('a store needs no temporary directory, which a container with a read-only root lacks', () => {
  const SQLITE_TMPDIR = temporaryFolder();
  const before = statSync(SQLITE_TMPDIR).mtimeMs;
  const args = ['--input-type=module', '-e', FILL_AND_CLOSE, join(temporaryFolder(), 'store')];
  execFileSync(process.execPath, args, { env: { ...process.env, SQLITE_TMPDIR } });
  expect(statSync(SQLITE_TMPDIR).mtimeMs).toBe(before);
});
