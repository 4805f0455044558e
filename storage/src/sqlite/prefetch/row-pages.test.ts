import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Prng } from '@circlet/shared/prng.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it, onTestFinished } from 'vitest';
import { PAGE_BYTES, SqliteStore } from '../sqlite-store.ts';
import { PageFile } from './page-file.ts';
import { RowPages } from './row-pages.ts';
import { TablePage } from './table-page.ts';

function storeWithPages() {
  const path = join(temporaryFolder(), 'store.sqlite');
  const store = new SqliteStore({ path, cacheKiB: 1024, checkpointFrames: 1 });
  const file = new PageFile(path, PAGE_BYTES);
  onTestFinished(() => {
    store.close();
    file.close();
  });
  const read: number[] = [];
  const pages = new RowPages(
    { read: (number) => (read.push(number), file.read(number)) },
    store.rootOfRows,
    () => 300,
  );
  store.commits.onCheckpoint = (written) => pages.forget(written);
  const random = new Prng(1).next;
  /** Adds rows whose values begin and end with their prefix. */
  const add = (rows: number, bytes: number) => {
    const prefixes = Array.from({ length: rows }, () => Math.floor(random() * 2 ** 52));
    for (const prefix of prefixes)
      store.put(
        'rows',
        { prefix, key: Buffer.from(`k${prefix}`) },
        Buffer.from(`<${prefix}`.padEnd(bytes) + `${prefix}>`),
      );
    store.commit();
    return prefixes;
  };
  /** Returns the text of each page that a load reads. */
  const load = async (prefix: number, bytes: Buffer) => {
    await pages.load(prefix, false);
    return read
      .splice(0)
      .map((number) => bytes.toString('latin1', (number - 1) * PAGE_BYTES, number * PAGE_BYTES));
  };
  return { path, pages, add, load };
}

it('a load reads the leaf in which SQLite has the row and little else, also after pages have split', async () => {
  const { path, add, load } = storeWithPages();
  for (let round = 0; round < 3; round++) {
    const prefixes = add(2_000, 400).slice(0, 50);
    const bytes = readFileSync(path);
    let reads = 0;
    for (const prefix of prefixes) {
      const texts = await load(prefix, bytes);
      expect(texts.at(-1)).toContain(`<${prefix}`);
      reads += texts.length;
    }
    expect(reads).toBeLessThan(60);
  }
});

it.each([4_200, 7_000, 500_000])('a load reads a row of %i bytes to its end', async (size) => {
  const { path, add, load } = storeWithPages();
  const [prefix = 0] = add(5, size);
  expect((await load(prefix, readFileSync(path))).at(-1)).toContain(`${prefix}>`);
});

it('a row counts as cached until others have filled the cache without its being used', async () => {
  const { pages, add } = storeWithPages();
  const [hot = 0, cold = 0, ...others] = add(300, 400);
  for (const prefix of [hot, cold, ...others]) {
    await pages.load(prefix, false);
    expect(pages.isCached(hot)).toBe(true);
  }
  expect(pages.isCached(cold)).toBe(false);
});

it('a load ends without an error on pages of random bytes', async () => {
  const random = new Prng(2).next;
  const garbage = Uint8Array.from({ length: 2 * PAGE_BYTES }, () =>
    random() < 0.1 ? 5 : random() * 16 ** (1 + random()),
  );
  const read = () => {
    const bytes = garbage.slice(random() * PAGE_BYTES).subarray(0, PAGE_BYTES);
    bytes[0] = random() < 0.7 ? 5 : 13;
    return Promise.resolve(new TablePage(bytes));
  };
  for (let prefix = 0; prefix < 1_000; prefix++)
    await expect(new RowPages({ read }, 2, () => 300).load(prefix % 20, true)).resolves.toBeUndefined();
});
