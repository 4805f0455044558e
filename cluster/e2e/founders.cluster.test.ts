import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connectNats } from '@circlet/shared/adapters/nats-transport.ts';
import { expect, it, onTestFinished } from 'vitest';
import { circlet } from '../testing/circlet.ts';
import { clientAt, textAt } from '../testing/client.ts';
import { startLocalCluster } from '../src/local-cluster.ts';
import { until, untilSucceeds } from '../testing/until.ts';

it('the only founder, replaced and started again before all others, founds no second cluster', async () => {
  const cluster = await startLocalCluster({ storage: 1, replicas: 1, vnodes: 16 });
  onTestFinished(async () => await cluster.down());
  const { supervisor, layout } = cluster;
  const [url] = cluster.urls;
  await untilSucceeds('it serves', () => clientAt(url).put('b', 'k', 'kept'));
  const founder = cluster.pid('storage-0');
  await supervisor.addStorage('n4');
  const change = async (...words: readonly string[]) =>
    await until('the change is chosen', async () => {
      const { digest } = await circlet<{ digest: string }>(cluster, 'cluster', 'plan', ...words);
      await circlet(cluster, 'cluster', 'commit', digest, ...words);
      return true;
    });
  await change('replace', 'storage-0', 'n4');
  await until('it has ended', () => Promise.resolve(!cluster.pids().includes(founder)), 60_000);

  for (const name of ['coordinator-0', 'n4']) await supervisor.stop(name);
  const log = () => readFileSync(join(layout.shape.dataDir, 'logs', 'storage-0.log'), 'utf8');
  const before = log().length;
  const servers = layout.nats.map(({ ports }) => `127.0.0.1:${ports.client}`);
  const bystander = await connectNats({ servers, cluster: 'local', role: 'storage', name: 'bystander' });
  onTestFinished(async () => await bystander.close());
  let asked = 0;
  bystander.listen({ frame: () => void asked++, undelivered: () => undefined, connected: () => undefined });
  const started = supervisor.start('storage-0');
  // One that may found does so when it has asked everybody five times in vain, and asks no more.
  await until('it goes on asking for its cluster', () => Promise.resolve(asked > 12));
  expect(log().slice(before)).toContain('founder_has_left');
  await Promise.all([started, supervisor.start('n4'), supervisor.start('coordinator-0')]);
  await until('the key is read', async () => (await textAt(url, 'b', 'k')) === 'kept');

  await change('join', 'storage-0');
  const ready = `http://127.0.0.1:${layout.storage[0]?.metricsPort}/healthz/ready`;
  await until('it is a member again', async () => (await fetch(ready)).status === 200);
}, 120_000);
