import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { newCluster } from '../../../testing/overlay.ts';

/** Whether a pod started before every change, or after it. */
const [OLD, NEW] = ['2000-01-01T00:00:00Z', '2100-01-01T00:00:00Z'];
const mounting = (secretName: string, mount = {}) => ({
  volumes: [{ name: 'v', secret: { secretName } }],
  containers: [{ volumeMounts: [{ name: 'v', ...mount }] }],
});
const WITH_VARIABLES = { containers: [{ envFrom: [{ secretRef: { name: 'shop-circlet' } }] }] };

async function setUp() {
  const cluster = await newCluster();
  const others = (kind: string, namespace: string) =>
    cluster.objects.filter((each) => each.kind !== kind || each.metadata.namespace !== namespace);
  return {
    cluster,
    rotate: async (line: string) => {
      const { stdout, stderr } = await cluster.run('rotate', ...line.split(' '), '--for', '50ms');
      return stderr + String(stdout);
    },
    /** Replaces the pods of a namespace by one. */
    run: (
      spec: object,
      creationTimestamp: string,
      { namespace = 'circlet', ready = 'True', phase = 'Running', labels = {} } = {},
    ) => {
      const status = { phase, conditions: [{ type: 'Ready', status: ready }] };
      const pod = {
        kind: 'Pod',
        metadata: { name: 'p', namespace, creationTimestamp, labels },
        spec,
        status,
      };
      cluster.objects = [...others('Pod', namespace), pod];
    },
    applyShop: (creationTimestamp = new Date().toISOString()) => {
      const file = join(cluster.directory, 'secrets/applications/shop.json');
      const { metadata, stringData } = JSON.parse(readFileSync(file, 'utf8'));
      const data = Object.fromEntries(
        Object.entries<string>(stringData).map(([key, text]) => [key, btoa(text)]),
      );
      cluster.objects = [
        ...others('Secret', 'web'),
        { kind: 'Secret', metadata: { ...metadata, creationTimestamp }, data },
      ];
    },
  };
}

test('a step of a rotation returns, and the next begins, only once the pods have it', async () => {
  const { cluster, rotate, run } = await setUp();
  run(mounting('circlet-nats-keys'), OLD);
  expect(await rotate('nkeys')).toMatch(
    /Step 1 of 3.*step 1 is not finished: the pod circlet\/p needs a restart/s,
  );
  const { secrets } = cluster;
  expect(await rotate('nkeys')).toContain('Step 1 of 3');
  expect(await rotate('ca')).toContain('nkeys is at step 1');
  expect(await rotate('--applied 2')).toContain('only at step 1');
  run(mounting('circlet-nats-keys'), NEW, { ready: 'False' });
  expect(await rotate('--continue')).toContain('is not Ready');
  expect(cluster.secrets).toEqual(secrets);

  run(mounting('circlet-nats-keys'), NEW);
  expect(await rotate('--continue')).toContain('Step 2 of 3');
  for (let i = 0; i < 2; i++) expect(await rotate('--applied 2')).toContain('Step 3 of 3');
  expect(await rotate('--continue')).toContain('complete');
  expect(await rotate('--continue')).toContain('No rotation');
});

test('a rotation of the nkeys keeps those in use, although an earlier one was lost halfway', async () => {
  const { cluster, rotate } = await setUp();
  const isState = ({ metadata }: { metadata: { name: string } }) => metadata.name === 'circlet-state';
  const state = cluster.objects.filter(isState);
  await rotate('nkeys');
  await rotate('--applied 1');
  const inUse = /NEXT_STORAGE_NKEY: (.*)/.exec(cluster.secrets['nats-keys.conf']!)?.[1];
  cluster.objects = [...cluster.objects.filter((each) => !isState(each)), ...state];
  await rotate('nkeys');
  expect(cluster.secrets['nats-keys.conf']!.match(/.*STORAGE_NKEY.*/g)).toEqual([
    `STORAGE_NKEY: ${inUse}`,
    expect.stringMatching(/^NEXT_/),
  ]);
});

test("a rotation of the operator's token waits for a running backup", async () => {
  const { cluster, rotate, run } = await setUp();
  const old = cluster.secrets['token'];
  const labels = { 'app.kubernetes.io/component': 'backup' };
  run(mounting('circlet-operator'), OLD, { labels });
  await rotate('token admin');
  expect(cluster.secrets['token']).toBe(old);
  expect(await rotate('--continue')).toContain('has not finished its backup');
  expect(cluster.secrets['token']).not.toBe(old);
  run(mounting('circlet-operator'), OLD, { labels, phase: 'Succeeded' });
  expect(await rotate('--continue')).toContain('Step 3');
});

test('a new token needs a restart only of a pod whose copy Kubernetes never updates', async () => {
  const { cluster, rotate, run, applyShop } = await setUp();
  await cluster.run('grant', 'shop', '--namespace', 'web', '--bucket', 'carts');
  await rotate('token shop');
  expect(await rotate('--continue')).toContain('applications/shop.json');
  applyShop();
  for (const spec of [WITH_VARIABLES, mounting('shop-circlet', { subPath: 'CIRCLET_TOKEN' })]) {
    run(spec, OLD, { namespace: 'web' });
    expect(await rotate('--continue')).toContain('web/p needs a restart');
  }
  run(mounting('shop-circlet'), OLD, { namespace: 'web' });
  expect(await rotate('--continue')).toContain('to reload');
  applyShop(new Date(Date.now() - 600_000).toISOString());
  expect(await rotate('--continue')).toContain('Step 3');
});

test('a new CA signs nothing until the applications have restarted with it, and renew works at every step', async () => {
  const { cluster, rotate, run, applyShop } = await setUp();
  await cluster.run('grant', 'shop', '--namespace', 'web', '--bucket', 'carts');
  applyShop();
  expect(await rotate('ca')).toMatch(/keytool.*applications\/shop.json/s);
  expect(await cluster.run('renew')).toMatchObject({ code: 0 });
  expect(await rotate('--continue')).toContain('web/shop-circlet does not have');
  applyShop();
  run(mounting('shop-circlet'), OLD, { namespace: 'web' });
  expect(await rotate('--continue')).toContain('web/p needs a restart');
  run(mounting('shop-circlet'), NEW, { namespace: 'web' });
  expect(await rotate('--continue')).toContain('Step 2');
  expect(await cluster.run('renew')).toMatchObject({ code: 0 });
});
