import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connectNats } from '@circlet/shared/io/nats-transport.ts';
import { expect, it, onTestFinished } from 'vitest';
import { clientAt, textAt } from '../testing/client.ts';
import { startLocalCluster } from '../testing/local-cluster.ts';
import { until, untilSucceeds } from '../testing/until.ts';

it("a cluster's only founder that was replaced founds no second cluster when it restarts before all other pods", async () => {
  const cluster = await startLocalCluster({ storage: 1, replicas: 1, vnodes: 16 });
  onTestFinished(async () => await cluster.down());
  const { supervisor, layout } = cluster;
  const [url] = cluster.urls;
  await untilSucceeds('it serves', () => clientAt(url).put('b', 'k', 'kept'));
  const founder = cluster.pid('storage-0');
  await supervisor.addStorage('n4');
  const admin = clientAt(`http://127.0.0.1:${layout.coordinators[0]?.adminPort}`);
  const change = (verb: string, ...names: readonly string[]) =>
    untilSucceeds('the change is chosen', async () => {
      const post = (path: string) =>
        admin.request({
          method: 'POST',
          path,
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ verb, names }),
        });
      const { digest } = JSON.parse(Buffer.from((await post('/v1/changes')).body).toString());
      await post(`/v1/changes/${digest}`);
    });
  await change('replace', 'storage-0', 'n4');
  await until('the founder has exited', () => Promise.resolve(!cluster.pids().includes(founder)), 60_000);

  await Promise.all(['coordinator-0', 'n4'].map((name) => supervisor.stop(name)));
  const log = () => readFileSync(join(layout.shape.dataDir, 'logs', 'storage-0.log'), 'utf8');
  const before = log().length;
  const servers = layout.nats.map(({ ports }) => `127.0.0.1:${ports.client}`);
  const bystander = await connectNats({ servers, cluster: 'local', role: 'storage', name: 'bystander' });
  onTestFinished(async () => await bystander.close());
  let broadcasts = 0;
  bystander.listen({
    frame: () => void broadcasts++,
    undelivered: () => undefined,
    connected: () => undefined,
  });
  const started = supervisor.start('storage-0');
  // A pod that is allowed to found does so after five unanswered broadcasts, and then stops sending them.
  await until('the pod keeps looking for its cluster', () => Promise.resolve(broadcasts > 12));
  expect(log().slice(before)).toContain('founder_has_left');
  await Promise.all([started, supervisor.start('n4'), supervisor.start('coordinator-0')]);
  await until('the key is read', async () => (await textAt(url, 'b', 'k')) === 'kept');

  await change('join', 'storage-0');
  const ready = `http://127.0.0.1:${layout.storage[0]?.metricsPort}/healthz/ready`;
  await until('the founder is a member again', async () => (await fetch(ready)).status === 200);
}, 120_000);
