import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { loseResponse } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile, proxyTo } from '@circlet/cluster/testing/fixtures.ts';
import { TRIES_ALL } from '@circlet/shared/testing/cases.ts';
import { type Circlet, connect } from 'circlet/client';
import { expect, it } from 'vitest';
import { assignLogin } from './logins.ts';
import { placeOrder } from './orders.ts';
import { secondsToWait } from './rate-limit.ts';
import { damageOf, type Recipes, stageFor, TASKS, testRecipes } from './testing/crash-tests.ts';
import { interrupt } from './testing/interrupt.ts';
import { obviousAssign, obviousPlace } from './testing/obvious.ts';

const cluster = await clusterForFile();
const clients = new Map<string, Circlet>();

function clientAt(url: string): Circlet {
  const client = clients.get(url) ?? connect({ url });
  clients.set(url, client);
  return client;
}

const recipes: Recipes = (url) => ({
  assign: (id, login) => assignLogin(clientAt(url), id, login),
  place: (id, items) => placeOrder(clientAt(url), id, items),
});

// clients/clients.long.test.ts runs these tests on the Python recipes.
testRecipes(recipes, cluster.url, TRIES_ALL);

const obvious: Recipes = (url) => ({
  assign: (id, login) => obviousAssign(clientAt(url), id, login),
  place: (id, items) => obviousPlace(clientAt(url), id, items),
});

it.each([
  { task: 'a sign-up', requests: [1, 2] },
  { task: 'a change of login', requests: [1, 2, 3] },
  { task: 'an order', requests: [2, 3, 4] },
] as const)(
  'the obvious code for $task fails at every crash between two writes',
  async ({ task, requests }) => {
    const damage = await damageOf(stageFor(obvious, cluster.url), TASKS[task], () => ['a crash after']);
    expect(Object.keys(damage)).toEqual(requests.map((at) => `a crash after request ${at}`));
  },
);

it.each([
  ['unique-login.md', 'logins.ts'],
  ['order.md', 'orders.ts'],
  ['rate-limit.md', 'rate-limit.ts'],
  ['leader.md', '../leader/worker.ts'],
  ['newest-first.md', 'newest-first.ts'],
  ['../operations/proxies.md', 'gateway.ts'],
  ['../reference/traces.md', 'traced-event.ts'],
])('the page %s shows the tested %s', (page, file) => {
  const read = (path: string) => readFileSync(join(import.meta.dirname, path), 'utf8');
  expect(read(`../../docs/recipes/${page}`)).toContain(`\n${read(file)}\`\`\`\n`);
});

it('a rate limit admits exactly its maximum from two clients, although a response is lost', async () => {
  const proxy = await proxyTo(cluster.url);
  proxy.next(loseResponse);
  const hit = (i: number) => secondsToWait(clientAt(i % 2 ? proxy.url : cluster.url), 'ada', 5, 600);
  const waits = await Promise.all(Array.from({ length: 12 }, (_, i) => hit(i)));
  expect(waits.toSorted((a, b) => a - b)).toEqual([
    ...Array(5).fill(0),
    ...Array(7).fill(expect.closeTo(590, -2)),
  ]);
});

it('a rate limit admits requests again after its window, also if its first caller crashed', async () => {
  const proxy = await proxyTo(cluster.url);
  await interrupt(proxy, 'a crash after', 1, () => secondsToWait(clientAt(proxy.url), 'bob', 1, 1));
  expect(proxy.forwarded).toBe(1);
  await expect.poll(() => secondsToWait(clientAt(cluster.url), 'bob', 1, 1)).toBe(0);
});
