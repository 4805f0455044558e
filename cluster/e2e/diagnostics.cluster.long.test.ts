import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { EventList } from '@circlet/shared/api/diagnostics.ts';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { circlet, circletOutput } from '../testing/circlet.ts';
import { clientAt } from '../testing/client.ts';
import { startLocalCluster } from '../testing/local-cluster.ts';

const PATIENCE = { timeout: 60_000, interval: 200 };
/** Part of every key, value and private setting. */
const PRIVATE = 'hunter2';

const backups = mkdtempSync(join(tmpdir(), `circlet-${PRIVATE}-`));
const cluster = await startLocalCluster({
  coordinators: 2,
  vnodes: 16,
  env: { AWS_SECRET_ACCESS_KEY: PRIVATE },
  envOfRole: {
    storage: { CIRCLET_BACKUP_DIR: backups },
    coordinator: { CIRCLET_JAEGER_URL: `http://127.0.0.1/${PRIVATE}` },
  },
});
afterAll(async () => {
  await cluster.down();
  rmSync(backups, { recursive: true });
});

async function events(url = cluster.urls[0]): Promise<EventList['events']> {
  return ((await (await fetch(`${url}/v1/cluster/events`)).json()) as EventList).events;
}
const kinds = async () => (await events()).map(({ kind }) => kind);

it('in an outage, status leads with what is unavailable, and a report holds no secret, key or value', async () => {
  const put = () => clientAt(cluster.urls[0]).put('carts', `key-${PRIVATE}`, `value-${PRIVATE}`);
  await put();
  await circletOutput(cluster, 'backup', '--all');
  await expect.poll(kinds, PATIENCE).toContain('backed_up');
  for (const name of ['storage-1', 'storage-2']) await cluster.supervisor.kill(name);
  await expect(put()).rejects.toMatchObject({ code: 'quorum_unavailable' });
  await expect.poll(kinds, PATIENCE).toContain('unavailable');
  await expect(circletOutput(cluster, 'status')).rejects.toMatchObject({
    code: 6,
    stdout: expect.stringMatching(
      /^100% of keys cannot be written.*Caused by storage-1 \(down\), storage-2 .* FREE.*\(503\) +carts.*storage-1 stopped/s,
    ),
  });

  const report = await circletOutput(cluster, 'report', '-');
  const processes = [
    {
      role: 'coordinator',
      metrics: expect.arrayContaining([expect.stringMatching(/^circlet_unavailable.*"write".* 1$/)]),
    },
    { name: 'storage-0', settings: { engine: 'sqlite', vnodes: 16, natsServers: '(withheld)' } },
  ];
  expect(JSON.parse(report)).toMatchObject({
    missing: [{ what: 'storage-1, storage-2' }],
    coordinators: [{ processes: { processes } }],
  });
  const secrets = readFileSync(cluster.layout.secretsFile, 'utf8').match(/[\w+/-]{20,}/g) ?? [];
  expect(secrets).not.toEqual([]);
  for (const secret of [PRIVATE, ...secrets]) expect(report).not.toContain(secret);
});

it('all coordinators list the same events, also after every process has restarted', async () => {
  await Promise.all(['storage-1', 'storage-2'].map((name) => cluster.supervisor.start(name)));
  await expect.poll(kinds, PATIENCE).toContain('available');
  await expect
    .poll(
      async () => JSON.stringify(await events()) === JSON.stringify(await events(cluster.urls[1])),
      PATIENCE,
    )
    .toBe(true);
  const downs = (await events()).filter(({ kind }) => kind === 'node_down');
  expect(downs).toHaveLength(2);
  await cluster.restart({});
  await expect.poll(() => events(), PATIENCE).toEqual(expect.arrayContaining(downs));
});

it('a report has the events while NATS is down and one coordinator hangs', async () => {
  await cluster.supervisor.kill('nats-0');
  process.kill(cluster.pid('coordinator-1'), 'SIGSTOP');
  onTestFinished(() => cluster.supervisor.kill('coordinator-1'));
  await expect.poll(kinds, PATIENCE).toContain('bus_down');
  expect(await circlet(cluster, 'report', '-', '--url', cluster.urls.join())).toMatchObject({
    missing: [
      { what: 'storage-0, storage-1, storage-2' },
      { origin: cluster.urls[1], reason: 'the coordinator did not respond' },
    ],
    coordinators: [
      {
        cluster: { unavailable: { read: 1 } },
        events: { events: expect.arrayContaining([expect.objectContaining({ kind: 'node_down' })]) },
      },
    ],
  });
});
