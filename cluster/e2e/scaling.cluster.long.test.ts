import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { circletOutput } from '../testing/circlet.ts';
import { clientAt, nodes, textAt } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until } from '../testing/until.ts';

/**
 * Scaling as an orchestrator does it: it only starts and drains pods, and no operator plans or commits a
 * change.
 */
let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  const autoJoin = { CIRCLET_JOINS_BY_ITSELF: 'true' };
  cluster = await startLocalCluster({ envOfRole: { storage: autoJoin, coordinator: {} } });
  [url = ''] = cluster.urls;
});

afterAll(() => cluster.down());

const members = async () => (await nodes(url)).map(({ name }) => name).toSorted();

async function untilMembers(...names: readonly string[]): Promise<void> {
  await until(`members are ${names.join()}`, async () => (await members()).join() === names.join(), 90_000);
  await circletOutput(cluster, 'cluster', 'watch', '--every', '100ms');
}

async function expectAll(): Promise<void> {
  for (let i = 0; i < 50; i++) expect(await textAt(url, 'b', `${i}`, { r: 'quorum' })).toBe(`v${i}`);
}

/** Runs the command of the init container in the Kubernetes component `restore`. */
function restoreIfAny(name: string): string {
  const { shape, secretsFile } = cluster.layout;
  const entry = join(import.meta.dirname, '../../storage/bin/storage.mjs');
  const env = {
    CIRCLET_NAME: name,
    CIRCLET_CLUSTER: 'local',
    CIRCLET_SECRETS_FILE: secretsFile,
    CIRCLET_DATA_DIR: join(shape.dataDir, name),
  };
  return execFileSync(process.execPath, [entry, 'restore', join(shape.dataDir, 'backups'), '--if-any'], {
    env,
    encoding: 'utf8',
  });
}

it('two new pods join automatically, and a drained pod joins again when it is restarted', async () => {
  for (let i = 0; i < 50; i++) await clientAt(url).put('b', `${i}`, `v${i}`);
  await Promise.all(['n4', 'n5'].map((name) => cluster.supervisor.addStorage(name)));
  await untilMembers('n4', 'n5', 'storage-0', 'storage-1', 'storage-2');
  await expectAll();
  await circletOutput(cluster, 'backup', '--all');
  await cluster.supervisor.drain('n5');
  for (const name of ['n4', 'n5']) expect(restoreIfAny(name)).toContain('the data directory stays as it is');
  expect(await members()).toEqual(['n4', 'storage-0', 'storage-1', 'storage-2']);
  await expectAll();
  await cluster.supervisor.start('n5');
  await untilMembers('n4', 'n5', 'storage-0', 'storage-1', 'storage-2');
  await expectAll();
}, 300_000);
