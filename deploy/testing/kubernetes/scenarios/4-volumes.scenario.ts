import { must } from '@circlet/shared/assert.ts';
import { expect, it } from 'vitest';
import { expectNoFailureDuring, fill } from '../load.ts';
import { apply, circlet, deploy, expectHealthy } from '../overlay.ts';
import { expectReplaced, expectWaiting, logged, pod } from '../pods.ts';
import { NAMESPACE, SHARED_CLASS } from '../settings.ts';
import { kubectl, manual } from '../shell.ts';

const loseVolume = (name: string) => manual('delete pvc', { 'storage-2': name });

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
  const patch = { op: 'add', path: '/spec/storageClassName', value: SHARED_CLASS };
  const patches = [{ kind: 'PersistentVolumeClaim', name: 'circlet-backups', patch }];
  await deploy({ components: ['backup', 'restore'], patches });
  await fill();
  await expectNoFailureDuring(async () => {
    const job = await kubectl(`create job backup-${Date.now()} --from=cronjob/circlet-backups -o name`);
    await kubectl(`wait --for=condition=Complete --timeout=3m ${job}`);
    const name = must(/\d{4}-\S+T\d{6}Z/.exec(await circlet('backup'))?.[0], 'the backup is listed');
    await manual('exec storage-0', { '2026-12-17T060000Z': name }, 'backup');
    await loseVolume('storage-2');
    await expect.poll(() => kubectl('logs storage-2 -c restore')).toMatch(/restored/i);
    await expectHealthy();
  });
});
