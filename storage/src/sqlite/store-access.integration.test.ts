import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, chmodSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it, onTestFinished } from 'vitest';
import { COMMITTER, works } from '../../testing/durable/programs.ts';
import { Directory } from '../backup/repository/directory.ts';
import { restoreBackup } from '../backup/restore-backup.ts';
import { SQLITE } from './definition.ts';
import { SqliteStore } from './sqlite-store.ts';

/** Root gives up its right to ignore a file's mode. */
const PLAIN = ['--bounding-set', '-dac_override'];
const isRoot = works('unwritable paths are not tried', 'unshare', '--mount', 'setpriv', ...PLAIN, 'true');
const open = (directory: string) => new SqliteStore({ path: join(directory, 's'), cacheKiB: 1024 });

function mounted(options: string): string {
  const volume = temporaryFolder();
  execFileSync('mount', ['-t', 'tmpfs', '-o', options, 'tmpfs', volume]);
  onTestFinished(() => void execFileSync('umount', [volume]));
  return volume;
}

it.skipIf(!isRoot).each(['.', 's', 's-wal', 's.lock', 's.kept'])(
  'a store names the user who may not write %s',
  (name) => {
    const directory = temporaryFolder();
    open(directory).close();
    const path = join(directory, name);
    if (name !== '.') appendFileSync(path, '');
    chmodSync(path, 0o555);
    const child = [process.execPath, COMMITTER, join(directory, 's'), '0', '1'];
    const { stderr } = spawnSync('setpriv', [...PLAIN, ...child], { encoding: 'utf8' });
    expect(stderr).toContain(`cannot write ${path}: permission denied for the user root (uid 0)`);
  },
);

it.skipIf(!isRoot)('a store, a restore and a backup name a read-only file system', async () => {
  const dataDir = join(mounted('ro'), 'new', 'data');
  const message = `${dataDir}: the file system is read-only`;
  expect(() => open(dataDir)).toThrow(message);
  await expect(restoreBackup(SQLITE, { dataDir, parts: [], clusterKey: [0, 0, 0, 0] })).rejects.toThrow(
    message,
  );
  await expect(new Directory(dataDir).write('a/rows', [])).rejects.toThrow(message);
});

it.skipIf(!isRoot)('a backup that fills its volume names the directory', async () => {
  const volume = mounted('size=4k');
  await expect(new Directory(volume).write('a/rows', [new Uint8Array(10_000)])).rejects.toThrow(
    `${volume}: no space left`,
  );
});
