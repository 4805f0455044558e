import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Prng } from '@circlet/shared/prng.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { cases } from '@circlet/shared/testing/cases.ts';
import { describe, expect, it } from 'vitest';
import { ackedIn, storedWrites, type SyncMode } from '../../testing/sqlite/committer.ts';
import { COMMITTER, works } from '../../testing/sqlite/programs.ts';
import { SqliteStore } from './sqlite-store.ts';

const directory = temporaryFolder();

function syncs(name: string, count: number, sync: SyncMode): number {
  const log = join(directory, `${name}.syncs`);
  const child = [
    process.execPath,
    COMMITTER,
    join(directory, name, 's.sqlite'),
    '0',
    String(count),
    '4000',
    sync,
  ];
  const strace = ['-f', '-qq', '-e', 'trace=fsync,fdatasync', '-o', log];
  const { stdout, stderr } = spawnSync('strace', [...strace, ...child], { encoding: 'utf8' });
  expect(ackedIn(stdout).length).toEqual(count);
  expect(stderr).toBe('');
  return readFileSync(log, 'utf8').match(/f(?:data)?sync\(\d+\) += 0/g)?.length ?? 0;
}

describe.skipIf(!works('syncs are not counted', 'strace', '-V'))('syncing of commits', () => {
  it('every commit is synced to disk before it returns', () => {
    expect(syncs('full', 100, 'blocking')).toBeGreaterThanOrEqual(100);
  });

  it('negative control: SQLite alone does not sync the commits', () => {
    expect(syncs('normal', 100, 'never')).toBeLessThan(50);
  });
});

describe('a process killed with SIGKILL at a random moment', () => {
  it('a process that is killed repeatedly loses no acknowledged write', async () => {
    const prng = new Prng(11);
    const path = join(directory, 'killed', 's.sqlite');
    const acked = new Set<number>();
    let killedWhileWriting = 0;
    for (let boot = 0; boot < cases(20); boot++) {
      const first = acked.size === 0 ? 0 : Math.max(...acked) + 1;
      const output = await killed([path, String(first), '999'], prng.next() * 40);
      const newlyAcked = ackedIn(output);
      for (const write of newlyAcked) acked.add(write);
      if (newlyAcked.length > 0) killedWhileWriting++;
      const store = new SqliteStore({ path, cacheKiB: 1024 });
      const stored = storedWrites(store, Math.max(0, ...acked) + 1);
      store.close();
      expect([...acked].filter((write) => !stored.has(write))).toEqual([]);
      expect(output).not.toContain('failed');
    }
    expect(killedWhileWriting).toBeGreaterThan(cases(10));
  });
});

describe.skipIf(!works('syncs are not seen', 'strace', '-V'))('the WAL of a killed process', () => {
  it('a WAL left by a killed process is synced before it is read, since it may exist only in the page cache', async () => {
    const path = join(directory, 'left', 's.sqlite');
    await killed([path, '0', '999'], 20);
    const log = join(directory, 'left.syncs');
    const strace = ['-f', '-qq', '-y', '-e', 'trace=read,pread64,fsync,fdatasync', '-o', log];
    spawnSync('strace', [...strace, process.execPath, COMMITTER, path, '0', '0']);
    const [first] = readFileSync(log, 'utf8').match(/\w+\(\d+<[^>]*s\.sqlite-wal>/g) ?? [];
    expect(first).toMatch(/^f(data)?sync/);
  });
});

/** Kills a committer `afterMs` after its first acknowledgement, and returns its output. */
async function killed(args: readonly string[], afterMs: number): Promise<string> {
  const child = spawn(process.execPath, [COMMITTER, ...args], { stdio: ['ignore', 'pipe', 'inherit'] });
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    if (output === '') setTimeout(() => child.kill('SIGKILL'), afterMs);
    output += text;
  });
  await once(child, 'close');
  return output;
}
