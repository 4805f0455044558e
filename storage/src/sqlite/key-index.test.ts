import { DatabaseSync } from 'node:sqlite';
import { join } from 'node:path';
import { prefixEnd } from '@circlet/shared/protocol/listing.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';
import { fill, keysOf } from '../../testing/rows.ts';
import { Scrub } from '../core/scrub/scrub.ts';
import { Trees } from '../core/anti-entropy/trees.ts';
import { SqliteStore } from './sqlite-store.ts';

const KEYS = keysOf(300);
const FIRST = new Uint8Array(0);
const LAST = prefixEnd(Uint8Array.of(0xfe));

// The key index has no checksums, and a listing that queries a single owner would omit the key.
it('the scrub finds and restores corrupt entries of the key index', () => {
  const path = join(temporaryFolder(), 'store.sqlite');
  const open = () => new SqliteStore({ path, cacheKiB: 1024 });
  const before = open();
  fill(before, KEYS);
  const names = before.scanKeys(FIRST, LAST, 1_000);
  expect(names).toHaveLength(KEYS.length);
  before.close();

  const database = new DatabaseSync(path);
  const [one, other] = [names[100]?.key, names[200]?.key] as [Uint8Array, Uint8Array];
  database.prepare('UPDATE names SET key = ? WHERE key = ?').run(Uint8Array.of(...one, 7), one);
  database.prepare('UPDATE names SET h = h + 1 WHERE key = ?').run(other);
  database.close();

  const store = open();
  const trees = new Trees(store, 1);
  while (!trees.isComplete) trees.build(1_000);
  const scrubbed = (monoMs: number) => new Scrub(store, trees, 1).runSlice(1_000, { monoMs, wallMs: 0 });
  const { unindexed, suspects } = scrubbed(0);
  expect([unindexed.length, suspects]).toEqual([2, []]);
  store.begin();
  for (const at of unindexed) store.reindex(at);
  store.commit();
  expect(scrubbed(0).unindexed).toEqual([]);
  // The bogus entry may remain: it points to no row.
  expect(store.scanKeys(FIRST, LAST, 1_000)).toEqual(expect.arrayContaining([...names]));
  store.close();
});
