import { connect } from '@circlet/client/index.ts';
import { must } from '@circlet/shared/assert.ts';
import { expect, it, onTestFinished } from 'vitest';
import { runCli } from '../../cli/testing/cli.ts';
import { startLocalCluster } from '../testing/local-cluster.ts';
import { untilSucceeds } from '../testing/until.ts';

it('status reports a backup that is torn because two of five nodes are down', {
  timeout: 180_000,
}, async () => {
  const cluster = await startLocalCluster({ storage: 5 });
  onTestFinished(() => cluster.down());
  const url = must(cluster.urls[0], 'a coordinator');
  const env = {
    CIRCLET_URL: url,
    CIRCLET_ADMIN: `http://127.0.0.1:${cluster.layout.coordinators[0]?.adminPort}`,
  };
  const cli = (...args: string[]) => runCli(args, { env });
  const circlet = connect({ url });
  const keys = circlet.atomic('b');
  await cli('wait', '--members', '5');
  expect((await cli('status')).stderr).not.toContain('backup');
  await untilSucceeds('a transaction commits', () =>
    circlet.transact((tx) => void Array.from({ length: 20 }, (_, i) => tx.set(keys, `k${i}`, i))),
  );
  await Promise.all(['storage-3', 'storage-4'].map((name) => cluster.supervisor.kill(name)));
  await expect.poll(async () => (await circlet.raw.cluster()).nodes.down, { timeout: 60_000 }).toBe(2);

  expect((await cli('backup', '--all')).stdout.toString()).toContain('torn');
  await expect
    .poll(async () => (await cli('status')).stderr, { timeout: 60_000 })
    .toMatch(/The newest backup is torn.*The cluster has no complete backup/s);
  expect((await cli('status')).stdout.toString()).toContain('The cluster made a torn backup.');
});
