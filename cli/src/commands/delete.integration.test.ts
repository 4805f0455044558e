import { afterForwarding, drop, type Fault } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, test } from 'vitest';
import { bucket, cluster, problem, proxy, texts, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

const set = (value: string) => callCli(['put', bucket, 'k', value, '--replace', '--url', cluster.url]);
const remove = (...args: string[]) => callCli(['delete', bucket, 'k', '--url', proxy.url, ...args]);

test.each<[string, Fault]>([
  ['a proxy', (forward) => forward()],
  ['--retry-for', drop],
])('a delete that %s repeats spares a newer value', async (_who, repeat) => {
  await set('old');
  proxy.failNext(
    'DELETE',
    afterForwarding((forward) => set('newer').then(() => repeat(forward))),
  );
  expect((await remove('--retry-for', '30s')).code).toBe(0);
  expect(await texts('k')).toEqual(['newer']);
});

test('in an lww bucket, the retry of delete --prefix spares a newer value', async () => {
  await callCli(['buckets', 'set', bucket, 'reconcile=lww', '--url', cluster.url]);
  await set('old');
  proxy.failNext(
    'POST',
    afterForwarding((forward) => set('newer').then(() => drop(forward))),
  );
  expect((await callCli(['delete', bucket, '--prefix', 'k', '--yes', '--url', proxy.url])).code).toBe(0);
  expect(await texts('k')).toEqual(['newer']);
});

test('a delete whose read fails sends nothing, and exits with 5', async () => {
  await set('old');
  proxy.failNext('GET', problem('quorum_unavailable', { need: 2, got: 1 }));
  expect(await remove()).toMatchObject({ code: 5, stderr: expect.stringContaining('Nothing was written.') });
  expect(proxy.sent('DELETE')).toEqual([]);
});

test('with a token that may only write, a delete is not retried once it may have been applied', async () => {
  await set('old');
  proxy.fault = ({ method }) => (method === 'GET' ? problem('forbidden') : afterForwarding(drop));
  expect((await remove('--retry-for', '30s')).code).toBe(5);
  expect(proxy.sent('DELETE')).toHaveLength(1);
  expect(await texts('k')).toEqual([]);
});
