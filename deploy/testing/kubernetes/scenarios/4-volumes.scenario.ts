import { expect, it, onTestFinished } from 'vitest';
import { backupVolume, EXAMPLE, inDrill, newestBackup, runBackupJob, startDrill } from '../backups.ts';
import { expectNoFailureDuring, fill } from '../load.ts';
import { apply, circlet, deploy, expectHealthy } from '../overlay.ts';
import { expectReplaced, expectWaiting, logged, pod } from '../pods.ts';
import { DRILL_NAMESPACE, IS_OWN_CLUSTER, NAMESPACE, SHARED_CLASS } from '../settings.ts';
import { kubectl, manual, sh } from '../shell.ts';

const loseVolume = (name: string) => manual('data-POD', { POD: name });

const deployWithBackupVolume = () => deploy({ ...backupVolume(), components: ['backup', 'restore'] });

function evict(name: string): Promise<string> {
  const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } };
  return kubectl(
    `create --raw /api/v1/namespaces/${NAMESPACE}/pods/${name}/eviction -f -`,
    JSON.stringify(eviction),
  );
}

it('a lost volume is refilled, and evictions and a rollout wait for that', async () => {
  // The refill then takes about a minute.
  await deploy({ env: { CIRCLET_REPAIR_KIB_PER_SECOND: '96' } });
  await fill();
  await expectNoFailureDuring(async () => {
    await loseVolume('storage-0');
    await expect.poll(() => logged('storage-0', 'ready')).not.toEqual([]);

    // The pod that refills may itself be stopped.
    const refilling = await pod('storage-0');
    await evict('storage-0');
    await expectReplaced(refilling);
    await expect.poll(() => logged('storage-0', 'ready')).not.toEqual([]);
    await kubectl('wait --for=jsonpath={.status.containerStatuses[0].started}=true pod/storage-0');
    await expect(kubectl('wait --for=condition=Ready --timeout=4s pod/storage-0')).rejects.toThrow(
      'timed out',
    );
    await expect(evict('storage-1')).rejects.toThrow('disruption budget');

    await apply();
    await expectWaiting('storage-2', /^storage-0 is refilling$/);
    await expectHealthy();
  });
});

it('a lost volume is restored from a backup by the component "restore"', async ({ skip }) => {
  skip(SHARED_CLASS === undefined, 'KUBE_SHARED_CLASS names no ReadWriteMany storage class');
  await deployWithBackupVolume();
  await fill();
  await circlet('put users ada Lovelace --replace');
  await expectNoFailureDuring(async () => {
    await runBackupJob();
    expect(await manual('backup-reader', { [EXAMPLE]: await newestBackup() })).toContain('is intact');
    expect(await sh('cat users.ndjson')).toContain('"ada"');
    await loseVolume('storage-2');
    await expect.poll(() => kubectl('logs storage-2 -c restore')).toMatch(/restored/i);
    await expectHealthy();
  });
});

it('a drill reads a backup volume through a second PersistentVolume', async ({ skip }) => {
  skip(!IS_OWN_CLUSTER, 'how two PersistentVolumes name one share depends on the driver');
  await deployWithBackupVolume();
  await circlet('put users ada Lovelace --replace; circlet backup --all');
  onTestFinished(async () => void (await sh('kubectl delete pv drill --ignore-not-found --wait=false')));
  await startDrill(`/backups/${await newestBackup()}`);

  const claim = JSON.parse(await kubectl('get pvc circlet-backups -o jsonpath={.spec}'));
  const volume = JSON.parse(await kubectl(`get pv ${claim.volumeName} -o jsonpath={.spec}`));
  const metadata = { name: 'circlet-backups', namespace: DRILL_NAMESPACE };
  const items = [
    {
      kind: 'PersistentVolume',
      metadata: { name: 'drill' },
      spec: { ...volume, claimRef: metadata, persistentVolumeReclaimPolicy: 'Retain' },
    },
    { kind: 'PersistentVolumeClaim', metadata, spec: { ...claim, volumeName: 'drill' } },
  ];
  await sh(
    'kubectl create -f -',
    items.map((item) => JSON.stringify({ apiVersion: 'v1', ...item })).join('\n'),
  );
  expect(await inDrill('circlet get users ada')).toBe('Lovelace');
});
