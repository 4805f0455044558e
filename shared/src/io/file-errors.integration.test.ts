import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryFolder } from '../../testing/temporary-folder.ts';
import { makeDirectory, whyUnwritable } from './file-errors.ts';

const IS_ROOT = process.getuid?.() === 0;
const NAMELESS_UID = 54_321;

/** Returns what the expression gives or throws in another process, which root leaves to a user without a name. */
function evaluate(expression: string, launcher: readonly string[] = []): string {
  const script = `
    const { makeDirectory, whyUnwritable } = await import('${new URL('./file-errors.ts', import.meta.url).href}');
    if (${IS_ROOT}) process.setuid(${NAMELESS_UID});
    try { console.log(${expression}); } catch (error) { console.log(error.message); }`;
  const command = [...launcher, process.execPath, '--input-type=module', '-e', script];
  return execFileSync('env', command, { encoding: 'utf8' }).trim();
}

it.each([
  ['file', 'file', 444],
  ['closed', 'closed', 555],
  ['closed/new/file', 'closed', 555],
])(
  'the unwritable path %s is explained by the user, and the owner and mode of %s',
  (path, obstacle, mode) => {
    const folder = temporaryFolder();
    chmodSync(folder, 0o755);
    writeFileSync(join(folder, 'file'), '');
    mkdirSync(join(folder, 'closed'));
    chmodSync(join(folder, obstacle), String(mode));
    const why = evaluate(`whyUnwritable('${join(folder, path)}')`);
    expect(why).toMatch(
      new RegExp(`^permission denied for .*uid ${IS_ROOT ? NAMELESS_UID : process.getuid?.()}\\)?;`),
    );
    expect(why).toContain(
      `${join(folder, obstacle)} belongs to uid ${process.getuid?.()} and has mode ${mode}`,
    );
  },
);

it.runIf(spawnSync('unshare', ['-m', 'true']).status === 0)(
  'a new directory on a read-only file system is not reported as missing',
  () => {
    const folder = temporaryFolder();
    const readOnly = ['unshare', '-m', 'sh', '-c', 'mount -t tmpfs -o ro none "$0" && exec "$@"', folder];
    expect(evaluate(`makeDirectory('${folder}/a/b')`, readOnly)).toBe(
      `cannot write ${folder}/a/b: the file system is read-only`,
    );
  },
);

it('a missing path is writable, unless a file is in its way', () => {
  const file = join(temporaryFolder(), 'file');
  expect(whyUnwritable(join(file, 'a/b'))).toBeUndefined();
  writeFileSync(file, '');
  expect(whyUnwritable(join(file, 'a/b'))).toBe(`${file} is not a directory`);
  expect(() => makeDirectory(file)).toThrow(`cannot write ${file}: a file named ${file} exists already`);
});
