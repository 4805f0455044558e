import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nkeys } from '@nats-io/transport-node';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { natsAuthorization } from '../src/nats-server.ts';
import { circlet } from '../testing/circlet.ts';
import { clientAt } from '../testing/client.ts';
import { until, untilSucceeds } from '../testing/until.ts';
import {
  freezeUnderLoad,
  killUnderLoad,
  replaceUnderLoad,
  type RequestResult,
} from '../testing/bus-faults.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';

let cluster: LocalCluster;

const folder = mkdtempSync(join(tmpdir(), 'circlet-bus-'));

function userOf(role: string) {
  const user = nkeys.createUser();
  writeFileSync(join(folder, role), user.getSeed());
  return { nkey: user.getPublicKey(), env: { CIRCLET_NATS_NKEY_FILE: join(folder, role) } };
}

// Each role has only the permissions that the Kubernetes manifests give it.
beforeAll(async () => {
  const [storage, coordinator] = [userOf('storage'), userOf('coordinator')];
  cluster = await startLocalCluster({
    coordinators: 2,
    nats: 3,
    natsAuthorization: natsAuthorization('local', { storage: storage.nkey, coordinator: coordinator.nkey }),
    envOfRole: { storage: storage.env, coordinator: coordinator.env },
  });
});
afterAll(async () => {
  await cluster.down();
  rmSync(folder, { recursive: true });
});

const PER_SECOND = 100;
const failuresOf = (requests: readonly RequestResult[]) => requests.flatMap(({ failure }) => failure ?? []);

// Pods choose their servers at random, so every server fails in turn.

it('no ordinary or atomic request fails when one NATS server of three is killed', async () => {
  for (const { name } of cluster.layout.nats) {
    const requests = await killUnderLoad(cluster, name, PER_SECOND);
    expect(requests.length).toBeGreaterThan(PER_SECOND / 4);
    expect(failuresOf(requests)).toEqual([]);
  }
});

it('under 5 % of requests fail while one NATS server of three is frozen', async () => {
  for (const { name } of cluster.layout.nats) {
    const requests = await freezeUnderLoad(cluster, name, 3_000, PER_SECOND);
    const failures = failuresOf(requests);
    expect(failures.length / requests.length, `${name}: ${[...new Set(failures)].join()}`).toBeLessThan(0.05);
  }
});

it('no request fails while the NATS servers are replaced one by one through lame-duck mode', async () => {
  for (const { name } of cluster.layout.nats) {
    const requests = await replaceUnderLoad(cluster, name, PER_SECOND);
    expect(requests.length).toBeGreaterThan(PER_SECOND);
    expect(failuresOf(requests)).toEqual([]);
  }
});

it('while the NATS servers have no routes, running and starting pods gather on one, and status reports the split', async () => {
  const { supervisor, urls } = cluster;
  const split = async () =>
    (await circlet<{ cluster: { busSplit?: unknown } }>(cluster, 'status')).cluster.busSplit;
  const writeEverywhere = async () => {
    for (const url of urls)
      await untilSucceeds('a write reaches every node', () =>
        clientAt(url).put('b', crypto.randomUUID(), 'v', { w: 'all' }),
      );
  };
  supervisor.partition();
  // A coordinator on the winning server may notice nothing, and then looks at the others only twice a minute.
  await supervisor.kill('coordinator-0');
  await supervisor.start('coordinator-0');
  await writeEverywhere();
  await supervisor.kill('storage-0');
  await until(
    'the coordinator finds the split',
    async () => (await clientAt(urls[0]).cluster()).busSplit?.servers === 2,
  );
  await supervisor.start('storage-0');
  await writeEverywhere();
  await expect.poll(split, { timeout: 30_000 }).toEqual({ servers: 2, nodes: 0 });
  supervisor.heal();
  await expect.poll(split, { timeout: 30_000 }).toBeUndefined();
});
