import type { KeyPage } from '@circlet/shared/api/objects.ts';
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

/** An outage that ends after the few seconds for which a command waits without `--retry-for`. */
function outageAfter(pages: number) {
  const endsMs = performance.now() + 4_000;
  proxy.fault = ({ path }) => {
    if (!path.startsWith('/v1/kv') || pages-- > 0) return undefined;
    return performance.now() < endsMs ? incomplete : undefined;
  };
}

test.each([
  ['ls', 5],
  ['export', 5],
  ['ls --retry-for 30s', 0],
])(
  '%s says what it waits for, and ends with %i if its first page is in an outage',
  async (command, expected) => {
    outageAfter(0);
    const { code, stderr } = await callCli([...command.split(' '), bucket, '--url', proxy.url]);
    expect([code, stderr]).toEqual([
      expected,
      expect.stringContaining('waiting for the owners of some keys'),
    ]);
  },
);

test('an export that has read a page waits an outage out', async () => {
  outageAfter(1);
  await callCli(['put', `${bucket}-next`, 'ada', 'v', '--url', cluster.url]);
  const { code, stderr } = await callCli(['export', '--all', '--url', proxy.url]);
  expect([code, stderr]).toEqual([0, expect.stringContaining('waiting for')]);
});
