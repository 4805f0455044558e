import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { atomicKey } from '@circlet/shared/atomic/key.ts';
import { registerOf, valueOf } from '@circlet/shared/atomic/register.ts';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
import type { Intent } from '@circlet/shared/transaction/intent.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { decodeRow, stateOf } from '@circlet/storage/core/store/row.ts';
import { SqliteStore } from '@circlet/storage/sqlite/sqlite-store.ts';
import { expect, it, onTestFinished } from 'vitest';
import { callCli } from '../../cli/testing/in-process.ts';
import { clientAt } from '../testing/client.ts';
import { hasHistory, previousReleaseIn } from '../testing/earlier-release.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';
import { until, untilSucceeds } from '../testing/until.ts';

const TODAY = join(import.meta.dirname, '../..');
const NODES = ['storage-0', 'storage-1', 'storage-2'];
const BUYERS = 6;
const DIED = 0;

/** Sends a transaction that adds to counters, and returns its status. */
function add(url: string, by: number, ...keys: readonly string[]): Promise<number> {
  const patch = { op: 'patch', bucket: 'shop', operations: [{ op: 'increment', path: [], by }] };
  return fetch(`${url}/v1/transaction?timeout=20000`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ operations: keys.map((key) => ({ ...patch, key })) }),
  })
    .then(async (response) => (await response.text(), response.status))
    .catch(() => DIED);
}

/** Returns a counter, or undefined if the request fails. */
async function read(url: string, key: string): Promise<number | undefined> {
  const response = await fetch(`${url}/v1/atomic/shop/${key}?timeout=10000`);
  const text = await response.text();
  if (response.status >= 500) return undefined;
  return response.status === 404 ? 0 : Number(text);
}

/** A popular key, which counts its orders. Each order has a key of its own. */
interface Item {
  readonly key: string;
  readonly sent: string[];
  readonly acknowledged: string[];
}

/** Every order must commit for as long as the coordinator lives. */
async function orderUntilCrash(url: string, { key, sent, acknowledged }: Item): Promise<void> {
  for (;;) {
    const order = `${key}-order-${sent.length}`;
    sent.push(order);
    const status = await add(url, 1, order, key);
    if (status === DIED) return;
    expect(status, order).toBe(200);
    acknowledged.push(order);
  }
}

/**
 * Checks the keys of an item that can be read, and returns the others. A commit that had reached only one node at the
 * crash can take effect between two reads, so the counter is read before and after its orders.
 */
async function check(url: string, { key, sent, acknowledged }: Item): Promise<readonly string[]> {
  const values = new Map<string, number | undefined>();
  for (const each of [key, ...sent]) values.set(each, await read(url, each));
  const [before, after] = [values.get(key), await read(url, key)];
  for (const order of acknowledged) expect(values.get(order) ?? 1, order).toBe(1);
  const least = sent.filter((order) => values.get(order) === 1 || acknowledged.includes(order)).length;
  const most = sent.filter((order) => values.get(order) !== 0).length;
  expect(before ?? least, key).toBeGreaterThanOrEqual(acknowledged.length);
  expect(before ?? most, key).toBeLessThanOrEqual(most);
  expect(after ?? least, key).toBeGreaterThanOrEqual(least);
  return [...values.keys()].filter((each) => values.get(each) === undefined);
}

/** Kills coordinator-0 and the nodes amid orders. Returns for each item the intents that the nodes have on its key. */
async function crash({ supervisor, layout, urls: [url = ''] }: LocalCluster, items: readonly Item[]) {
  const goals = items.map(({ acknowledged }) => acknowledged.length + 2 * BUYERS);
  const load = Promise.all(
    items.flatMap((item) => Array.from({ length: BUYERS }, () => orderUntilCrash(url, item))),
  );
  const areReached = () => items.every(({ acknowledged }, i) => acknowledged.length >= (goals[i] ?? 0));
  await Promise.race([load, until('orders commit', () => Promise.resolve(areReached()), 120_000)]);
  await Promise.all(['coordinator-0', ...NODES].map((pod) => supervisor.kill(pod)));
  await load;
  const stores = layout.storage.map(
    ({ dataDir }) => new SqliteStore({ path: join(dataDir, 'store.sqlite'), cacheKiB: 1024 }),
  );
  const intents = items.map(({ key }) => stores.flatMap((store) => intentOn(store, key) ?? []));
  for (const store of stores) store.close();
  return intents;
}

