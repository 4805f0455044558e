import { mkdirSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';
import { MetaMirror } from './meta-mirror.ts';

it('the mirror writes a record that it failed to write with the next commit, even after a rollback in between', () => {
  const directory = temporaryFolder();
  const path = join(directory, 'store.kept');
  const mirror = new MetaMirror(path);
  mirror.put('vote', Uint8Array.of(1));
  // A directory at the file's path makes opening it fail.
  mkdirSync(path);
  expect(() => mirror.afterCommit()).toThrow(/EISDIR/);
  mirror.put('other', Uint8Array.of(2));
  mirror.undo();
  rmdirSync(path);
  mirror.afterCommit();
  mirror.close();
  expect(new MetaMirror(path).all).toEqual({ vote: 'AQ==' });
});
