import { afterAll, beforeAll, expect, it } from 'vitest';
import { call, nodes, until } from './http.case.ts';
import { type LocalCluster, startLocalCluster } from './local-cluster.ts';

/** What an orchestrator does that only starts pods, and tells them when they are to go: nobody plans or commits anything. */
let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  const itself = { CIRCLET_JOINS_BY_ITSELF: 'true' };
  cluster = await startLocalCluster({ envOfRole: { storage: itself, coordinator: {} } });
  [url = ''] = cluster.urls;
});

afterAll(() => cluster.down());

const members = async () => (await nodes(url)).map(({ name }) => name).toSorted();
const untilMembers = (...names: readonly string[]) =>
  until(
    `members are ${names.join()}`,
    async () => {
      const { move } = (await (await fetch(`${url}/v1/cluster`)).json()) as { readonly move?: unknown };
      return (await members()).join() === names.join() && (move ?? null) === null;
    },
    90_000,
  );

async function expectAll(): Promise<void> {
  for (let i = 0; i < 50; i++)
    expect((await call('GET', `${url}/v1/kv/b/${i}?r=quorum`)).body.toString()).toBe(`v${i}`);
}

it('two pods that are started are taken in together, and one that is drained comes back when it is started', async () => {
  for (let i = 0; i < 50; i++) expect((await call('PUT', `${url}/v1/kv/b/${i}`, `v${i}`)).status).toBe(204);
  await Promise.all(['n4', 'n5'].map((name) => cluster.supervisor.addStorage(name)));
  await untilMembers('n4', 'n5', 'storage-0', 'storage-1', 'storage-2');
  await expectAll();
  await cluster.supervisor.drain('n5');
  expect(await members()).toEqual(['n4', 'storage-0', 'storage-1', 'storage-2']);
  await expectAll();
  await cluster.supervisor.start('n5');
  await untilMembers('n4', 'n5', 'storage-0', 'storage-1', 'storage-2');
  await expectAll();
}, 300_000);
