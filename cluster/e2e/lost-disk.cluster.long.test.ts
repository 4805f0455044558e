import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import type { NodeInfo } from '@circlet/client/index.ts';
import { must } from '@circlet/shared/assert.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { changeStatus, clientAt, nodes, putValues, textAt } from '../testing/client.ts';
import { Load } from '../testing/load.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until, untilSucceeds } from '../testing/until.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';

allowLoggedErrors('disk_not_in_topology', 'rows_vanished');

const KEYS = 5_000;
const MANY_KEYS = 100_000;

let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  // At this rate, the large refill outlasts many reports of its progress.
  cluster = await startLocalCluster({ storage: 3, env: { CIRCLET_REPAIR_KIB_PER_SECOND: '512' } });
  url = cluster.urls[0] ?? '';
  await untilSucceeds('all three serve', () => clientAt(url).put('up', 'k', 'v', { w: 3 }));
  await putValues(url, KEYS);
  await until('all three have all keys', async () => (await keysOn('storage-1')) === KEYS + 1);
});
afterAll(() => cluster.down());

async function node(name: string): Promise<NodeInfo> {
  return must(
    (await nodes(url)).find((info) => info.name === name),
    `${name} is a node`,
  );
}

const keysOn = async (name: string) => (await node(name)).keys;

/** Returns the key count that all three pods share, or undefined if their counts differ. */
async function commonKeyCount(): Promise<number | null | undefined> {
  const all = await Promise.all(['storage-0', 'storage-1', 'storage-2'].map(keysOn));
  return new Set(all).size === 1 ? all[0] : undefined;
}

function dataDirOf(name: string): string {
  return must(cluster.layout.storage.find((plan) => plan.name === name)?.dataDir, `${name} is planned`);
}

/**
 * Returns the completed share of a pod's refill and the bytes received in this boot, or undefined before the
 * refill starts.
 */
async function refillProgress(
  name: string,
): Promise<{ readonly share: number; readonly bytes: number } | undefined> {
  const { adminPort } = must(cluster.layout.coordinators[0], 'the cluster has a coordinator');
  const { nodes: receivers } = await changeStatus(`http://127.0.0.1:${adminPort}`);
  const { left, of, bytes } = receivers.find((each) => each.name === name) ?? {};
  return of ? { share: 1 - (left ?? of) / of, bytes: bytes ?? 0 } : undefined;
}

async function untilRefilledTo(name: string, share: number) {
  let now: Awaited<ReturnType<typeof refillProgress>>;
  await until(`the refill has passed ${share}`, async () => {
    now = await refillProgress(name);
    return (now?.share ?? 0) > share;
  });
  return must(now, 'the refill reported progress');
}

/** Reads about fifty evenly spaced keys from all three owners. */
async function expectAll(count = KEYS): Promise<void> {
  for (let i = 0; i < count; i += Math.ceil(count / 53)) {
    expect(await textAt(url, 'b', `k${i}`, { r: 3, pr: 3 })).toBe(`value ${i}`);
  }
}

it('a storage node that lost its disk is refilled automatically, and no request fails meanwhile', async () => {
  const before = await node('storage-1');
  const load = new Load(cluster.urls);
  await cluster.supervisor.kill('storage-1');
  rmSync(dataDirOf('storage-1'), { recursive: true });
  await cluster.supervisor.start('storage-1');
  await until(
    'the pod is active with a new disk id',
    async () => {
      const { id, state } = await node('storage-1');
      return id !== before.id && state === 'active';
    },
    60_000,
  );
  await load.stop();
  await until('all three have all keys', async () => ((await commonKeyCount()) ?? 0) > KEYS);
  await load.check();
  await expectAll();
  expect(load.failed).toEqual([]);
  expect(load.sent).toBeGreaterThan(100);
}, 120_000);

it('rows deleted from a disk are restored without being read', async () => {
  await until('all three have the same', async () => (await commonKeyCount()) !== undefined);
  const keys = await commonKeyCount();
  await cluster.supervisor.stop('storage-2');
  const file = new DatabaseSync(join(dataDirOf('storage-2'), 'store.sqlite'));
  file.exec('DELETE FROM rows WHERE h % 3 = 0');
  file.close();
  await cluster.supervisor.start('storage-2');
  await until('the pod reports fewer keys', async () => ((await keysOn('storage-2')) ?? 0) < (keys ?? 0));
  // The Merkle trees saved at the clean stop still include the rows. The scrub finds them missing, at 500
  // rows a second.
  await until('the pod has the rows again', async () => (await keysOn('storage-2')) === keys, 60_000);
  await expectAll();
}, 120_000);

it('the refill of a replica with 100,000 keys resumes after the replica or one of its sources is killed', async () => {
  await putValues(url, MANY_KEYS, KEYS);
  await cluster.supervisor.kill('storage-1');
  rmSync(dataDirOf('storage-1'), { recursive: true });
  await cluster.supervisor.start('storage-1');
  const first = await untilRefilledTo('storage-1', 1 / 3);
  await cluster.supervisor.kill('storage-1');
  await cluster.supervisor.start('storage-1');
  // The coordinator can still show the killed process's last report.
  const second = await untilRefilledTo('storage-1', Math.max(2 / 3, first.share));
  // After the restart the pod requests every range again, but receives only what it lacks. Starting over
  // would cost as many bytes per share as the first boot did. Resuming must save at least half of the first
  // boot's bytes, whenever the two samples were taken.
  const fromNothing = (first.bytes * second.share) / first.share;
  expect(second.bytes).toBeLessThan(fromNothing - first.bytes / 2);
  await cluster.supervisor.kill('storage-0');
  await cluster.supervisor.start('storage-0');
  await until('the pod is active', async () => (await node('storage-1')).state === 'active', 60_000);
  await until('all three have the same', async () => (await commonKeyCount()) !== undefined);
  expect(await commonKeyCount()).toBeGreaterThan(MANY_KEYS);
  await expectAll(MANY_KEYS);
}, 600_000);
