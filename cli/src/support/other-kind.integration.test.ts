import { connect } from '@circlet/client/index.ts';
import { silence } from '@circlet/cluster/testing/fault-proxy.ts';
import { describe, expect, onTestFinished, test } from 'vitest';
import { type CliResult, startCli } from '../../testing/cli.ts';
import { bucket, cluster, problem, proxy, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();
const { raw } = connect({ url: cluster.url });

const argsOf = (line: string, url = proxy.url): string[] => [
  ...line.replace('BUCKET', bucket).trim().split(' '),
  '--url',
  url,
];
const run = (line: string): Promise<CliResult> => callCli(argsOf(line));

/** On a busy machine, a probe can run out of time. */
async function expectAdvice(line: string, code: number, advice: string): Promise<void> {
  await expect.poll(() => run(line)).toMatchObject({ code, stderr: expect.stringContaining(advice) });
}

describe.each([
  { flag: '', atomic: true, advice: 'add --atomic' },
  { flag: '--atomic', atomic: false, advice: 'leave out --atomic' },
])('the advice to $advice', ({ flag, atomic, advice }) => {
  test.each([
    ['get BUCKET k', 3],
    ['explain get BUCKET k', 3],
    ['touch BUCKET k --ttl 1h', 3],
    ['delete BUCKET k', 0],
    ['put BUCKET k v', 0],
    ['put BUCKET k v --replace -o json', 0],
    ['ls BUCKET --prefix k', 0],
    ['ls BUCKET --start k -o json', 0],
  ])('%s gives it only if a key of the other kind matches', async (line, code) => {
    await raw.put(bucket, 'another', 'v', { atomic });
    expect(await run(`${line} ${flag}`)).toMatchObject({
      code,
      stderr: expect.not.stringContaining('atomic'),
    });
    await raw.put(bucket, 'k', 'v', { atomic });
    await expectAdvice(`${line} ${flag}`, code, advice);
  });

  test('touch gives it although it has found a key of its own kind', async () => {
    for (const each of [true, false]) await raw.put(bucket, 'k', 'v', { atomic: each });
    await expectAdvice(`touch BUCKET k --ttl 1h ${flag}`, 0, advice);
  });

  test('ls gives it beside keys of its own kind, and behind deleted keys', async () => {
    await raw.put(bucket, 'own', 'v', { atomic: !atomic });
    for (const key of 'abcdz') await raw.put(bucket, key, 'v', { atomic });
    for (const key of 'abcd') await raw.delete(bucket, key, { atomic });
    await expectAdvice(`ls BUCKET ${flag}`, 0, advice);
  });
});

test('quorum options, which atomic keys refuse, do not hide those keys', async () => {
  await raw.put(bucket, 'k', 'v', { atomic: true });
  await expectAdvice('ls BUCKET --r 1', 0, 'add --atomic');
  await expectAdvice('get BUCKET k --r 1', 3, 'add --atomic');
});

test('a bulk delete of atomic keys mentions the ordinary keys that remain', async () => {
  await raw.put(bucket, 'k', 'v');
  await expectAdvice('delete BUCKET --all --yes --atomic', 0, 'leave out --atomic');
});

test.each(['increment BUCKET k', 'patch BUCKET k [{"op":"increment","by":1}] -o json'])(
  '%s says that it has left an ordinary key alone',
  async (line) => {
    await raw.put(bucket, 'k', '5');
    await expectAdvice(line, 0, 'separate ordinary key');
  },
);

test('a transaction names the ordinary keys that have the name of a key that it wrote', async () => {
  await raw.put(bucket, 'both', '5');
  const stdin = JSON.stringify(['new', 'both'].map((key) => ({ op: 'put', bucket, key, value: 1 })));
  await expect
    .poll(async () => (await callCli(argsOf('transaction -'), { stdin })).stderr)
    .toBe(
      `A separate ordinary key has the name ${bucket}/both. The transaction changed only the atomic one.\n`,
    );
});

test.each(['watch BUCKET', 'watch BUCKET k'])('%s mentions an atomic key', async (line) => {
  await raw.put(bucket, 'k', 'v', { atomic: true });
  const { child } = startCli(argsOf(line, cluster.url));
  onTestFinished(() => void child.kill());
  let stderr = '';
  child.stderr?.on('data', (chunk: Buffer) => (stderr += chunk.toString()));
  await expect.poll(() => stderr, { timeout: 60_000 }).toMatch(/To watch .*, add --atomic/);
});

test.each([
  ['forbidden', problem('forbidden')],
  ['without a quorum', problem('quorum_unavailable')],
  ['never answered', silence],
])('a probe that is %s is not retried, and leaves the result of ls alone', async (_, fault) => {
  await raw.put(bucket, 'k', 'v');
  proxy.fault = ({ path }) => (path.startsWith('/v1/atomic/') ? fault : undefined);
  expect(await run('ls BUCKET')).toEqual({ code: 0, stdout: Buffer.from('k\n'), stderr: '' });
  expect(proxy.seen).toHaveLength(2);
});
