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
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, test } from 'vitest';
import { openOutputFile, writeOutputFile } from './output-file.ts';

test('an output file replaces the earlier one only on commit, and keeps its mode', async () => {
  const folder = temporaryFolder();
  const path = join(folder, 'out');
  writeFileSync(path, 'earlier');
  chmodSync(path, 0o640);
  await using file = await openOutputFile(path);
  await file.write('new ');
  await file.write(Buffer.from('text'));
  expect(readFileSync(path, 'utf8')).toBe('earlier');
  await file.commit();
  expect(readFileSync(path, 'utf8')).toBe('new text');
  expect(statSync(path).mode & 0o777).toBe(0o640);
  expect(readdirSync(folder)).toEqual(['out']);
});

test('a new output file is private', async () => {
  const path = join(temporaryFolder(), 'out');
  await writeOutputFile(path, 'a value');
  expect(statSync(path).mode & 0o777).toBe(0o600);
});

test('an output file that is not committed leaves no file and no listener behind', async () => {
  const folder = temporaryFolder();
  const listeners = process.listenerCount('exit');
  {
    await using file = await openOutputFile(join(folder, 'out'));
    await file.write('half');
  }
  expect(readdirSync(folder)).toEqual([]);
  expect(process.listenerCount('exit')).toBe(listeners);
});

test('an output file follows a symbolic link, even to a file that does not exist yet', async () => {
  const folder = temporaryFolder();
  mkdirSync(join(folder, 'dated'));
  symlinkSync('dated/today', join(folder, 'latest'));
  for (const text of ['first', 'second']) {
    await writeOutputFile(join(folder, 'latest'), text);
    expect(readFileSync(join(folder, 'dated/today'), 'utf8')).toBe(text);
    expect(lstatSync(join(folder, 'latest')).isSymbolicLink()).toBe(true);
  }
});

test('a FIFO is written directly and stays a FIFO', async () => {
  const folder = temporaryFolder();
  const path = join(folder, 'fifo');
  execFileSync('mkfifo', [path]);
  const [read] = await Promise.all([readFile(path, 'utf8'), writeOutputFile(path, 'through')]);
  expect(read).toBe('through');
  expect(statSync(path).isFIFO()).toBe(true);
});

test('a descriptor that was opened for appending keeps what its file holds', async () => {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'log'), 'earlier ');
  const descriptor = openSync(join(folder, 'log'), 'a');
  await writeOutputFile(`/dev/fd/${descriptor}`, 'later');
  closeSync(descriptor);
  expect(readFileSync(join(folder, 'log'), 'utf8')).toBe('earlier later');
});

test.each([
  ['missing/out', 'no such file or directory'],
  ['.', 'it is a directory'],
  ['loop', 'too many levels of symbolic links'],
])('the output path %s is refused with its cause', async (name, cause) => {
  const folder = temporaryFolder();
  symlinkSync('loop', join(folder, 'loop'));
  const path = join(folder, name);
  await expect(openOutputFile(path)).rejects.toThrow(`cannot write ${path}: ${cause}.`);
  expect(readdirSync(folder)).toEqual(['loop']);
});
