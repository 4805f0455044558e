import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { circlet } from './circlet.case.ts';
import { call, until } from './http.case.ts';
import { startLocalCluster } from './local-cluster.ts';

it('the only founder, replaced and started again before all others, founds no second cluster', async () => {
  const cluster = await startLocalCluster({ storage: 1, replicas: 1, vnodes: 16 });
  onTestFinished(async () => await cluster.down());
  const { supervisor, layout } = cluster;
  const key = `${cluster.urls[0]}/v1/kv/b/k`;
  await until('it serves', async () => (await call('PUT', key, 'kept')).status === 204);
  const founder = cluster.pid('storage-0');
  await supervisor.addStorage('n4');
  const words = ['replace', 'storage-0', 'n4'];
  await until('it is replaced', async () => {
    const { digest } = await circlet<{ digest: string }>(cluster, 'cluster', 'plan', ...words);
    await circlet(cluster, 'cluster', 'commit', digest, ...words);
    return true;
  });
  await until('it has ended', () => Promise.resolve(!cluster.pids().includes(founder)), 60_000);

  for (const name of ['coordinator-0', 'n4']) await supervisor.stop(name);
  const log = () => readFileSync(join(layout.shape.dataDir, 'logs', 'storage-0.log'), 'utf8');
  const before = log().length;
  const started = supervisor.start('storage-0');
  // Alone, a founder needs nobody's signature, and is done before another pod has started.
  await until('it has started', () => Promise.resolve(log().slice(before).includes('"started"')));
  expect(log().slice(before)).toContain('founder_has_left');
  await Promise.all([started, supervisor.start('n4'), supervisor.start('coordinator-0')]);
  await until('the key is read', async () => (await call('GET', key)).body.toString() === 'kept');
}, 120_000);
