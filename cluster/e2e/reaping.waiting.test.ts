import { must } from '@circlet/shared/assert.ts';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { clientAt, nodes, putValues, textAt } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until } from '../testing/until.ts';

const KEYS = 200;
const LARGE = 30;
const MIB = 1024 * 1024;

let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  // The pods inherit this. It is the shortest interval allowed.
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
 * This takes about three minutes, nearly all of it waiting. A tombstone's row is removed by the second round
 * that finds it. Each round waits 70 s, the longest that a request begun before the previous round, or before
 * the proposer started, can still be in flight.
 */
it('deleted keys leave all disks after two reap rounds although a pod missed some deletes, and can be written again', async () => {
  await until('all three serve', async () => {
    await putValues(url, KEYS);
    return true;
  });
  for (let i = 0; i < LARGE; i++) {
    await clientAt(url).put('b', `large-${i}`, Buffer.alloc(MIB / 2, i), { w: 3 });
  }
  await until('the pods report the size of the large values', async () =>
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
  await until('the disk space is freed', areSmall);
  await putValues(url, 1);
  await until('all three have it', async () => (await keysOnEach()).every((keys) => keys === 1));
  expect(await textAt(url, 'b', 'k0', { r: 3 })).toBe('value 0');
}, 360_000);
