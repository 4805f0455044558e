import { randomUUID } from 'node:crypto';
import { connect } from '@circlet/client/index.ts';
import { ROUTES } from '@circlet/coordinator/http/routes.ts';
import { expect, it } from 'vitest';
import { embeddedClusterForFile } from '../testing/fixtures.ts';

const LISTED = 'https://app.example.org';
const OTHER = 'https://other.example.org';
const cluster = await embeddedClusterForFile({ corsOrigins: [LISTED] });

const lock = (key: string, headers: Record<string, string>) =>
  fetch(`${cluster.url}/v1/locks/b/${key}`, { method: 'POST', headers });

it.each([
  ['another site', { origin: OTHER, 'sec-fetch-site': 'cross-site' }],
  ['another port', { origin: 'http://127.0.0.1:1', 'sec-fetch-site': 'same-site' }],
  ['another site, over plain HTTP', { origin: OTHER }],
  ['a sandbox', { origin: 'null' }],
])('a page of %s cannot take a lock', async (_, headers) => {
  const key = randomUUID();
  expect(await (await lock(key, headers)).json()).toMatchObject({ status: 403, reason: 'origin' });
  expect(await connect({ url: cluster.url }).atomic('b').holder(key)).toBeUndefined();
});

it.each([
  ['a client that is no browser', {}],
  ['a page of a listed origin', { origin: LISTED, 'sec-fetch-site': 'cross-site' }],
  ["a page of the coordinator's origin", { origin: cluster.url }],
  ['a page behind the same TLS proxy', { origin: 'https://kv.example.org', 'sec-fetch-site': 'same-origin' }],
])('%s can take a lock', async (_, headers) => {
  expect((await lock(randomUUID(), headers)).status).toBe(200);
});

// Any other method that changes something needs a preflight.
it.each(ROUTES.filter(({ method }) => method === 'POST'))(
  '$id refuses what a page of another origin can send without a preflight',
  async ({ path }) => {
    const key = randomUUID();
    const { raw } = connect({ url: cluster.url });
    if (!path.startsWith('/v1/locks/'))
      for (const atomic of [false, true]) await raw.put('b', key, 'v', { atomic });
    const url = cluster.url + path.replace('{bucket}', 'b').replace('{key}', key);
    for (const body of [null, JSON.stringify({ operations: [{ op: 'delete', bucket: 'b', key }] })]) {
      const { status } = await fetch(url, { method: 'POST', headers: { origin: OTHER }, body });
      expect(status).toBeOneOf([400, 403, 415]);
    }
  },
);
