import { mkdirSync, mkdtempSync, rmdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { MetaMirror } from './meta-mirror.ts';

it('what could not be written is written with the next commit, though a transaction came to nothing meanwhile', () => {
  const directory = mkdtempSync(join(tmpdir(), 'circlet-kept-'));
  const path = join(directory, 'store.kept');
  const kept = new MetaMirror(path);
  kept.put('vote', Uint8Array.of(1));
  // A directory in the place of the file: it cannot be opened.
  mkdirSync(path);
  expect(() => kept.committed()).toThrow(/EISDIR/);
  kept.put('other', Uint8Array.of(2));
  kept.undo();
  rmdirSync(path);
  kept.committed();
  kept.close();
  expect(new MetaMirror(path).all).toEqual({ vote: 'AQ==' });
  rmSync(directory, { recursive: true });
});
