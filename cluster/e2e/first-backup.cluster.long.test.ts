import { rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { startS3Server, WEED } from '@circlet/storage/testing/s3-server.ts';
import { expect, it, onTestFinished } from 'vitest';
import { runCli } from '../../cli/testing/cli.ts';
import { backupsOf } from '../src/supervisor.ts';
import { putValues } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';

/** As with the backup components, the nodes of a local cluster have a location and no schedule. Nothing dials this host. */
const ON_KUBERNETES = { KUBERNETES_SERVICE_HOST: '127.0.0.1' };
const PATIENTLY = { timeout: 60_000, interval: 500 };

function cliOf({ urls, layout }: LocalCluster, env = {}) {
  const admin = `http://127.0.0.1:${layout.coordinators[0]?.adminPort}`;
  return async (...args: string[]) => {
    const { stdout, stderr } = await runCli(args, {
      env: { ...env, CIRCLET_URL: urls.join(), CIRCLET_ADMIN: admin },
    });
    return stdout.toString() + stderr;
  };
}

it.for(['a directory', 'S3'])(
  'on Kubernetes, %s gets a complete first backup, whose restore raises no alarm and adds no backup',
  { timeout: 300_000 },
  async (place, { skip }) => {
    skip(place === 'S3' && WEED === undefined, 'SeaweedFS is not installed');
    const s3 = place === 'S3' ? await startS3Server() : undefined;
    onTestFinished(() => s3?.stop());
    const envOfRole = {
      storage: s3 ? { ...s3.env, CIRCLET_BACKUP_URL: `${s3.url}/shop` } : {},
      coordinator: {},
    };
    const cluster = await startLocalCluster({ storage: 3, vnodes: 16, envOfRole });
    onTestFinished(() => cluster.down());
    const cli = cliOf(cluster, s3?.env);
    const location = backupsOf(cluster.layout);
    const listed = async () => JSON.parse(await cli('backup', '-o', 'json')).backups;
    await putValues(must(cluster.urls[0], 'a coordinator'), 100);
    const live = await cli('export', 'b');
    expect(await listed()).toEqual([]);

    await cluster.restart({ env: ON_KUBERNETES, envOfRole });
    await expect.poll(listed, PATIENTLY).toMatchObject([{ complete: true, nodes: 3 }]);
    const [{ name: first }] = await listed();

    await cluster.supervisor.down();
    for (const { name, dataDir } of cluster.layout.storage) {
      rmSync(dataDir, { recursive: true });
      await cluster.supervisor.restore(name, `${location}/${first}`);
    }
    await cluster.restart({ env: ON_KUBERNETES, envOfRole });
    await cli('wait', '--members', '3');
    expect(await cli('export', 'b', '--r', 'all')).toBe(live);
    const status = await cli('status');
    expect(status).toContain('Last complete backup: none.');
    expect(status).not.toContain('gone back');
    expect(await listed()).toEqual([]);
  },
);

it('on Kubernetes, status warns of a location that takes no backup, and sends an operator to a pod that is down', {
  timeout: 180_000,
}, async () => {
  allowLoggedErrors('backup_failed');
  const cluster = await startLocalCluster({ storage: 3, vnodes: 16 });
  onTestFinished(() => cluster.down());
  const status = () => cliOf(cluster)('status');
  const location = backupsOf(cluster.layout);
  // Permission bits would not stop root, but a link to nowhere lists as empty and takes no entry.
  rmSync(location, { recursive: true });
  symlinkSync(join(location, '../nowhere/deeper'), location);
  await cluster.restart({ env: ON_KUBERNETES });
  await expect.poll(status, PATIENTLY).toMatch(/backup_failed.*The cluster has no complete backup/s);
  await cluster.supervisor.kill('storage-2');
  await expect.poll(status, PATIENTLY).toContain('describe pod storage-2');
  expect(await status()).not.toContain('cluster plan');
});
