import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it } from 'vitest';
import { planLayout } from './layout.ts';
import { specsOf } from './supervisor.ts';

const SHAPE = { storage: 1, coordinators: 0, nats: 1, zones: 1, port: 0, replicas: 1, vnodes: 16 };

it.each([
  { env: {}, cacheKiB: '65536' },
  { env: { CIRCLET_CACHE_KIB: '2048' }, cacheKiB: '2048' },
  { env: { CIRCLET_ENGINE: 'memory' }, cacheKiB: undefined },
])('with $env, a supervised node gets the cache size $cacheKiB', async ({ env, cacheKiB }) => {
  const layout = await planLayout({
    ...SHAPE,
    dataDir: temporaryFolder(),
    env,
  });
  const node = specsOf(layout, 'nats-server').find(({ name }) => name === 'storage-0');
  expect(node?.env['CIRCLET_CACHE_KIB']).toBe(cacheKiB);
});
