import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';
import { describeRepository } from '../../../testing/repository-contract.ts';
import { Directory } from './directory.ts';

const root = temporaryFolder();
let opened = 0;

describeRepository('a directory', () => new Directory(join(root, String(++opened))));

it('removing a folder from a directory also removes the file that a killed process was writing to it', async () => {
  const path = join(root, 'killed');
  const directory = new Directory(path);
  const hung = Promise.withResolvers<void>();
  async function* chunks() {
    yield Buffer.from('some');
    await hung.promise;
  }
  const writing = directory.write('a/rows', chunks());
  await expect.poll(() => readdirSync(path)).toHaveLength(1);
  await directory.remove('a');
  expect(readdirSync(path)).toEqual([]);
  hung.resolve();
  await expect(writing).rejects.toThrow('ENOENT');
});
