import { expect, test } from 'vitest';
import { bucket, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

const run = (...args: string[]) => callCli(['--url', proxy.url, ...args]);

test.each([
  [
    ['delete', 'b', '-Vx3aB', '--atomic'],
    "unknown option '-Vx3aB'. If it is data, give the options first, then --",
  ],
  [['get', 'b', '-old'], "unknown option '-old'. If it is data"],
  [['ls', '-0x'], "unknown option '-0x'. If it is data"],
  [
    ['put', 'b', 'k', '-----BEGIN PRIVATE KEY-----\nsecret\n'],
    "'-----BEGIN PRIVATE KEY-----…'. If it is data",
  ],
  [['put', 'b', 'k', '-V'], "'-V' stands in place of an argument"],
  [['explain', 'get', 'b', '--version'], "'--version' stands in place of an argument"],
  [['ls', 'b', '--prefix', '-Vx'], 'write --prefix=VALUE'],
  [['ls', 'b', '--prefix', '-ojson', '--atomic'], 'write --prefix=VALUE'],
  [['ls', 'b', '--prefix', '--timeout=1s', '--atomic'], 'write --prefix=VALUE'],
])('%j is refused, because an option in it may be data', async (args, message) => {
  expect(await run(...args)).toEqual({
    code: 2,
    stdout: Buffer.alloc(0),
    stderr: expect.stringContaining(message),
  });
});

test('data with a dash is used after -- and =, and options keep their meaning', async () => {
  await run('put', '--', bucket, '-Vx', '-V');
  expect(String((await run('get', bucket, '--', '-Vx')).stdout)).toBe('-V');
  expect(String((await run('ls', bucket, '--prefix=-V', '--start', '-A', '-otable')).stdout)).toBe('-Vx\n');
  expect(String((await run('get', '-V')).stdout)).toMatch(/^\d+\.\d+\.\d+/);
});
