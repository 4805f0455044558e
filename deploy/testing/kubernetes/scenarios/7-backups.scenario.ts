import { must } from '@circlet/shared/assert.ts';
import { WEED } from '@circlet/storage/testing/s3-server.ts';
import { beforeEach, expect, it } from 'vitest';
import { parse } from 'yaml';
import {
  endDrill,
  EXAMPLE,
  inDrill,
  namesIn,
  newestBackup,
  provideS3,
  restoring,
  runBackupJob,
  startDrill,
} from '../backups.ts';
import { expectNoFailureDuring } from '../load.ts';
import { apply, circlet, connected, deploy, edit, expectHealthy } from '../overlay.ts';
import { keepDown, logged, pod } from '../pods.ts';
import { DRILL_NAMESPACE, IS_OWN_CLUSTER, NAMESPACE } from '../settings.ts';
import { commands, deleteNamespace, kubectl, manual, sh } from '../shell.ts';

const block = (part: string, changes = {}) => commands(part, changes, 'backup');
const stored = () => sh('circlet backup --from s3://backups/shop');

const KEEPS_TWO = { components: ['backup-s3', 'restore'], env: { CIRCLET_BACKUP_KEEP: '2' } };
const WRITE = 'circlet put users ada Lovelace --replace; circlet put stock tea 10 --atomic';
const DAMAGE = 'circlet delete users --all --yes; circlet put stock tea 999 --atomic';
const READ = 'echo $(circlet ls users) $(circlet get stock tea --atomic)';
const BACK_UP = 'circlet backup --all';

beforeEach(({ skip }) => {
  skip(!IS_OWN_CLUSTER, "only the harness's own pods reach an S3 server on this machine");
  skip(WEED === undefined, 'SeaweedFS is not installed');
});

async function loseVolume(): Promise<void> {
  await manual('data-POD', { POD: 'storage-2' });
  await expect.poll(async () => (await pod('storage-2')).isReady).toBe(true);
  await expectHealthy();
}

it('a drill only reads, and even a copy of the overlay costs production no key and no backup', async () => {
  const { changes, refused } = await provideS3();
  const production = { ...changes, ...KEEPS_TWO };
  await deploy(production);
  await connected(`${WRITE}; ${BACK_UP}; ${BACK_UP}`);
  const backups = namesIn(await circlet('backup'));
  const time = must(backups[1], 'both backups are listed');

  await startDrill(`s3://backups/shop/${time}`);
  expect(await inDrill(READ)).toBe('ada 10');
  await inDrill(DAMAGE);
  await endDrill();
  expect(refused).toEqual([]);

  // The copy has production's name, key and location, and makes more backups there than it keeps.
  edit({ ...production, literals: restoring(time) });
  await sh(
    `cp -a my-cluster drill; sed -i s/${NAMESPACE}/${DRILL_NAMESPACE}/ drill/*.yaml drill/secrets/saved.json
    kubectl create -f drill/namespace.yaml -f drill/secrets/saved.json; kubectl apply -k drill`,
  );
  expect(await inDrill(READ)).toBe('ada 10');
  await inDrill(`${DAMAGE}; ${BACK_UP}; ${BACK_UP}; ${BACK_UP}`);
  await endDrill();

  await expectNoFailureDuring(loseVolume);
  expect(await logged('storage-2', 'foreign_rows_dropped')).toHaveLength(1);
  expect(await connected(READ)).toBe('ada 10');
  expect(namesIn(await circlet('backup'))).toEqual(backups);
  expect(namesIn(await stored())).toHaveLength(4);
  for (const name of backups)
    expect(await sh(`circlet backup verify s3://backups/shop/${name}`)).toContain('is intact');
});

it('two nights with a node down keep the complete backups, and a degraded one restores a lost namespace', async () => {
  const production = { ...(await provideS3()).changes, ...KEEPS_TWO };
  await deploy(production);
  await connected(`${DAMAGE}; ${BACK_UP}; ${BACK_UP}`);
  const backups = namesIn(await stored());
  expect(backups).toHaveLength(2);

  // Only the machines of this pod's zone can take it, so the others can run the job.
  const zone = await kubectl(
    String.raw`get pod storage-0 -o 'jsonpath={.metadata.labels.topology\.kubernetes\.io/zone}'`,
  );
  const release = await keepDown('storage-0', `topology.kubernetes.io/zone=${zone}`);
  const whileDown = (script: string) => sh(`export CIRCLET_OVERLAY=my-cluster; ${script}`);
  await whileDown(WRITE);
  for (const night of [1, 2]) expect(await runBackupJob('Failed'), `night ${night}`).toContain('degraded');
  const listing = await stored();
  expect(namesIn(listing)).toEqual(backups);
  const time = must(namesIn(listing, 'degraded').at(-1), 'a degraded backup is listed');
  expect(namesIn(await whileDown('circlet backup'), 'degraded')).toContain(time);

  await deleteNamespace(NAMESPACE);
  await release();
  edit({ ...production, literals: restoring(time) });
  await sh(commands('kubernetes init my-cluster').split('\n')[1]!);
  await sh(block('delete statefulset'));
  await expectHealthy();
  expect(await connected(READ)).toBe('ada 10');

  // RESTORE_BACKUP is still set.
  await connected(DAMAGE);
  await expectNoFailureDuring(loseVolume);
  expect(await connected(READ)).toBe('999');
});

it('a backup in S3 undoes a delete, and restores three lost pods onto six', async () => {
  const { changes } = await provideS3();
  await expectNoFailureDuring(() => deploy(changes));
  await circlet('put users ada Lovelace --replace');
  await runBackupJob();
  const time = await newestBackup();
  await connected(block('backup verify s3', { [EXAMPLE]: time }));

  await circlet('delete users --all --yes');
  expect(await circlet('ls users')).toBe('');
  await connected(block('--from-backup', { [EXAMPLE]: time }));
  expect(await circlet('get users ada')).toBe('Lovelace');

  // The restore must take the named backup, not the newest.
  await circlet('put users ada Byron --replace; circlet backup --all');
  await sh(block('delete statefulset'));
  await expect.poll(() => logged('storage-0', 'founding_refused')).not.toEqual([]);

  const { literals } = parse(block('RESTORE_BACKUP', { [EXAMPLE]: time }));
  const restored = { ...changes, size: 6, components: ['backup-s3', 'restore'] };
  edit({ ...restored, literals });
  await sh(block('delete statefulset'));
  await expectHealthy(6);
  expect(await circlet('get users ada')).toBe('Lovelace');
  await expectNoFailureDuring(async () => {
    await circlet('backup --all');
    await apply({ ...restored, literals: literals.slice(1) });
    await expectHealthy(6);
  });
});
