import { respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { createStorage, prefixStorage } from 'unstorage';
import { expect, it, onTestFinished, vi } from 'vitest';
import { circletDriver } from './unstorage.ts';

const { url } = await clusterForFile();
const storageOf = (bucket: string, ttl?: number) =>
  createStorage({ driver: circletDriver({ url, bucket, ttl }) });

it('values of every type come back equal, one at a time and in batches', async () => {
  const storage = storageOf('values');
  const items = ['Zürich', '', 0, false, { list: [1] }].map((value, i) => ({ key: `a:${i}`, value }));
  await storage.setItems<(typeof items)[number]['value']>(items);
  expect(await storage.getItems([...items.map(({ key }) => key), 'missing'])).toEqual([
    ...items,
    { key: 'missing', value: null },
  ]);
  await storage.setItem('a/0?query', 'replaced');
  await storage.setItemRaw('bytes', Uint8Array.of(0, 255));
  expect(await storage.getItem('a:0')).toBe('replaced');
  expect(await storage.getItem('missing')).toBeNull();
  expect([...(await storage.getItemRaw('bytes'))]).toEqual([0, 255]);
});

it('keys are listed, removed and cleared, also below a mount point', async () => {
  const storage = createStorage().mount('data', circletDriver({ url, bucket: 'keys' }));
  const data = prefixStorage(storage, 'data');
  for (const key of ['a:1', 'a:2:deep', 'ab', 'b']) await data.setItem(key, 1);
  expect(await data.getKeys('a')).toEqual(['a:1', 'a:2:deep']);
  await data.removeItem('b');
  expect(await data.hasItem('b')).toBe(false);
  expect(await data.hasItem('ab')).toBe(true);
  await storage.clear();
  expect(await storage.getKeys()).toEqual([]);
});

it("an item takes its ttl from the call or from the driver, and getMeta adds the time left to the item's metadata", async () => {
  const storage = storageOf('ttls', 1000);
  await storage.setItem('driver', 1);
  await storage.setItem('never', 1, { ttl: 0 });
  await storage.setItems(
    [
      { key: 'own', value: 1, options: { ttl: 3000 } },
      { key: 'call', value: 1 },
    ],
    { ttl: 2000 },
  );
  await storage.setMeta('own', { tag: 'a' });
  expect(
    await Promise.all(['driver', 'never', 'call', 'own'].map(async (key) => await storage.getMeta(key))),
  ).toEqual([
    { ttl: expect.closeTo(1000, -2) },
    {},
    { ttl: expect.closeTo(2000, -2) },
    { ttl: expect.closeTo(3000, -2), tag: 'a' },
  ]);
});

it('the driver lists its own options when it refuses one', () => {
  expect(() => circletDriver({ ttlSeconds: 1 } as never)).toThrow(
    /"ttlSeconds".*bucket, ttl, base, driver, url/,
  );
});

it("a watch reports its own writes and another server's below its base, and clear spares other bases", async () => {
  const server = (base: string) => createStorage({ driver: circletDriver({ url, bucket: 'watched', base }) });
  const [one, two, other] = [server('app'), server('app:'), server('apple')];
  onTestFinished(() => one.dispose());
  const long = 'k'.repeat(2000);
  await two.setItem(long, 1);
  const seen: string[] = [];
  await one.watch((event, key) => seen.push(`${event} ${key}`));
  await one.setItem('own', 1);
  expect(seen).toEqual(['update own']);
  await other.setItem('a', 1);
  await two.setItem('b', 1);
  await two.removeItem(long);
  await expect.poll(() => new Set(seen)).toEqual(new Set(['update own', 'update b', `remove ${long}`]));
  await one.clear();
  expect(await other.getKeys()).toEqual(['a']);
});

it('a watch that the cluster refuses warns, and still reports its own writes', async () => {
  using warn = vi.spyOn(console, 'warn').mockReturnValue();
  const proxy = await proxyTo(url);
  proxy.next(respond(403, { code: 'forbidden' }));
  const storage = createStorage({ driver: circletDriver({ url: proxy.url }) });
  onTestFinished(() => storage.dispose());
  const seen: string[] = [];
  await storage.watch((_event, key) => seen.push(key));
  await storage.setItem('a', 1);
  expect(seen).toEqual(['a']);
  expect(warn.mock.calls).toEqual([[expect.stringContaining("only this process's")]]);
});

it("an update through the driver's instance never starts from nothing, because the newest value wins", async () => {
  const proxy = await proxyTo(url);
  proxy.fault = ({ method }) =>
    method === 'GET' ? respond(503, { code: 'quorum_unavailable', got: 0, ownersDown: true }) : undefined;
  const instance = circletDriver({ url: proxy.url, retry: false }).getInstance?.();
  await expect(instance?.update('k', (text = '') => `${text}!`)).rejects.toMatchObject({ outcome: 'none' });
});
