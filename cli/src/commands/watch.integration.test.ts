import { connect } from '@circlet/client/index.ts';
import { deadUrl } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect, onTestFinished, test } from 'vitest';
import { startCli } from '../../testing/cli.ts';
import { bucket, cluster, useCluster } from '../../testing/cluster.ts';
import { callCli } from '../../testing/in-process.ts';

await useCluster();
const { raw } = connect({ url: cluster.url, w: 'all' });

function watch(...args: string[]) {
  const cli = startCli(['watch', bucket, ...args, '--url', cluster.url]);
  onTestFinished(() => void cli.child.kill());
  let text = '';
  cli.child.stdout?.on('data', (chunk: Buffer) => (text += chunk.toString()));
  return { ...cli, lines: () => [...new Set(text.split('\n').slice(0, -1))] };
}

test('watch prints one line for each change of a prefix, and ends when its reader has gone', async () => {
  await raw.put(bucket, 'a\tb', 'two\nlines');
  await raw.put(bucket, 'other', 'x');
  const { lines, child, done } = watch('--prefix', 'a');
  await expect.poll(lines).toEqual(['set\ta\\u{9}b\ttwo\\u{a}lines']);
  await raw.put(bucket, 'a\tb', 'sibling');
  await expect.poll(lines).toContain('siblings\ta\\u{9}b\t2');
  await raw.delete(bucket, 'a\tb');
  await raw.put(bucket, 'a0', Uint8Array.of(0, 255));
  await expect.poll(lines).toEqual(expect.arrayContaining(['delete\ta\\u{9}b', 'set\ta0\t(binary, 2 B)']));
  child.stdout?.destroy();
  await raw.put(bucket, 'a1', 'x');
  expect(await done).toMatchObject({ code: 0, stderr: '' });
});

test('watch -o json prints the state of a key, the end of the present values, and then changes', async () => {
  const { lines, child, done } = watch('k', '--atomic', '-o', 'json');
  await expect.poll(lines).toHaveLength(2);
  const { revision } = await raw.put(bucket, 'k', 'v', { atomic: true });
  await expect
    .poll(() => lines().map((line) => JSON.parse(line)))
    .toMatchObject([
      { event: 'change', key: 'k', status: 'missing' },
      { event: 'synced' },
      { event: 'change', status: 'value', revision: String(revision), siblings: [{ valueBase64: 'dg==' }] },
    ]);
  child.kill('SIGINT');
  expect((await done).code).toBe(130);
});

test('watch fails for a key with a prefix, and without a coordinator', async () => {
  expect((await callCli(['watch', 'b', 'k', '--prefix', 'p'])).code).toBe(2);
  expect(await callCli(['watch', 'b', '--url', await deadUrl()])).toMatchObject({
    code: 5,
    stderr: expect.stringContaining('connection refused'),
  });
});
