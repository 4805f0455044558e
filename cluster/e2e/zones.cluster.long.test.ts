// @rule 46

import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { circletOutput } from '../testing/circlet.ts';
import { clientAt } from '../testing/client.ts';
import { Load } from '../testing/load.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';

const PATIENCE = { timeout: 60_000, interval: 500 };
let cluster: LocalCluster;

const status = () => circletOutput(cluster, 'status');
const untilAllAreHome = () => expect.poll(status, PATIENCE).toContain('Traffic stays in its zone');

beforeAll(async () => {
  cluster = await startLocalCluster({ nats: 3, zones: 3 });
}, 120_000);
afterAll(() => cluster.down());

async function crossZoneBytes(): Promise<number> {
  const { storage, coordinators } = cluster.layout;
  let sum = 0;
  for (const { metricsPort } of [...storage, ...coordinators]) {
    const metrics = await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
    sum += Number(/^circlet_traffic_cross_zone\S* (\S+)$/m.exec(metrics)?.[1]);
  }
  return sum;
}

it('the metric counts two copies of a put between zones, and explain names the nodes there', async () => {
  await untilAllAreHome();
  const before = await crossZoneBytes();
  for (let i = 0; i < 20; i++)
    await clientAt(cluster.urls[0]).put('zones', `k${i}`, 'v'.repeat(100_000), { w: 'all' });
  expect(((await crossZoneBytes()) - before) / (20 * 100_000)).toBeCloseTo(2, 0);
  expect(await circletOutput(cluster, 'explain', 'put', 'zones', 'key', 'value')).toMatch(
    /called in other zones: storage-(1|2) \(zone-\1\), storage-(1|2) \(zone-\2\)/,
  );
});

it('processes leave a NATS server that stops, and return to it without a failed request', async () => {
  await cluster.supervisor.stop('nats-0');
  await expect.poll(status, PATIENCE).toContain('another zone is used by this coordinator, storage-0.');
  const load = new Load(cluster.urls);
  onTestFinished(() => load.stop());
  await cluster.supervisor.start('nats-0');
  await untilAllAreHome();
  await load.stop();
  expect(load.failed).toEqual([]);
  await load.check();
}, 120_000);
