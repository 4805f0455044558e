import { expect, it, onTestFinished } from 'vitest';
import { MemoryBus } from '@circlet/shared/io/memory-bus.ts';
import { clientAt, preferenceList, textAt } from '../testing/client.ts';
import { type EmbeddedOptions, startEmbedded } from './embedded.ts';

const QUIET: EmbeddedOptions = {
  version: 'test',
  log: () => undefined,
  fatal: (error) => {
    throw error;
  },
};

it('an embedded cluster that cannot listen rejects, and leaves no pod on its bus', async () => {
  const first = await startEmbedded(QUIET);
  onTestFinished(() => first.stop());
  const bus = new MemoryBus();
  const port = Number(new URL(first.url).port);
  await expect(startEmbedded({ ...QUIET, bus, port })).rejects.toThrow(String(port));
  // Pods of the failed attempt would answer under the same names, and no new cluster would be founded.
  const second = await startEmbedded({ ...QUIET, bus });
  onTestFinished(() => second.stop());
  expect((await fetch(`${second.url}/v1/kv/b/k?w=3`, { method: 'PUT', body: 'v' })).status).toBe(204);
});

it('a restarted replica has received its hints when startReplica resolves', async () => {
  const cluster = await startEmbedded({ ...QUIET, members: 4 });
  onTestFinished(() => cluster.stop());
  const [owner = '', ...others] = await preferenceList(cluster.url, 'b', 'k');
  await cluster.stopReplica(owner);
  await clientAt(cluster.url).put('b', 'k', 'missed', { w: 3 });
  await cluster.startReplica(owner);
  for (const name of others) await cluster.stopReplica(name);
  expect(await textAt(cluster.url, 'b', 'k', { r: 1 })).toBe('missed');
});
