import { readOptions } from '@circlet/shared/config/options.ts';
import { expect, it } from 'vitest';
import { chosenEngine } from './chosen-engine.ts';
import { StoreOutdated } from './core/store/store.ts';
import { storageOptions } from './options.ts';

async function choose(flags: string, env = {}) {
  const args = `--name a --secrets-file s ${flags}`.trim().split(' ');
  const { open } = await chosenEngine(readOptions(storageOptions, args, env));
  return () => open(() => undefined);
}

it.each([
  ['', {}, '--data-dir or CIRCLET_DATA_DIR is needed'],
  ['', { CIRCLET_ENGINE: 'lmdb' }, 'CIRCLET_ENGINE: expected sqlite, rocksdb or memory, not "lmdb"'],
])('a storage node started with "%s" and %j is refused: %s', async (flags, env, message) => {
  await expect(choose(flags, env)).rejects.toThrow(message);
});

it('the memory engine has a new disk id in each process, and keeps it when it is reopened within one', async () => {
  const [first, second] = [await choose('--engine memory'), await choose('--engine memory')];
  expect(first().store.disk).toBe(first().store.disk);
  expect(first().store.disk).not.toBe(second().store.disk);
});

it('the memory engine replaces a store that the cluster has found outdated', async () => {
  const open = await choose('--engine memory');
  const engine = open();
  const error = new StoreOutdated();
  expect(engine.isFatal(error)).toBe(true);
  expect(engine.isFatal(new Error())).toBe(false);
  engine.onFatalError(error);
  expect(open().store.disk).not.toBe(engine.store.disk);
});
