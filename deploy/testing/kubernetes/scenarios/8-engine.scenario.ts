import type { NodeInfo } from '@circlet/client/index.ts';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { backupVolume, runBackupJob } from '../backups.ts';
import { expectNoFailureDuring, fill } from '../load.ts';
import { apply, circlet, connected, deploy, expectHealthy, startOver } from '../overlay.ts';
import { logged } from '../pods.ts';
import { SHARED_CLASS } from '../settings.ts';
import { commands, kubectl } from '../shell.ts';

/** Runs the manual's commands for each pod, without a pause between two pods. */
async function replaceVolumes(...names: readonly string[]): Promise<void> {
  await connected(names.map((name) => commands('pod=storage-0', { 'storage-0': name })).join(''));
  await expectHealthy();
}

async function engines(): Promise<readonly (string | undefined)[]> {
  const { nodes } = JSON.parse(await circlet('status -o json')) as { nodes: NodeInfo[] };
  return nodes.map(({ engine }) => engine);
}

it('the engine changes to RocksDB one volume at a time, by a refill or from a backup', async ({ skip }) => {
  skip(SHARED_CLASS === undefined, 'KUBE_SHARED_CLASS names no ReadWriteMany storage class');
  const literals = parse(commands('CIRCLET_ENGINE')) as string[];
  await deploy(backupVolume());
  await fill();
  await expectNoFailureDuring(async () => {
    await apply({ ...backupVolume(), literals });
    await expectHealthy();
    await expect.poll(engines).toEqual(['sqlite', 'sqlite', 'sqlite']);
    expect(await logged('storage-0', 'setting_ignored')).toContainEqual(
      expect.objectContaining({ setting: '--engine' }),
    );

    await replaceVolumes('storage-0');
    await expect.poll(engines).toEqual(['rocksdb', 'sqlite', 'sqlite']);

    // From here on an init container creates the stores. The rollout also restarts the pod that has changed.
    await runBackupJob();
    await apply({ ...backupVolume(), components: ['backup', 'restore'], literals });
    await expectHealthy();
    await replaceVolumes('storage-1', 'storage-2');
    expect(await kubectl('logs storage-2 -c restore')).toMatch(/restored \d+ keys/);
    await expect.poll(engines).toEqual(['rocksdb', 'rocksdb', 'rocksdb']);
  });
  // The other scenarios expect volumes with SQLite.
  await startOver();
});
