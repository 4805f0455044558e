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
