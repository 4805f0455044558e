import type { BucketList } from '@circlet/api/buckets.ts';
import { edit } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, test } from 'vitest';
import { type CliResult, jsonOf } from '../../testing/cli.ts';
import { bucket, cluster, proxy, useCluster } from '../../testing/cluster.ts';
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

test('buckets prints a table of the buckets that have properties', async () => {
  await set('carts', { r: 2 });
  await set('carts', { r: 1, w: 'all' });
  await set('é', { sloppy: false });
  proxy.next(only('carts', 'é'), only());
  expect((await run()).stdout.toString()).toBe(
    [
      'BUCKET  PROPERTIES    VERSION  CHANGED',
      'carts   r=1 w=all           2  3d00h ago',
      'é       sloppy=false        1  3d00h ago',
      '',
    ].join('\n'),
  );
  expect((await run()).stdout.toString()).toBe('no bucket has properties\n');
});

test('buckets -o json prints the response of the coordinator', async () => {
  await set(bucket, { r: 1 });
  const list = (await (await fetch(`${cluster.url}/v1/buckets`)).json()) as BucketList;
  expect(list.buckets).toContainEqual({
    bucket,
    version: 1,
    changedAt: expect.any(String),
    properties: { r: 1 },
  });
  expect(jsonOf(await run('-o', 'json'))).toEqual(list);
});

test('buckets set changes the given properties, resets empty ones and keeps the others', async () => {
  await set(bucket, { r: 1, w: 'all' });
  const result = await run('set', bucket, 'r=', 'sloppy=false', 'valueBytes=100', 'reconcile=lww');
  expect([result.code, result.stderr]).toEqual([0, '']);
  expect(result.stdout.toString()).toContain('w=all sloppy=false');
  expect(proxy.calls()).toEqual([
    [`GET /v1/buckets/${bucket}`, undefined],
    [`PUT /v1/buckets/${bucket}`, { w: 'all', sloppy: false, valueBytes: 100, reconcile: 'lww' }],
  ]);
});

test('buckets set reports a refusal by the cluster, and sends nothing for malformed arguments', async () => {
  const refused = await run('set', bucket, 'r=4');
  expect([refused.code, refused.stdout.length]).toEqual([EXIT.usage, 0]);
  expect(refused.stderr).toContain('r must be at most 3, the number of replicas of a key.');
  expect((await run('set', bucket, 'r')).code).toBe(EXIT.usage);
  expect((await run('set', '..', 'r=1')).code).toBe(EXIT.usage);
  expect(proxy.seen).toHaveLength(2);
});
