import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Prng } from '@circlet/shared/prng.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { cases } from '@circlet/shared/testing/cases.ts';
import { describe, expect, it } from 'vitest';
import { ackedIn, storedWrites } from '../../../testing/durable/committer.ts';
import { COMMITTER, works } from '../../../testing/durable/programs.ts';
import { ENGINES } from '../../../testing/durable/engines.ts';

const directory = temporaryFolder();

const canTrace = works('syncs and their failures are not seen', 'strace', '-V');

/** Runs a committer under strace, and returns its output and the traced calls. */
function traced(options: readonly string[], path: string, ...args: readonly string[]) {
  const log = join(directory, 'trace');
  const child = [process.execPath, COMMITTER, path, ...args];
  // strace counts the calls of each thread separately.
  const env = { ...process.env, UV_THREADPOOL_SIZE: '1' };
  const { stdout } = spawnSync('strace', ['-f', '-qq', '-y', ...options, '-o', log, ...child], {
    encoding: 'utf8',
    env,
  });
  return { stdout, calls: readFileSync(log, 'utf8') };
}

describe.each(ENGINES)('$name', ({ name, file, open }) => {
  const pathOf = (test: string) => join(directory, name, test, file);

  function expectKept(path: string, acked: readonly number[]): void {
    const store = open(path);
    const stored = storedWrites(store, Math.max(0, ...acked) + 1);
    store.close();
    expect(acked.filter((write) => !stored.has(write))).toEqual([]);
  }

  it('a process that is killed repeatedly loses no acknowledged write', async () => {
    const prng = new Prng(11);
    const path = pathOf('killed');
    const acked: number[] = [];
    let killedWhileWriting = 0;
    for (let boot = 0; boot < cases(20); boot++) {
      const layout = boot % 2 === 0 ? 'usual' : 'merging';
      const args = [path, String(acked.length), '999', '4000', 'blocking', layout];
      const output = await killed(args, prng.next() * 40);
      acked.push(...ackedIn(output));
      if (ackedIn(output).length > 0) killedWhileWriting++;
      expectKept(path, acked);
      expect(output).not.toContain('failed');
    }
    expect(killedWhileWriting).toBeGreaterThan(cases(10));
  });

  it('a second process cannot open the store, and leaves it as it is', () => {
    const path = pathOf('shared');
    const first = open(path);
    const second = spawnSync(process.execPath, [COMMITTER, path, '0', '1'], { encoding: 'utf8' });
    expect(second.stderr).toContain('another process has this store open');
    expect(second.stdout).toBe('');
    expect(storedWrites(first, 1).size).toBe(0);
    first.close();
  });

  it.skipIf(!canTrace)(
    'the WAL of a killed process is synced before it is read, since it may be only in the page cache',
    async () => {
      const path = pathOf('left');
      await killed([path, '0', '999'], 20);
      const { calls } = traced(['-e', 'trace=read,pread64,fsync,fdatasync'], path, '0', '0');
      const [first] = calls.match(/\w+\(\d+<[^>]*(?:-wal|\.log)>/g) ?? [];
      expect(first).toMatch(/^f(data)?sync/);
    },
  );

  // @rule 20
  it.skipIf(!canTrace).each([
    ['blocking', 'EIO'],
    ['blocking', 'ENOSPC'],
    ['background', 'EIO'],
  ])('a %s sync that fails with %s is not acknowledged, and is fatal', (sync, errno) => {
    const path = pathOf(`${sync}-${errno}`);
    const inject = ['-e', 'trace=fdatasync', '-e', `inject=fdatasync:error=${errno}:when=40`];
    const { stdout } = traced(inject, path, '0', '100', '4000', sync);
    expect(stdout).toMatch(/failed fatal=true full=false .*disk I\/O error/);
    expect(ackedIn(stdout).length).toBeGreaterThan(20);
    expect(ackedIn(stdout).length).toBeLessThan(40);
    expectKept(path, ackedIn(stdout));
  });

  it.skipIf(!canTrace).each([
    ['EDQUOT', 'counts as a full disk', 'fatal=false full=true'],
    ['EIO', 'is fatal', 'fatal=true full=false'],
  ])('a write that fails with %s %s, and loses no acknowledged write', (errno, _, verdict) => {
    // Try several offsets, so that each of SQLite's files is the first to fail. RocksDB appends to its first WAL.
    for (let offset = 0; offset < cases(8); offset++) {
      const path = pathOf(`${errno}-${offset}`);
      const [call, from, ...only] =
        name === 'sqlite'
          ? ['pwrite64', 200 + offset]
          : ['write', 20 + offset, '-P', join(path, '000004.log')];
      const inject = ['-e', `trace=${call}`, '-e', `inject=${call}:error=${errno}:when=${from}+`];
      const { stdout } = traced([...only.map(String), ...inject], path, '0', '100');
      expect(stdout).toContain(`failed ${verdict}`);
      expect(ackedIn(stdout).length).toBeGreaterThan(5);
      expectKept(path, ackedIn(stdout));
    }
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
