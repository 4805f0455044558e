import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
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
const COORDINATORS = ['coordinator-0', 'coordinator-1'];
const JSON_TYPE = { 'content-type': 'application/json' };

function expectBetween(key: string, value: number, least: number, most: number): void {
  expect(value, key).toBeGreaterThanOrEqual(least);
  expect(value, key).toBeLessThanOrEqual(most);
}

/** Three counters that only change together. */
class Triple {
  readonly keys: readonly string[];
  /** The increments that were acknowledged, and those that were sent. */
  private least = 0;
  private most = 0;
  private readonly url: string;

  constructor(url: string, name: number) {
    this.url = url;
    this.keys = ['a', 'b', 'c'].map((each) => `${name}${each}`);
  }

  /** Returns the status 0 if the coordinator has died. */
  async increment(): Promise<{ readonly status: number; readonly text: string }> {
    const patch = { op: 'patch', bucket: 'counters', operations: [{ op: 'increment', path: [], by: 1 }] };
    const body = JSON.stringify({ operations: this.keys.map((key) => ({ ...patch, key })) });
    const result = await fetch(`${this.url}/v1/transaction?timeout=10000`, {
      method: 'POST',
      headers: JSON_TYPE,
      body,
    })
      .then(async (response) => ({ status: response.status, text: await response.text() }))
      .catch((error: unknown) => ({ status: 0, text: String(error) }));
    if (result.status === 200) this.least++;
    if (result.status < 400 || result.status >= 500) this.most++;
    return result;
  }

  /** Checks the counters that can be read, and returns the keys of the others. */
  async check(): Promise<readonly string[]> {
    const unreadable: string[] = [];
    for (const key of this.keys) {
      const response = await fetch(`${this.url}/v1/atomic/counters/${key}?timeout=3000`);
      const value = Number(await response.text());
      if (response.status >= 500) {
        unreadable.push(key);
        continue;
      }
      expectBetween(key, value, this.least, this.most);
      this.least = this.most = value;
    }
    return unreadable;
  }
}

/** Kills every process while transactions run. */
async function crash({ supervisor, layout }: LocalCluster, triples: readonly Triple[]): Promise<void> {
  await supervisor.stop('coordinator-1');
  const commits = triples.map(() => 0);
  const load = triples.map(async (triple, i) => {
    for (let status = 200; status !== 0;) {
      ({ status } = await triple.increment());
      if (status === 200) commits[i] = (commits[i] ?? 0) + 1;
    }
  });
  await until('transactions commit', () => Promise.resolve(Math.min(...commits) >= 3));
  for (const pod of ['coordinator-0', ...NODES]) await supervisor.kill(pod);
  await Promise.all(load);
  const store = new SqliteStore({
    path: join(must(layout.storage[0], 'there are three').dataDir, 'store.sqlite'),
    cacheKiB: 1024,
  });
  const intents = store.indexedIntents();
  store.close();
  expect(intents).not.toEqual([]);
}

// @rule 55
it('a rollback to 0.3.0 after a crash amid transactions loses nothing, with or without its wait', {
  timeout: 400_000,
}, async ({ skip }) => {
  skip(!hasHistory(RELEASE.v030));
  const folder = mkdtempSync(join(tmpdir(), 'circlet-rollback-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const earlier = previousReleaseIn(folder, RELEASE.v030);
  const root = join(folder, 'release');
  symlinkSync(TODAY, root);
  const cluster = await startLocalCluster({ root, coordinators: 2 });
  onTestFinished(() => cluster.down());
  const {
    supervisor,
    urls: [url = ''],
  } = cluster;
  const triples = Array.from({ length: 24 }, (_, name) => new Triple(url, name));
  const unreadable = async () => (await Promise.all(triples.map((each) => each.check()))).flat();
  const start = async (release: string, pods: readonly string[]) => {
    rmSync(root);
    symlinkSync(release, root);
    await Promise.all(pods.map((pod) => supervisor.start(pod)));
    await untilSucceeds(
      'all three nodes take a write',
      () => clientAt(url).put('ready', crypto.randomUUID(), 'v', { pw: 3, w: 3 }),
      60_000,
    );
  };
  const replace = async (release: string, pods: readonly string[]) => {
    await Promise.all(pods.map((pod) => supervisor.stop(pod)));
    await start(release, pods);
  };
  const waitForIntents = async () =>
    expect(await callCli(['wait', '--no-intents', '--for', '60s', '--url', url])).toMatchObject({ code: 0 });
  const expectRefusal = async (pod: string) =>
    expect(await triples[0]?.increment()).toEqual({ status: 409, text: expect.stringContaining(pod) });

  // The procedure of the manual.
  await crash(cluster, triples);
  await start(TODAY, [...NODES, ...COORDINATORS]);
  await waitForIntents();
  await replace(earlier, COORDINATORS);
  for (const node of NODES) await replace(earlier, [node]);
  expect(await unreadable()).toEqual([]);
  for (const key of triples.flatMap(({ keys }) => keys)) expect(await rewrite(url, key), key).toBe(true);

  // The next upgrade, in an order that Kubernetes may choose.
  await replace(TODAY, ['coordinator-0', 'storage-0', 'storage-1']);
  await expectRefusal('storage-2');
  await replace(TODAY, ['storage-2']);
  await expectRefusal('coordinator-1');
  await replace(TODAY, ['coordinator-1']);
  expect(await unreadable()).toEqual([]);

  // A rollback that skips the wait. A write through 0.3.0 must not get past an intent.
  allowLoggedErrors('value_damaged', 'http_problem');
  await crash(cluster, triples);
  await start(earlier, [...NODES, 'coordinator-0']);
  const held = await unreadable();
  expect(held).not.toEqual([]);
  await Promise.all(held.map((key) => rewrite(url, key)));
  await replace(TODAY, [...NODES, 'coordinator-0']);
  await waitForIntents();
  expect(await unreadable()).toEqual([]);
});

/** Writes a counter without changing it. */
async function rewrite(url: string, key: string): Promise<boolean> {
  const body = JSON.stringify({ operations: [{ op: 'increment', path: [], by: 0 }] });
  const response = await fetch(`${url}/v1/atomic/counters/${key}?timeout=3000`, {
    method: 'PATCH',
    headers: JSON_TYPE,
    body,
  });
  await response.text();
  return response.ok;
}
