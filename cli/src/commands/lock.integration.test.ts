import { once } from 'node:events';
import { hostname } from 'node:os';
import type { Readable } from 'node:stream';
import { connect } from '@circlet/client/index.ts';
import { deadUrl, respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, onTestFinished, test } from 'vitest';
import { runCli, startCli } from '../../testing/cli.ts';
import { bucket, cluster, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';
import { KEEPER } from '../lock/messages.ts';

await useCluster();

const locks = () => connect({ url: cluster.url }).atomic(bucket);

/** `done` waits for every process that has inherited the output, so it also shows that the command's children have ended. */
function lock(options: string[], command: string[], stdin = '') {
  const started = startCli(['lock', bucket, 'k', ...options, '--', ...command], {
    env: { CIRCLET_URL: cluster.url },
    stdin,
  });
  onTestFinished(() => void started.child.kill('SIGKILL'));
  return { ...started, running: once(started.child.stdout as Readable, 'data') };
}

const sh = (script: string) => ['sh', '-c', script];

test('lock passes the token, input and arguments to the command, exits as it did, and releases the lock', async () => {
  const script = 'echo "$CIRCLET_FENCING_TOKEN $0 $(cat)"; exit 42';
  const { code, stdout, stderr } = await lock([], [...sh(script), '--url'], 'input').done;
  const [token = '', ...rest] = stdout.toString().trim().split(' ');
  expect(code).toBe(42);
  expect(stderr).toBe('');
  expect(rest).toEqual(['--url', 'input']);
  await using next = await locks().lock('k', { waitMs: 0 });
  expect(next.token - BigInt(token)).toBe(2n);
});

test('lock does not run the command if the lock stays held, and leaves the queue when it is interrupted', async () => {
  await using _ = await locks().lock('k');
  const { code, stdout } = await lock(['--wait', '0s'], ['echo', 'ran']).done;
  expect(code).toBe(7);
  expect(stdout).toHaveLength(0);
  const { child, done } = lock([], ['echo', 'ran']);
  const queue = () => locks().get('.circlet-lock-queue:k');
  await expect.poll(queue).toBeDefined();
  child.kill('SIGINT');
  expect((await done).stdout).toHaveLength(0);
  expect(child.signalCode).toBe('SIGINT');
  expect(await queue()).toBeUndefined();
});

test("on a terminal, the keeper's messages escape the lock's name", async () => {
  const key = 'a\u001B[41m\u202Eb';
  await using _ = await locks().lock(key);
  const onTerminal = `if (!process.env.${KEEPER}) process.stderr.isTTY = true`;
  const { stderr } = await runCli(['lock', bucket, key, '--wait', '0s', '--', 'true'], {
    env: { CIRCLET_URL: cluster.url, FORCE_COLOR: '1' },
    nodeArgs: ['--import', `data:text/javascript,${onTerminal}`],
  });
  expect(stderr).toContain(String.raw`circlet: ${bucket}/a\u{1b}[41m\u{202e}b is still locked`);
});

test.each([
  ['l -- echo hi', 'exactly a bucket and a key'],
  ['l k x -- true', 'exactly a bucket and a key'],
  ['l k true', '-- is needed'],
  ['l k ls -la', '-- is needed'],
])('"lock %s" exits with 2', async (args, message) => {
  const result = await callCli(['lock', '--url', cluster.url, ...args.split(' ')]);
  expect(result).toMatchObject({ code: 2, stderr: expect.stringContaining(message) });
});

test('lock says that it waits, and that a key without a TTL never frees itself', async () => {
  await locks().set('k', 'no lock');
  const { child, done } = lock([], ['true']);
  let said = '';
  child.stderr?.on('data', (chunk: Buffer) => (said += chunk.toString()));
  await expect.poll(() => said).toMatch(/waiting for the lock.*\n.*no TTL/);
  await locks().delete('k');
  expect((await done).code).toBe(0);
});

test('lock exits with 127 for a missing program, and with 5 if no coordinator listens', async () => {
  const url = await deadUrl();
  const [missing, unreachable] = await Promise.all([
    lock([], ['no-such-program']).done,
    lock(['--url', url, '--wait', '0s'], ['true']).done,
  ]);
  expect(missing).toMatchObject({ code: 127, stderr: expect.stringContaining('cannot run no-such-program') });
  expect(unreachable.code).toBe(5);
  expect(await locks().has('k')).toBe(false);
});

test.each(['SIGTERM', 'SIGHUP'] as const)(
  'lock forwards %s, and releases the lock afterwards',
  async (signal) => {
    const script = `trap 'exit 9' ${signal.slice(3)}; echo ready; while :; do sleep 0.05; done`;
    const { child, running, done } = lock(['--ttl', '2s'], sh(script));
    await running;
    child.kill(signal);
    expect((await done).code).toBe(9);
    expect(await locks().has('k')).toBe(false);
  },
);

test('lock kills a command and its children that ignore SIGTERM when the lease is not renewed', async () => {
  proxy.fault = ({ method }) => (method === 'PUT' ? respond(503) : undefined);
  const script = "trap '' TERM; sleep 100 & echo ready; wait";
  const { done } = lock(['--ttl', '1s', '--url', proxy.url], sh(script));
  expect(await done).toMatchObject({
    code: 8,
    stderr: expect.stringMatching(/lost the lock.*ended with 137/),
  });
});

test('the command and its children do not outlive a lock command that is killed', async () => {
  const { child, running, done } = lock([], sh('sleep 100 & sleep 0.1; echo ready; wait'));
  await running;
  child.kill('SIGKILL');
  expect((await done).code).toBeNull();
});

test('lock names its program, host and pid but no argument, and holder prints them', async () => {
  const holder = () => callCli(['holder', '--url', cluster.url, bucket, 'k']);
  const { child, running, done } = lock(
    [],
    ['/bin/sh', '-c', 'echo $CIRCLET_FENCING_TOKEN; exec sleep 600', 'secret'],
  );
  const token = String(await running).trim();
  expect(String((await holder()).stdout)).toBe(`${token}\tsh on ${hostname()} (pid ${child.pid})\n`);
  child.kill('SIGTERM');
  await done;
  expect((await holder()).code).toBe(3);
});

test('lock says who is in the way, without the control characters of its value', async () => {
  await lock(['--value', 'ada\u001b[2J'], sh('echo; exec sleep 600')).running;
  const { stderr } = await lock(['--wait', '0s'], ['true']).done;
  expect(stderr).toContain(String.raw`It is held by "ada\u{1b}[2J".`);
  let said = '';
  lock([], ['true']).child.stderr?.on('data', (chunk: Buffer) => (said += chunk.toString()));
  await expect.poll(() => said).toContain('It is held by "ada');
});

test('a --value of too many bytes is a usage error', async () => {
  expect(await lock(['--value', 'é'.repeat(1_501)], ['true']).done).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--value may have at most 3000 bytes'),
  });
});

test('holder --watch prints a line for each holder', async () => {
  const { child } = startCli(['holder', bucket, 'k', '--watch'], { env: { CIRCLET_URL: cluster.url } });
  onTestFinished(() => void child.kill('SIGKILL'));
  let printed = '';
  child.stdout?.on('data', (chunk: Buffer) => (printed += chunk.toString()));
  await expect.poll(() => printed).toBe('none\n');
  await using held = await locks().lock('k', { value: 'ada' });
  await expect.poll(() => printed).toBe(`none\n${held.token}\tada\n`);
});
