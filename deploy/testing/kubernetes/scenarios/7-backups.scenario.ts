import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { must } from '@circlet/shared/assert.ts';
import { startS3Server, WEED } from '@circlet/storage/testing/s3-server.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { parse } from 'yaml';
import { expectNoFailureDuring } from '../load.ts';
import { apply, circlet, connected, deploy, edit, expectHealthy } from '../overlay.ts';
import { logged } from '../pods.ts';
import { CONTROL_PLANE, IS_OWN_CLUSTER } from '../settings.ts';
import { commands, kubectl, sh } from '../shell.ts';

const EXAMPLE = '2026-12-17T060000Z';
const block = (part: string, changes = {}) => commands(part, changes, 'backup');

/** Starts a store that the pods and this process's commands reach, and creates the manual's Secret. */
async function provideS3(): Promise<void> {
  const s3 = await startS3Server();
  onTestFinished(s3.stop);
  const port = Number(new URL(s3.env.AWS_ENDPOINT_URL).port);
  // The network policies let storage pods reach port 443.
  const relay = createServer((pod) => pipeline(pod, connect(port, '127.0.0.1'), pod, () => pod.destroy()));
  await once(relay.listen(443, CONTROL_PLANE), 'listening');
  onTestFinished(() => void relay.close());
  for (const [name, value] of Object.entries(s3.env)) vi.stubEnv(name, value);

  await kubectl('delete secret circlet-backup-s3 --ignore-not-found');
  await sh(
    block('create secret', {
      'ID=...': `ID=$AWS_ACCESS_KEY_ID --from-literal AWS_ENDPOINT_URL=http://${CONTROL_PLANE}:443`,
      'KEY=...': 'KEY=$AWS_SECRET_ACCESS_KEY',
    }),
  );
}

it('a backup in S3 undoes a delete, and restores three lost pods onto six', async ({ skip }) => {
  skip(!IS_OWN_CLUSTER, "only the harness's own pods reach an S3 server on this machine");
  skip(WEED === undefined, 'SeaweedFS is not installed');
  await deploy();
  await provideS3();
  await expectNoFailureDuring(() => deploy({ components: ['backup-s3'] }));
  await circlet('put users ada Lovelace');
  const job = await kubectl(`create job backup-${Date.now()} --from=cronjob/circlet-backups -o name`);
  await kubectl(`wait --for=condition=Complete --timeout=3m ${job}`);
  const time = must(/\d{4}-\S+T\d{6}Z/.exec(await circlet('backup'))?.[0], 'the backup is listed');
  await connected(block('backup verify s3', { [EXAMPLE]: time }));

  await circlet('delete users --all --yes');
  expect(await circlet('ls users')).toBe('');
  await connected(block('--from-backup', { [EXAMPLE]: time }));
  expect(await circlet('get users ada')).toBe('Lovelace');

  // The restore must take the named backup, not the newest.
  await circlet('put users ada Byron --replace; circlet backup --all --require-complete');
  await sh(block('--replicas 0'));
  await expect.poll(() => logged('storage-0', 'founding_refused')).not.toEqual([]);

  const { literals } = parse(
    block('RESTORE_BACKUP', { [EXAMPLE]: time, 'storage-2': 'storage-2,storage-3,storage-4,storage-5' }),
  );
  const restored = { size: 6, components: ['backup-s3', 'restore'] };
  edit({ ...restored, literals });
  await sh(block('--replicas 0'));
  await expectHealthy(6);
  expect(await circlet('get users ada')).toBe('Lovelace');
  await expectNoFailureDuring(async () => {
    await circlet('backup --all --require-complete');
    await apply({ ...restored, literals: literals.slice(1) });
    await expectHealthy(6);
  });
});
