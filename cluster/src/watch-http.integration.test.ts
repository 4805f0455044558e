import { changesIn, openStream } from '@circlet/coordinator/testing/event-stream.ts';
import { expect, it } from 'vitest';
import { embeddedClusterForFile } from '../testing/fixtures.ts';

const cluster = await embeddedClusterForFile();
const POLL = { interval: 5 };

it('the events of an atomic key have the revisions of its put and its delete', async () => {
  const stream = await openStream(`${cluster.url}/v1/watch/atomic/b?key=k`);
  await expect.poll(() => changesIn(stream), POLL).toEqual(['k 404']);
  for (const [init, status] of [
    [{ method: 'PUT', body: '1' }, 200],
    [{ method: 'DELETE' }, 404],
  ] as const) {
    const revision = (await fetch(`${cluster.url}/v1/atomic/b/k`, init)).headers.get('circlet-revision');
    await expect
      .poll(() => stream.events.findLast(({ event }) => event === 'change')?.data, POLL)
      .toMatchObject({ key: 'k', status, revision });
  }
});

it.concurrent.each(['kv', 'atomic'])(
  'under /v1/%s, a waiting get responds when the value expires',
  async (kind) => {
    const url = `${cluster.url}/v1/${kind}/b/lease`;
    await fetch(url, { method: 'PUT', body: '1', headers: { 'circlet-ttl': '1' } });
    const signal = AbortSignal.timeout(30_000);
    expect((await fetch(`${url}?wait=60`, { headers: { 'if-none-match': '*' }, signal })).status).toBe(404);
  },
);
