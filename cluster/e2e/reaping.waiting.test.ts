import { must } from '@circlet/shared/assert.ts';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { clientAt, nodes, putValues, textAt } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../src/local-cluster.ts';
import { until } from '../testing/until.ts';

const KEYS = 200;
const LARGE = 30;
const MIB = 1024 * 1024;

let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  // Pods inherit it. No shorter time is taken.
  vi.stubEnv('CIRCLET_REAP_SECONDS', '60');
  cluster = await startLocalCluster({ storage: 3 });
  url = must(cluster.urls[0], 'a coordinator');
});
afterAll(async () => {
  await cluster.down();
  vi.unstubAllEnvs();
});

async function remove(from: number, to: number): Promise<void> {
  for (let i = from; i < to; i++) {
    await clientAt(url).delete('b', `k${i}`);
  }
}

const keysOnEach = async () => (await nodes(url)).map(({ keys }) => keys);
const areSmall = async () => (await nodes(url)).every(({ bytes }) => (bytes ?? 0) < 5 * MIB);

async function lastRound(): Promise<string | null> {
  return (await clientAt(url).cluster()).reaping.lastAt;
}

/**
 * Some three minutes, nearly all of them waiting. A deletion goes whole in the second round that finds it, and each round waits for
 * 70 s: as long as a request may take that was begun before the last one, or before its caller started.
 */
it('deleted keys are gone from all disks after two reap rounds, though a pod was away, and can be written anew', async () => {
  await until('all three serve', async () => {
    await putValues(url, KEYS);
    return true;
  });
  for (let i = 0; i < LARGE; i++) {
    await clientAt(url).put('b', `large-${i}`, Buffer.alloc(MIB / 2, i), { w: 3 });
  }
  await until('it is seen how large they are', async () =>
    (await nodes(url)).every(({ bytes }) => (bytes ?? 0) > (LARGE / 2) * MIB),
  );
  for (let i = 0; i < LARGE; i++) await clientAt(url).delete('b', `large-${i}`);
  expect(await lastRound()).toBeNull();
  await remove(0, KEYS / 2);
  await cluster.supervisor.kill('storage-1');
  await remove(KEYS / 2, KEYS);
  await cluster.supervisor.start('storage-1');
  const rounds = new Set<string>();
  await until(
    'no row is left',
    async () => {
      const at = await lastRound();
      if (at !== null) rounds.add(at);
      return (await keysOnEach()).every((keys) => keys === 0);
    },
    300_000,
  );
  expect(rounds.size).toBe(2);
  await until('the space is given back', areSmall);
  await putValues(url, 1);
  await until('all three have it', async () => (await keysOnEach()).every((keys) => keys === 1));
  expect(await textAt(url, 'b', 'k0', { r: 3 })).toBe('value 0');
}, 360_000);
