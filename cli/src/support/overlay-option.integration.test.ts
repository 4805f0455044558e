import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../testing/cli.ts';
import { newCluster } from '../../testing/overlay.ts';

/** A cluster whose coordinators respond to every get with their name and the caller's token. */
async function setUp() {
  const cluster = await newCluster();
  const { 'circlet-https.crt': cert, 'circlet-https.key': key, token } = cluster.secrets;
  const addCoordinator = async (name: string, more: object = {}) => {
    const server = createServer({ cert, key }, ({ headers }, response) => {
      const fields = {
        'circlet-trace-id': '1',
        'circlet-context': 'c',
        etag: '"1"',
        'content-type': 'text/plain',
      };
      response.writeHead(200, fields).end(`${name} ${headers.authorization}`);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    const labels = { 'app.kubernetes.io/name': 'circlet', 'app.kubernetes.io/component': 'coordinator' };
    const status = { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] };
    const { port } = server.address() as AddressInfo;
    const pod = { kind: 'Pod', metadata: { name, namespace: 'circlet', labels, ...more }, status, port };
    cluster.objects = [...cluster.objects, pod];
  };
  const run = async (args: string[], env = {}) => {
    const { code, stdout, stderr } = await runCli(args, { env: { ...cluster.env, ...env } });
    return { code, said: String(stdout) + stderr };
  };
  return { cluster, token, addCoordinator, run };
}

test('a command with an overlay reaches a coordinator that stays, with the CA and the admin token', async () => {
  const { cluster, token, addCoordinator, run } = await setUp();
  const get = ['get', 'b', 'k'];
  const env = { CIRCLET_OVERLAY: cluster.directory };
  expect(await run(get, env)).toMatchObject({
    code: 5,
    said: expect.stringContaining('no coordinator runs'),
  });
  await addCoordinator('leaving', { deletionTimestamp: '2026-12-17T06:00:00Z' });
  await addCoordinator('staying');
  // Longer than a client waits for its connection.
  expect((await run(get, { ...env, FAKE_FORWARD_MS: '3500' })).said).toContain('staying');
  expect((await run(get, env)).said).toBe(`staying Bearer ${token}`);
  expect((await run(get, { ...env, CIRCLET_TOKEN: 'mine' })).said).toBe('staying Bearer mine');
  const elsewhere = { CIRCLET_URL: 'http://127.0.0.1:1' };
  expect((await run([...get, '--overlay', cluster.directory], elsewhere)).said).toContain('staying');
  expect((await run([...get, '--url', elsewhere.CIRCLET_URL], env)).said).toContain('127.0.0.1:1');
  expect(await run(get, { ...env, ...elsewhere })).toMatchObject({
    code: 2,
    said: expect.stringContaining('Unset one'),
  });
});

test("a command sends nothing to a cluster that is not the overlay's, and one that is no client ignores the overlay", async () => {
  const { cluster, addCoordinator, run } = await setUp();
  await addCoordinator('other');
  const file = join(cluster.directory, 'cluster-id');
  writeFileSync(file, readFileSync(file, 'utf8').replace(/./, 'x'));
  const env = { CIRCLET_OVERLAY: cluster.directory };
  expect(await run(['get', 'b', 'k'], env)).toMatchObject({
    code: 1,
    said: expect.stringContaining('another cluster'),
  });
  expect(await run(['token', 'shop', '--bucket', 'b'], env)).toMatchObject({ code: 0 });
});

const BACKUP = join(import.meta.dirname, '../../../storage/testing/backups/3fdbc69');
const RECONCILER = join(import.meta.dirname, '../../../examples/reconcilers/max-number.ts');

// An operator reads backups when the cluster is gone, and usually has CIRCLET_OVERLAY set.
test.for([
  ['backup verify', ['backup', 'verify', BACKUP]],
  ['export --from-backup', ['export', '--all', '--from-backup', BACKUP]],
  ['reconcile check', ['reconcile', 'check', RECONCILER]],
] as const)("%s works while the overlay's cluster is gone", async ([, args]) => {
  const { cluster, run } = await setUp();
  cluster.objects = [];
  expect(await run([...args], { CIRCLET_OVERLAY: cluster.directory })).toMatchObject({ code: 0 });
});

test("backup --from reads its location while the overlay's cluster is gone", async () => {
  const { cluster, run } = await setUp();
  cluster.objects = [];
  const empty = join(cluster.directory, 'backups');
  const { said } = await run(['backup', '--from', empty], { CIRCLET_OVERLAY: cluster.directory });
  expect(said).toContain(`${empty} holds no backups`);
});

test('a command names the variable that points to no overlay', async () => {
  const { cluster, run } = await setUp();
  expect(await run(['status'], { CIRCLET_OVERLAY: join(cluster.directory, 'secrets') })).toMatchObject({
    code: 2,
    said: expect.stringContaining('which CIRCLET_OVERLAY names, is no overlay'),
  });
});

test('wait names the rollout that it waits for, and a pod that keeps crashing', async () => {
  const { cluster, run } = await setUp();
  const workload = (name: string, status: object) => ({
    kind: 'StatefulSet',
    metadata: { name, namespace: 'circlet', generation: 2 },
    status: { observedGeneration: 2, ...status },
  });
  cluster.objects = [
    ...cluster.objects,
    workload('nats', { currentRevision: 'a', updateRevision: 'b' }),
    workload('storage', {}),
    {
      kind: 'Pod',
      metadata: {
        name: 'nats-2',
        namespace: 'circlet',
        labels: { 'app.kubernetes.io/name': 'circlet', 'app.kubernetes.io/component': 'nats' },
      },
      status: { containerStatuses: [{ ready: false, restartCount: 2 }] },
    },
  ];
  expect(await run(['wait', '--for', '50ms', '--overlay', cluster.directory])).toMatchObject({
    code: 6,
    said: expect.stringContaining(
      'nats is rolling out; coordinator is not applied; nats-2 does not start, and "kubectl -n circlet describe',
    ),
  });
});

test.each([
  [3, 'removed storage pods have yet to hand over their data'],
  [0, 'storage is rolling out'],
])('wait for storage that is scaled from 6 to %i says "%s"', async (replicas, reason) => {
  const { cluster, run } = await setUp();
  cluster.objects = [
    ...cluster.objects,
    {
      kind: 'StatefulSet',
      metadata: { name: 'storage', namespace: 'circlet', generation: 2 },
      spec: { replicas },
      status: { observedGeneration: 2, replicas: 6, updatedReplicas: replicas },
    },
  ];
  const { said } = await run(['wait', '--for', '50ms', '--overlay', cluster.directory]);
  expect(said).toContain(reason);
});
