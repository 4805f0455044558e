import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { deadUrl, listen } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { expect, onTestFinished, test } from 'vitest';
import { jsonOf } from '../../testing/cli.ts';
import { cluster, problem, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();
const flooded = await clusterForFile();

const KEY = `secret\u001b[2J\n${'x'.repeat(900)}end`;
await fetch(`${cluster.url}/v1/kv/quiet/k`);
const operations = Array.from({ length: 250 }, () => ({ op: 'get', bucket: 'busy', key: KEY }));
for (let i = 0; i < 8; i++)
  await fetch(`${flooded.url}/v1/batch`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ operations }),
  });

const status = async (url: string) => (await callCli(['status', '--url', url])).stdout.toString();

/** Like a Service, it gives each connection to one coordinator. Only every fifth reaches the flooded one. */
async function balancer(): Promise<string> {
  let connections = 0;
  const server = createServer((socket) => {
    const { port } = new URL(++connections % 5 === 0 ? flooded.url : cluster.url);
    pipeline(socket, connect(Number(port), '127.0.0.1'), socket, () => socket.destroy());
  });
  onTestFinished(() => void server.close());
  return await listen(server);
}

test('status finds the flooded coordinator behind a balancer, and shows its busy key as text', async () => {
  expect(await status(await balancer())).toContain(
    [
      'Load of the last minute through the 2 coordinators that answered: 2,001 units. A small get or put is one unit.',
      'KIND    NAME                                                       LOAD  SHARE  GOT 429',
      'caller  anonymous                                                 2,001   100%        0',
      'bucket  busy                                                      2,000    99%        0',
      String.raw`key     secret\u{1b}[2J\u{a}xxxx…xxxxxxxxxxxxxxxxxxxxend in busy  2,000    99%        0`,
    ].join('\n'),
  );
});

test('status counts each coordinator of --url once, and warns of one that does not answer', async () => {
  const dead = await deadUrl();
  const result = await callCli([
    'status',
    '-o',
    'json',
    '--url',
    [cluster.url, proxy.url, flooded.url, dead].join(),
  ]);
  expect(result).toMatchObject({
    code: 0,
    stderr: expect.stringContaining(`may lack a coordinator at ${dead}`),
  });
  expect(JSON.parse(result.stdout.toString()).load).toMatchObject({
    coordinators: 2,
    total: 2_001,
    busiest: expect.arrayContaining([{ kind: 'key', bucket: 'busy', name: KEY, load: 2_000, refused: 0 }]),
  });
});

test('status gives a light load one line', async () => {
  expect(await status(cluster.url)).toMatch(
    /^Load of .* the one coordinator that answered: 1 unit\..*\n(?!KIND)/m,
  );
});

test('status shows the load without a warning to a token of five requests a second', async () => {
  let requests = 0;
  proxy.fault = () => (++requests > 5 ? problem('overloaded', { reason: 'rate' }) : undefined);
  const { stdout, stderr } = await callCli(['status', '--url', proxy.url]);
  expect(String(stdout)).toContain('the one coordinator that answered');
  expect(stderr).not.toContain('429');
  expect(requests).toBe(6);
});

test("a report's traffic, events and metrics do not name the busy key", async () => {
  const report = JSON.stringify(jsonOf(await callCli(['report', '-', '--url', flooded.url])));
  expect(report).toContain('"missing":[]');
  expect(report).not.toMatch(/secret\\|x{20}/);
});
