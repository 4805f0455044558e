// @rule 20, 41
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { appendFileSync, cpSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { expect, it, onTestFinished } from 'vitest';
import { change } from '../testing/changes.ts';
import { nodes } from '../testing/client.ts';
import { startLocalCluster } from '../testing/local-cluster.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';
import { until } from '../testing/until.ts';

const NAMES = ['storage-0', 'storage-1', 'storage-2', 'storage-3'];
const VALUE = randomBytes(30_000);
const HEALED_MS = 300_000;
const isRoot = process.platform === 'linux' && process.getuid?.() === 0;

/** The volumes differ in size, so the nodes that fill last hold hints for the others. */
async function smallCluster() {
  allowLoggedErrors('disk_full');
  const cluster = await startLocalCluster({ storage: NAMES.length, vnodes: 64 });
  const volumes: string[] = [];
  onTestFinished(async () => {
    await cluster.supervisor.down();
    for (const volume of volumes) execFileSync('umount', [volume]);
    await cluster.down();
  });
  await Promise.all(
    NAMES.map(async (name, i) => {
      const volume = join(cluster.layout.shape.dataDir, name);
      await cluster.supervisor.stop(name);
      cpSync(volume, `${volume}.copy`, { recursive: true });
      execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${24 + i}m`, 'tmpfs', volume]);
      volumes.push(volume);
      cpSync(`${volume}.copy`, volume, { recursive: true });
      await cluster.supervisor.start(name);
    }),
  );
  const url = must(cluster.urls[0], 'a coordinator');
  const send = async (method: string, path: string, headers = {}) => {
    const response = await fetch(`${url}/v1/kv/b/${path}`, {
      method,
      headers,
      body: method === 'PUT' ? VALUE : null,
    });
    await response.arrayBuffer();
    return response.ok;
  };
  const fullNodes = async () => (await nodes(url)).filter(({ diskFull }) => diskFull === true).length;
  let next = 0;
  /** Returns the keys that were acknowledged. */
  const burst = async (headers = {}) => {
    const keys: string[] = [];
    await until(
      'all disks are full',
      async () => {
        const batch = Array.from({ length: 32 }, () => `k${next++}`);
        const areWritten = await Promise.all(batch.map((key) => send('PUT', `${key}?w=1`, headers)));
        keys.push(...batch.filter((_, i) => areWritten[i]));
        return (await fullNodes()) === NAMES.length;
      },
      90_000,
    );
    return keys;
  };
  const healed = () =>
    until(
      'all nodes take writes',
      async () => (await fullNodes()) === 0 && (await send('PUT', `k${next++}?pw=3&w=3`)),
      HEALED_MS,
    );
  await healed();
  return { cluster, volumes, send, burst, healed };
}

it.skipIf(!isRoot)(
  'full disks heal when a burst expires, and again after a crash and a foreign file',
  async () => {
    const { cluster, volumes, send, burst, healed } = await smallCluster();
    await burst({ 'Circlet-TTL': '5' });
    expect(await send('PUT', 'refused')).toBe(false);
    await healed();
    await burst({ 'Circlet-TTL': '5' });
    for (const name of NAMES) await cluster.supervisor.kill(name);
    for (const volume of volumes) {
      const { bavail, bsize } = statfsSync(volume);
      appendFileSync(join(volume, 'foreign'), new Uint8Array(bavail * bsize));
    }
    await Promise.all(NAMES.map((name) => cluster.supervisor.start(name)));
    await healed();
  },
  3 * HEALED_MS,
);

it.skipIf(!isRoot)(
  'a full cluster gets room from deletes, and then from a new node',
  async () => {
    const { cluster, send, burst, healed } = await smallCluster();
    const keys = await burst();
    for (const key of keys.splice(0, 250)) expect(await send('DELETE', key)).toBe(true);
    await healed();
    keys.push(...(await burst()));
    await cluster.supervisor.addStorage('added');
    await change(cluster, { verb: 'join', names: ['added'] });
    await healed();
    for (const key of keys) await until(`${key} is found`, () => send('GET', `${key}?r=3`));
  },
  3 * HEALED_MS,
);
