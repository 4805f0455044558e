import type { BucketList, Usage } from '@circlet/shared/api/buckets.ts';
import { edit } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, test } from 'vitest';
import { type CliResult, jsonOf } from '../../testing/cli.ts';
import { bucket, cluster, problem, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';
import { EXIT } from '../output/exit-codes.ts';

await useCluster();

async function run(...args: readonly string[]): Promise<CliResult> {
  return await callCli(['buckets', ...args], { env: { CIRCLET_URL: proxy.url } });
}

async function set(name: string, properties: object): Promise<void> {
  const request = {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(properties),
  };
  expect((await fetch(`${cluster.url}/v1/buckets/${encodeURIComponent(name)}`, request)).status).toBe(200);
}

/** Limits the bucket list to these buckets, and dates their last change three days back. */
function only(...names: readonly string[]) {
  const changedAt = new Date(Date.now() - 3 * 86_400_000).toISOString();
  return edit<BucketList>(({ buckets }) => ({
    buckets: buckets.filter((each) => names.includes(each.bucket)).map((each) => ({ ...each, changedAt })),
  }));
}

test('buckets prints a table of the buckets that have data or properties', async () => {
  expect((await run()).stdout.toString()).toBe(
    'no bucket has data or properties\nData is shown only for the buckets that the token may list.\n',
  );
  await set('carts', { r: 2 });
  await set('carts', { r: 1, w: 'all' });
  await set('é', { sloppy: false });
  for (const path of ['kv/carts/1', 'kv/carts/2', 'kv/demo/1?w=all', 'atomic/demo/1'])
    await fetch(`${cluster.url}/v1/${path}`, { method: 'PUT', body: 'value' });
  proxy.fault = ({ path }) => (path === '/v1/buckets' ? only('carts', 'é') : undefined);
  await expect
    .poll(async () => (await run()).stdout.toString().split('\n'))
    .toEqual([
      'BUCKET  KEYS  BYTES  ATOMIC KEYS  ATOMIC BYTES  PROPERTIES    VERSION  CHANGED',
      'carts      2   10 B            -             -  r=1 w=all           2  3d00h ago',
      'demo       1    5 B            1           5 B  -                   0  -',
      'é          -      -            -             -  sloppy=false        1  3d00h ago',
      'Keys and bytes are estimates that may lag. Data is shown only for the buckets that the token may list.',
      '',
    ]);
});

test.each([
  [edit<Usage>((usage) => ({ ...usage, complete: false })), 'buckets may be missing'],
  [problem('not_found'), 'only buckets with properties are shown'],
])(
  'buckets warns if the usage is incomplete or unknown, and still shows the properties',
  async (fault, warning) => {
    await set(bucket, { r: 1 });
    proxy.fault = ({ path }) => (path === '/v1/usage' ? fault : undefined);
    const { code, stdout, stderr } = await run();
    expect(code).toBe(0);
    expect(stderr).toContain(warning);
    expect(stdout.toString()).toMatch(new RegExp(`^${bucket} .* r=1 `, 'm'));
  },
);

test('buckets -o json prints the responses of the coordinator', async () => {
  await set(bucket, { r: 1 });
  const list = (await (await fetch(`${cluster.url}/v1/buckets`)).json()) as BucketList;
  expect(list.buckets).toContainEqual({
    bucket,
    version: 1,
    changedAt: expect.any(String),
    properties: { r: 1 },
  });
  expect(jsonOf(await run('-o', 'json'))).toEqual({
    ...list,
    usage: await (await fetch(`${cluster.url}/v1/usage`)).json(),
  });
});

test('buckets set changes the given properties, resets empty ones and keeps the others', async () => {
  await set(bucket, { r: 1, w: 'all' });
  const result = await run('set', bucket, 'r=', 'sloppy=false', 'valueBytes=100', 'reconcile=lww');
  expect(result.code).toBe(0);
  expect(result.stderr).toBe('');
  expect(result.stdout.toString()).toContain('w=all sloppy=false');
  expect(proxy.calls()).toEqual([
    [`PATCH /v1/buckets/${bucket}`, { r: null, sloppy: false, valueBytes: 100, reconcile: 'lww' }],
  ]);
});

test('buckets set reports a refusal by the cluster, and sends nothing for malformed arguments', async () => {
  const refused = await run('set', bucket, 'r=4');
  expect(refused.code).toEqual(EXIT.usage);
  expect(refused.stdout).toHaveLength(0);
  expect(refused.stderr).toContain('r must be at most 3, the number of replicas of a key.');
  expect((await run('set', bucket, 'r')).code).toBe(EXIT.usage);
  expect((await run('set', '..', 'r=1')).code).toBe(EXIT.usage);
  expect(proxy.seen).toHaveLength(1);
});

test.each([
  ['ttl=60', /no property "ttl".*ttlSeconds/],
  ['ttlSeconds=1h', /whole number from 1 to \d+.*null.*ttlSeconds=/],
])('buckets set %s says what is valid', async (word, message) => {
  expect(await run('set', 'users', word)).toMatchObject({ code: 2, stderr: expect.stringMatching(message) });
});
