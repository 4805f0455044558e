import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { deadUrl } from '@circlet/cluster/testing/fault-proxy.ts';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { SqliteStore } from '@circlet/storage/sqlite/sqlite-store.ts';
import { expect, test, vi } from 'vitest';
import { callCli } from '../../../testing/in-process.ts';

const BACKUP = join(import.meta.dirname, '../../../../storage/testing/backups', RELEASE.format6);
const exportIn = (TMPDIR: string) =>
  callCli(['export', 'shop', '--from-backup', BACKUP], { env: { TMPDIR } });

test('export --from-backup names TMPDIR if it cannot write there', async () => {
  const missing = join(temporaryFolder(), 'missing');
  expect(await exportIn(missing)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining(`in ${missing}: no such file or directory. Set TMPDIR`),
  });
});

test('export --from-backup names TMPDIR if that fills up', async () => {
  using _ = vi.spyOn(SqliteStore.prototype, 'commit').mockImplementation(() => {
    throw Object.assign(new Error('database or disk is full'), { errcode: 13 });
  });
  expect(await exportIn(temporaryFolder())).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/disk is full.*Set TMPDIR/),
  });
});

test('export --from-backup removes its temporary store', async () => {
  const folder = temporaryFolder();
  expect((await exportIn(folder)).code).toBe(0);
  expect(readdirSync(folder)).toEqual([]);
});

test('export --as-of-backup needs a backup', async () => {
  expect(await callCli(['export', 'shop', '--as-of-backup', '--url', await deadUrl()])).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('needs --from-backup'),
  });
});
