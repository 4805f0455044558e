import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { connect } from '@circlet/client/index.ts';
import { expect, onTestFinished, test } from 'vitest';
import { startCli } from '../../testing/cli.ts';
import { bucket, cluster, useCluster } from '../../testing/cluster.ts';

await useCluster();

test('a watch and a mirror that begin during an outage say that they are behind', async () => {
  const down = cluster.replicas.slice(1);
  for (const name of down) await cluster.stopReplica(name);
  const { child } = startCli(['watch', bucket, '--url', cluster.url]);
  onTestFinished(() => void child.kill());
  let said = '';
  child.stderr?.on('data', (chunk: Buffer) => (said += chunk.toString()));
  const mirror = connect({ url: cluster.url }).bucket(bucket).mirror({ deadlineMs: 2_000 });
  await expect(mirror).rejects.toThrow('too few nodes answer');
  await expect.poll(() => said, { timeout: 15_000 }).toContain('circlet: the watch is behind');
  for (const name of down) await cluster.startReplica(name);
  await expect.poll(() => said, { timeout: 15_000 }).toContain('circlet: the watch is current again.');
});

test.runIf(process.platform === 'linux')(
  'watch piped to head ends although the key never changes',
  async () => {
    const watch = [process.execPath, `${import.meta.dirname}/../../bin/circlet.mjs`, 'watch', bucket, 'k'];
    const script = 'set -o pipefail; timeout 20 "$@" | head -1';
    const { stdout } = await promisify(execFile)('bash', ['-c', script, '-', ...watch, '--url', cluster.url]);
    expect(stdout).toBe('delete\tk\n');
  },
);
