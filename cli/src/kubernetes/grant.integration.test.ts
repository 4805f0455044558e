import { hash } from 'node:crypto';
import { statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { type FakeCluster, filesIn, newCluster } from '../../testing/overlay.ts';

const run = (cluster: FakeCluster, line: string) => cluster.run(...(line.split(' ') as [string]));

test('kubernetes grant writes a private Secret, credentials lists its token, and revoke leaves no trace of it', async () => {
  const cluster = await newCluster('--namespace kv');
  const { directory, secrets: before } = cluster;
  const granted = await run(cluster, 'grant shop --namespace web --bucket carts --expires 90d');
  const file = 'secrets/applications/shop.json';
  expect(granted.stderr).toContain('shop has the rights read,write on carts.');
  expect(String(granted.stdout)).toBe(`kubectl apply -f '${join(directory, file)}'\n`);
  const { metadata, stringData } = JSON.parse(filesIn(directory)[file] ?? '');
  expect(metadata).toEqual({ name: 'shop-circlet', namespace: 'web' });
  expect(stringData).toMatchObject({ CIRCLET_URL: 'https://circlet.kv.svc', 'ca.crt': before['ca.crt'] });
  expect(cluster.secrets['access.json']).toContain(hash('sha256', stringData.CIRCLET_TOKEN));
  for (const each of [file, 'secrets/saved.json'])
    expect(statSync(join(directory, each)).mode & 0o777).toBe(0o600);
  expect(String((await run(cluster, 'credentials')).stdout)).toMatch(
    /shop +\d{4}-\S+ +web +read,write on carts\ncertificate +ca.crt/,
  );

  expect((await run(cluster, 'rotate token shop')).stderr).toContain('give --expires');
  expect(await run(cluster, 'rotate token shop --expires never')).toMatchObject({ code: 0 });
  expect(String((await run(cluster, 'revoke shop')).stdout)).toContain(
    'kubectl -n web delete secret shop-circlet',
  );
  expect(cluster.secrets).toEqual(before);
  expect(JSON.stringify(filesIn(directory))).not.toContain(stringData.CIRCLET_TOKEN);
});

test('a mistaken grant, revoke or rotate names its cause and changes no secret', async () => {
  const cluster = await newCluster('--cert-manager');
  const before = cluster.objects;
  for (const [line, cause] of Object.entries({
    'grant shop': "required option '--bucket",
    'grant admin --bucket carts': 'already has a token',
    'grant ../shop --bucket carts': 'no name for Kubernetes',
    'grant shop --bucket=': 'Give a bucket',
    'grant shop --bucket carts --expires 90': 'such as 90d',
    'revoke shop': 'It has: admin',
    'revoke admin': 'backup job',
    'rotate token': 'give a name',
    'rotate ca': 'cert-manager',
    rotate: 'say what',
  })) {
    const { code, stderr } = await run(cluster, line);
    expect(code !== 0).toBe(true);
    expect(stderr).toContain(cause);
  }
  expect(cluster.objects).toEqual(before);
});

test.each([['grant', 'shop', '--bucket', 'carts'], ['replace', 'storage-1'], ['credentials']])(
  'kubernetes %s says how to create the secrets of a new cluster, and refuses those of another',
  async (command, ...args) => {
    const [cluster, other] = [await newCluster(), await newCluster()];
    cluster.objects = [];
    expect(await cluster.run(command, ...args)).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(
        /has no secrets.*kubectl create -f .*namespace.yaml' -f .*saved.json'\n$/,
      ),
    });
    cluster.objects = other.objects;
    expect((await cluster.run(command, ...args)).stderr).toContain('holds another cluster');
    expect(cluster.objects).toEqual(other.objects);
  },
);

test('a change that cannot be confirmed is stored all the same, and fails only a revoke', async () => {
  const cluster = await newCluster();
  const labels = { 'app.kubernetes.io/name': 'circlet', 'app.kubernetes.io/component': 'coordinator' };
  const status = { conditions: [{ type: 'Ready', status: 'True' }] };
  cluster.objects = [
    ...cluster.objects,
    { kind: 'Pod', metadata: { name: 'c', namespace: 'circlet', labels }, status },
  ];
  expect(await run(cluster, 'grant shop --bucket carts')).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/is stored, but may take 90 s.*forbidden/),
  });
  expect(cluster.secrets['access.json']).toContain('shop');
  expect(await run(cluster, 'revoke shop')).toMatchObject({ code: 1 });
  expect(cluster.secrets['access.json']).not.toContain('shop');
});
