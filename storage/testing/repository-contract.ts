import { randomBytes } from 'node:crypto';
import { buffer, text } from 'node:stream/consumers';
import { describe, expect, test } from 'vitest';
import { NoSuchFile, type Repository } from '../src/backup/repository/repository.ts';

/** More than two of the smallest parts that S3 allows. */
const LARGE = randomBytes(11 * 2 ** 20);

async function fill(repository: Repository, ...paths: readonly string[]): Promise<void> {
  for (const path of paths) await repository.write(path, [Buffer.from(path)]);
}

/** The behaviour that all repositories share. `open` returns a new, empty one. */
export function describeRepository(name: string, open: () => Repository | Promise<Repository>): void {
  describe(`${name} as a backup repository`, () => {
    test.each([0, 1, 100_000, LARGE.length])('a file of %i bytes reads back as written', async (bytes) => {
      const repository = await open();
      const content = LARGE.subarray(0, bytes);
      async function* chunks() {
        for (let at = 0; at < bytes; at += 60_001) yield content.subarray(at, at + 60_001);
      }
      await repository.write('a/b/file', chunks());
      expect((await buffer(repository.read('a/b/file'))).equals(content)).toBe(true);
    });

    test('reading a missing file throws NoSuchFile', async () => {
      await expect(buffer((await open()).read('a/missing'))).rejects.toThrow(NoSuchFile);
    });

    test('a listing names the files and folders directly in a folder, sorted', async () => {
      const repository = await open();
      expect(await repository.list('')).toEqual([]);
      await fill(repository, 'b', 'a-1/x', 'a/z', 'a/y/deep', 'a/y/deeper');
      expect(await repository.list('')).toEqual(['a', 'a-1', 'b']);
      expect(await repository.list('a')).toEqual(['y', 'z']);
      expect(await repository.list('missing')).toEqual([]);
    });

    test('names with spaces, signs and accents stay as they are', async () => {
      const repository = await open();
      const odd = 'é +%41&=12:00';
      await fill(repository, `${odd}/${odd}`);
      expect(await repository.list('')).toEqual([odd]);
      expect(await repository.list(odd)).toEqual([odd]);
      expect(await text(repository.read(`${odd}/${odd}`))).toBe(`${odd}/${odd}`);
    });

    test('readers see the old file until the write that replaces it ends', async () => {
      const repository = await open();
      await fill(repository, 'file');
      async function* chunks() {
        yield LARGE;
        expect(await text(repository.read('file'))).toBe('file');
        expect(await repository.list('')).toEqual(['file']);
      }
      await repository.write('file', chunks());
      expect((await buffer(repository.read('file'))).equals(LARGE)).toBe(true);
    });

    test.each([1, LARGE.length])('a source that throws after %i bytes leaves the old file', async (bytes) => {
      const repository = await open();
      await fill(repository, 'file');
      const error = new Error('the source broke');
      function* chunks() {
        yield LARGE.subarray(0, bytes);
        throw error;
      }
      await expect(repository.write('file', chunks())).rejects.toBe(error);
      expect(await text(repository.read('file'))).toBe('file');
    });

    test.each([1, LARGE.length])('a write that is cancelled after %i bytes stores nothing', async (bytes) => {
      const repository = await open();
      const controller = new AbortController();
      function* chunks() {
        yield LARGE.subarray(0, bytes);
        controller.abort();
      }
      await expect(repository.write('file', chunks(), controller.signal)).rejects.toThrow(/abort/);
      expect(await repository.list('')).toEqual([]);
    });

    test('removing a file or a folder leaves the names that only begin like it', async () => {
      const repository = await open();
      await fill(repository, 'a/x', 'a/y/z', 'a-1/x', 'b', 'b-1');
      for (const path of ['a', 'b', 'missing']) await repository.remove(path);
      expect(await repository.list('')).toEqual(['a-1', 'b-1']);
      expect(await text(repository.read('a-1/x'))).toBe('a-1/x');
      await expect(buffer(repository.read('a/y/z'))).rejects.toThrow(NoSuchFile);
    });
  });
}
