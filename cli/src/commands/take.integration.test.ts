import { connect } from '@circlet/client/index.ts';
import { loseResponse } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, test } from 'vitest';
import { bucket, cluster, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

const set = (value: string) =>
  connect({ url: cluster.url }).atomic(bucket, { format: 'text' }).set('k', value);

async function take(...args: string[]) {
  const { code, stdout } = await callCli(['take', bucket, 'k', ...args, '--url', proxy.url]);
  return [code, stdout.toString()];
}

test('take prints the value that it deleted, even if another client wrote first, and then exits with 3', async () => {
  await set('old');
  proxy.failNext('DELETE', (forward) => set('new').then(forward));
  expect(await take()).toEqual([0, 'new']);
  expect(await take()).toEqual([3, '']);
});

test('take prints the value also when the response to its delete is lost', async () => {
  await set('first');
  proxy.failNext('DELETE', loseResponse);
  expect(await take()).toEqual([5, 'first']);
  await set('second');
  proxy.failNext('DELETE', loseResponse);
  expect(await take('--retry-for', '10s')).toEqual([0, 'second']);
});

test('take points out an ordinary key of the same name', async () => {
  await connect({ url: cluster.url }).raw.put(bucket, 'plain', 'v');
  expect(await callCli(['take', bucket, 'plain', '--url', proxy.url])).toMatchObject({
    code: 3,
    stderr: expect.stringContaining('ordinary key has this name'),
  });
});
