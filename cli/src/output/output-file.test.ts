import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  closeSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { readFile } from 'node:fs/promises';
import { expect, test } from 'vitest';
import { temporaryFolder } from '../../testing/cli.ts';
import { openOutputFile, writeOutputFile } from './output-file.ts';

test('an output file replaces the earlier one only on commit, and keeps its mode', async () => {
  using folder = temporaryFolder();
  const path = folder.file('out');
  writeFileSync(path, 'earlier');
  chmodSync(path, 0o640);
  await using file = await openOutputFile(path);
  await file.write('new ');
  await file.write(Buffer.from('text'));
  expect(readFileSync(path, 'utf8')).toBe('earlier');
  await file.commit();
  expect(readFileSync(path, 'utf8')).toBe('new text');
  expect(statSync(path).mode & 0o777).toBe(0o640);
  expect(readdirSync(folder.path)).toEqual(['out']);
});

test('an output file that is not committed leaves no file and no listener behind', async () => {
  using folder = temporaryFolder();
  const listeners = process.listenerCount('exit');
  {
    await using file = await openOutputFile(folder.file('out'));
    await file.write('half');
  }
  expect(readdirSync(folder.path)).toEqual([]);
  expect(process.listenerCount('exit')).toBe(listeners);
});

test('an output file follows a symbolic link, even to a file that does not exist yet', async () => {
  using folder = temporaryFolder();
  mkdirSync(folder.file('dated'));
  symlinkSync('dated/today', folder.file('latest'));
  for (const text of ['first', 'second']) {
    await writeOutputFile(folder.file('latest'), text);
    expect(readFileSync(folder.file('dated/today'), 'utf8')).toBe(text);
    expect(lstatSync(folder.file('latest')).isSymbolicLink()).toBe(true);
  }
});

test('a FIFO is written directly and stays a FIFO', async () => {
  using folder = temporaryFolder();
  const path = folder.file('fifo');
  execFileSync('mkfifo', [path]);
  const [read] = await Promise.all([readFile(path, 'utf8'), writeOutputFile(path, 'through')]);
  expect(read).toBe('through');
  expect(statSync(path).isFIFO()).toBe(true);
});

test('a descriptor that was opened for appending keeps what its file holds', async () => {
  using folder = temporaryFolder();
  writeFileSync(folder.file('log'), 'earlier ');
  const descriptor = openSync(folder.file('log'), 'a');
  await writeOutputFile(`/dev/fd/${descriptor}`, 'later');
  closeSync(descriptor);
  expect(readFileSync(folder.file('log'), 'utf8')).toBe('earlier later');
});

test.each([
  ['missing/out', 'no such file or directory'],
  ['.', 'it is a directory'],
  ['loop', 'too many levels of symbolic links'],
])('the output path %s is refused with its cause', async (name, cause) => {
  using folder = temporaryFolder();
  symlinkSync('loop', folder.file('loop'));
  const path = folder.file(name);
  await expect(openOutputFile(path)).rejects.toThrow(`cannot write ${path}: ${cause}.`);
  expect(readdirSync(folder.path)).toEqual(['loop']);
});