function intentOn(store: SqliteStore, key: string): Intent | undefined {
  const row = store.get('rows', locate(atomicKey(Buffer.from('shop'), Buffer.from(key))));
  return row.kind === 'found' ? valueOf(registerOf(stateOf(decodeRow(row.value)), '')).intent : undefined;
}

const isHold = ({ updates }: Intent) => updates !== undefined;
const isCommittedGroup = (intents: readonly Intent[]) =>
  intents.filter((intent) => isHold(intent) && intent.commit !== undefined).length === NODES.length;

// @rule 59
it('orders run ungrouped beside 0.4.0, and a rollback after a crash in the middle of a group loses none', {
  timeout: 900_000,
}, async ({ skip }) => {
  skip(!hasHistory(RELEASE.v040));
  const folder = mkdtempSync(join(tmpdir(), 'circlet-rollback-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const earlier = previousReleaseIn(folder, RELEASE.v040);
  const root = join(folder, 'release');
  symlinkSync(TODAY, root);
  const cluster = await startLocalCluster({ root, coordinators: 2 });
  onTestFinished(() => cluster.down());
  const { supervisor, urls } = cluster;
  const [first = '', second = ''] = urls;
  const items = Array.from({ length: 8 }, (_, i): Item => ({ key: `item-${i}`, sent: [], acknowledged: [] }));
  const unreadable = async (url: string) => (await Promise.all(items.map((each) => check(url, each)))).flat();
  const start = async (release: string, pods: readonly string[]) => {
    rmSync(root);
    symlinkSync(release, root);
    await Promise.all(pods.map((pod) => supervisor.start(pod)));
  };
  const replace = async (release: string, pods: readonly string[]) => {
    await Promise.all(pods.map((pod) => supervisor.stop(pod)));
    await start(release, pods);
  };
  const untilServing = async (...coordinators: readonly string[]) => {
    for (const url of coordinators)
      await untilSucceeds(
        'all three nodes take a write',
        () => clientAt(url).put('ready', crypto.randomUUID(), 'v', { pw: 3, w: 3 }),
        60_000,
      );
  };
  const expectUngrouped = async () => {
    await untilServing(first, second);
    const intents = (await crash(cluster, items)).flat();
    expect(intents).not.toEqual([]);
    expect(intents.filter(isHold)).toEqual([]);
    await start(TODAY, [...NODES, 'coordinator-0']);
  };

  // Beside an earlier node, and then beside an earlier coordinator.
  await replace(earlier, ['storage-2']);
  await expectUngrouped();
  await replace(earlier, ['coordinator-1']);
  await expectUngrouped();

  // The last newer coordinator dies between a group's commit and its applies. A kill can miss that moment.
  await supervisor.stop('coordinator-1');
  await replace(TODAY, NODES);
  let committed: readonly Item[] = [];
  for (let tries = 0; tries < 10 && committed.length === 0; tries++) {
    if (tries > 0) await start(TODAY, ['coordinator-0']);
    await untilServing(first);
    const intents = await crash(cluster, items);
    committed = items.filter((_, i) => isCommittedGroup(intents[i] ?? []));
    await start(TODAY, NODES);
  }
  expect(committed).not.toEqual([]);

  // Release 0.4.0 neither reads nor writes past a hold.
  allowLoggedErrors('value_damaged', 'http_problem');
  await start(earlier, ['coordinator-1']);
  await untilServing(second);
  const held = await unreadable(second);
  expect(held).toEqual(expect.arrayContaining(committed.map(({ key }) => key)));
  for (const { key } of committed) expect(await add(second, 1_000, key), key).toBeGreaterThanOrEqual(500);

  // One newer coordinator settles the groups without any request for their keys.
  await start(TODAY, ['coordinator-0']);
  expect(await callCli(['wait', '--no-intents', '--for', '60s', '--url', first])).toMatchObject({ code: 0 });

  await supervisor.stop('coordinator-0');
  await replace(earlier, NODES);
  await untilServing(second);
  expect(await unreadable(second)).toEqual([]);
  for (const key of held) expect(await add(second, 0, key), key).toBe(200);
});
