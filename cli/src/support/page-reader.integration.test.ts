import type { KeyPage } from '@circlet/api/objects.ts';
import { edit } from '@circlet/cluster/testing/fault-proxy.ts';
import { beforeEach, expect, test } from 'vitest';
import { bucket, cluster, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();
beforeEach(async () => void (await callCli(['put', bucket, 'ada', 'v', '--url', cluster.url])));

const incomplete = edit<KeyPage>((page) => ({
  ...page,
  keys: [],
  objects: [],
  complete: false,
  missing: [3],
}));

test.each([
  ['export', '"ada"'],
  ['ls', 'ada'],
  ['delete --all --yes', 'deleted 1 key'],
])('%s reads an incomplete page again', async (command, output) => {
  proxy.next(incomplete, incomplete);
  const { code, stdout } = await callCli([...command.split(' '), bucket, '--url', proxy.url]);
  expect(code).toBe(0);
  expect(String(stdout)).toContain(output);
});

test('an export that has used up --retry-for on one page does not wait for the next', async () => {
  proxy.fault = () => incomplete;
  expect((await callCli(['export', bucket, '--retry-for', '300ms', '--url', proxy.url])).code).toBe(5);
  expect(proxy.seen.filter(({ path }) => path.startsWith('/v1/atomic'))).toHaveLength(1);
});
