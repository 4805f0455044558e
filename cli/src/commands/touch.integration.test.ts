import { describe, expect, test } from 'vitest';
import { jsonOf } from '../../testing/cli.ts';
import { bucket, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();

const argsOf = (command: string, args: string[]) => [command, bucket, ...args, '--url', proxy.url];
const run = (command: string, ...args: string[]) => callCli(argsOf(command, args));
const onTerminal = (command: string, ...args: string[]) =>
  callCli(argsOf(command, args), { terminal: 'stderr' });

describe.each([
  ['an ordinary key', []],
  ['an atomic key', ['--atomic']],
])('the expiry of %s', (_name, kind) => {
  test('touch sets it, put --keep-ttl keeps it, and get shows it', async () => {
    await run('put', 'k', 'old', ...kind);
    const touched = jsonOf(await run('touch', 'k', '--ttl', '2h', '-o', 'json', ...kind)) as {
      expiresAt: string;
    };
    expect(touched).toMatchObject({ existed: true, ttlSeconds: expect.closeTo(7200, -2) });
    await run('put', 'k', 'new', '--replace', '--keep-ttl', ...kind);
    const { expiresAt } = touched;
    expect(jsonOf(await run('get', 'k', '-o', 'json', ...kind))).toMatchObject({ siblings: [{ expiresAt }] });
    expect(await run('get', 'k', ...kind)).toEqual({ code: 0, stdout: Buffer.from('new'), stderr: '' });
    expect((await onTerminal('get', 'k', ...kind)).stderr).toContain(`, at ${expiresAt}.`);
  });

  test('delete tells a terminal whether the key existed, and touch of a deleted key exits with 3', async () => {
    await run('put', 'k', 'v', ...kind);
    expect(await onTerminal('delete', 'k', ...kind)).toMatchObject({
      code: 0,
      stderr: `Deleted ${bucket}/k.\n`,
    });
    expect((await run('touch', 'k', '--ttl', '1h', ...kind)).code).toBe(3);
    expect(await onTerminal('delete', 'k', ...kind)).toMatchObject({
      code: 0,
      stderr: `${bucket}/k had no value.\n`,
    });
  });
});

test('increment gives a TTL to a counter that has none, and its result and its refusal give the time left', async () => {
  await run('increment', 'k');
  expect(await onTerminal('increment', 'k', '--ttl', '100h', '--keep-ttl')).toMatchObject({
    stdout: Buffer.from('2\n'),
    stderr: expect.stringContaining('expires in 4d0'),
  });
  expect(jsonOf(await run('increment', 'k', '-o', 'json'))).toMatchObject({
    ttlSeconds: expect.closeTo(360_000, -2),
  });
  expect(await run('increment', 'k', '--max', '3')).toMatchObject({
    code: 7,
    stderr: expect.stringContaining('expires in 4d0'),
  });
});

test('get starts the expiry on a line of its own on a terminal, and lists that of each sibling', async () => {
  await run('put', 'k', 'v', '--ttl', '30d');
  expect((await callCli(argsOf('get', ['k']), { terminal: 'both' })).stderr).toMatch(/^\nThe key expires/);
  await run('put', 'k', 'w');
  const table = (await run('get', 'k')).stdout.toString();
  expect(table).toMatch(/Z +\S+Z +no +v\n/);
  expect(table).toMatch(/Z +never +no +w\n/);
});
