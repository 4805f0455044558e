import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Catalog } from './catalog.ts';
import { OwnFolders } from './own-folders.ts';
import { openRepository } from './repository/open.ts';

it('a cleanup deletes an unfinished backup, but not while its node is writing it', async () => {
  const location = mkdtempSync(join(tmpdir(), 'circlet-'));
  onTestFinished(() => rmSync(location, { recursive: true }));
  const repository = await openRepository(location);
  const folders = new OwnFolders(repository, 'a', 'f'.repeat(32));
  const cleanUp = async () => folders.cleanUp(await new Catalog(repository).list(), []);
  await folders.create(Date.now(), new AbortController().signal, async (folder) => {
    await repository.write(`${folder}/rows`, [Uint8Array.of(1)]);
    await cleanUp();
    expect(await repository.list(folder)).toEqual(['rows']);
  });
  await cleanUp();
  expect(await repository.list('')).toEqual([]);
});
