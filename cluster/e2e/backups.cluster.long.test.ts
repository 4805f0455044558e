import { execFile } from 'node:child_process';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { must } from '@circlet/shared/assert.ts';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { backupsOf } from '../src/supervisor.ts';
import { clientAt, failureOf, nodes, putValues, textsOf } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until, untilSucceeds } from '../testing/until.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';

allowLoggedErrors('disk_not_in_topology', 'majority_lost');

const KEYS = 2_000;
const CLI = join(import.meta.dirname, '../../cli/bin/circlet.mjs');
const STORAGE = ['storage-0', 'storage-1', 'storage-2'];

let cluster: LocalCluster;
let url: string;
/** The last acknowledged value of each key, or undefined if the key was deleted. */
const acknowledged = new Map<string, string | undefined>();

beforeAll(async () => {
  cluster = await startLocalCluster({ storage: 3 });
  url = must(cluster.urls[0], 'a coordinator');
  await untilSucceeds('all three serve', () => clientAt(url).put('up', 'k', 'v', { w: 3 }));
  await putValues(url, KEYS);
  for (let i = 0; i < KEYS; i++) acknowledged.set(`k${i}`, `value ${i}`);
});
afterAll(() => cluster.down());

async function backUp(...names: readonly string[]): Promise<string> {
  const admin = `http://127.0.0.1:${must(cluster.layout.coordinators[0], 'a coordinator').adminPort}`;
  const { stdout } = await promisify(execFile)(process.execPath, [CLI, 'backup', ...names, '--admin', admin]);
  return stdout;
}

function loseDisk(name: string): void {
  const { dataDir } = must(
    cluster.layout.storage.find((plan) => plan.name === name),
    `${name} is planned`,
  );
  rmSync(dataDir, { recursive: true });
}

async function statesOf(): Promise<readonly string[]> {
  return (await nodes(url)).map(({ state }) => state);
}

/**
 * Overwrites, deletes and creates keys at quorum. The returned function stops the load and reports its
 * requests and failures.
 */
function startLoad(): () => Promise<{ readonly requests: number; readonly failed: readonly string[] }> {
  const over = new AbortController();
  const failed: string[] = [];
  const work = async (worker: number): Promise<number> => {
    let n = 0;
    for (; !over.signal.aborted; n++) {
      const key = n % 4 === 3 ? `new-${worker}-${n}` : `k${(n * 26 + worker) % KEYS}`;
      const client = clientAt(url);
      const value = n % 4 === 1 ? undefined : `${worker}/${n}`;
      const error = await failureOf(
        client
          .get('b', key, { r: 2 })
          .then(({ context }) =>
            value === undefined
              ? client.delete('b', key, { w: 2, context })
              : client.put('b', key, value, { w: 2, context }),
          ),
      );
      if (error === undefined) acknowledged.set(key, value);
      else failed.push(error.message);
    }
    return n;
  };
  // One worker has the even keys and the other the odd ones, so the last acknowledged write of a key is its
  // expected value.
  const workers = [0, 1].map(work);
  return async () => {
    over.abort();
    const requests = (await Promise.all(workers)).reduce((sum, n) => sum + n, 0);
    return { requests, failed };
  };
}

/** Reads every key from all three owners, and lists those that differ from the last acknowledged write. */
async function differences(): Promise<readonly string[]> {
  const wrong: string[] = [];
  const left = acknowledged.entries();
  const read = async () => {
    for (const [key, value] of left) {
      const got = await clientAt(url).get('b', key, { r: 3, pr: 3 });
      const found = got.siblings.length > 1 ? `siblings ${textsOf(got).join(', ')}` : textsOf(got)[0];
      if (found !== value) wrong.push(`${key}: ${found} instead of ${value}`);
    }
  };
  await Promise.all(Array.from({ length: 16 }, read));
  return wrong;
}

it('a pod that loses its disk under load is restored from an older backup, and no later write or delete is lost', async () => {
  const end = startLoad();
  expect(await backUp('--all')).toMatch(/^storage-0 +done .*\nstorage-1 +done .*\nstorage-2 +done .*\n$/m);
  await until('200 keys were added after the backup', () => Promise.resolve(acknowledged.size > KEYS + 200));
  await cluster.supervisor.kill('storage-1');
  await expect(cluster.supervisor.restore('storage-1')).rejects.toThrow('a store already exists');
  loseDisk('storage-1');
  await cluster.supervisor.restore('storage-1');
  await cluster.supervisor.start('storage-1');
  await until(
    'the restored pod is active',
    async () => (await statesOf()).every((state) => state === 'active'),
    60_000,
  );
  const { requests, failed } = await end();
  expect(requests).toBeGreaterThan(1_000);
  expect(failed).toEqual([]);
  expect(await differences()).toEqual([]);
}, 180_000);

it('a cluster that lost every disk is founded again from its backups, with all their data', async () => {
  await backUp('--all');
  const coordinator = must(cluster.layout.coordinators[0], 'a coordinator').name;
  for (const name of [coordinator, ...STORAGE]) await cluster.supervisor.kill(name);
  for (const name of STORAGE) {
    loseDisk(name);
    await cluster.supervisor.restore(name);
  }
  await Promise.all([...STORAGE, coordinator].map(async (name) => await cluster.supervisor.start(name)));
  await until('all are active', async () => (await statesOf()).every((state) => state === 'active'), 60_000);
  expect(await differences()).toEqual([]);
}, 180_000);

it('a cluster that lost two of three disks reports it, and is founded again from a backup of the remaining disk', async () => {
  const lost = ['storage-0', 'storage-1'];
  for (const name of lost) {
    await cluster.supervisor.kill(name);
    loseDisk(name);
  }
  // No majority is left to admit the new disks, so these pods never become ready.
  const starts = Promise.allSettled(lost.map(async (name) => await cluster.supervisor.start(name)));
  const status = async () =>
    await promisify(execFile)(process.execPath, [CLI, 'status', '--url', url]).catch(
      (error: unknown) => error,
    );
  await until('"circlet status" reports both pods', async () => {
    const { code, stderr } = (await status()) as { readonly code?: number; readonly stderr: string };
    return code === 6 && stderr.includes('2 nodes are up but not ready: storage-0, storage-1.');
  });
  await backUp('storage-2');
  const coordinator = must(cluster.layout.coordinators[0], 'a coordinator').name;
  for (const name of [coordinator, ...STORAGE]) await cluster.supervisor.kill(name);
  expect((await starts).map((start) => start.status)).toEqual(['rejected', 'rejected']);
  for (const name of STORAGE) loseDisk(name);
  // The location holds two generations by now, so a node founds a cluster only on a backup that is named.
  const location = backupsOf(cluster.layout);
  const newest = readdirSync(location).findLast((name) => name.startsWith('storage-2-'));
  await cluster.supervisor.restore('storage-2', join(location, must(newest, 'a backup')));
  await Promise.all([...STORAGE, coordinator].map(async (name) => await cluster.supervisor.start(name)));
  await until('all are active', async () => (await statesOf()).every((state) => state === 'active'), 60_000);
  expect(await differences()).toEqual([]);
}, 180_000);
