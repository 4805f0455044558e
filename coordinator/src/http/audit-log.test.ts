import { hash } from 'node:crypto';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { AdminTest } from '../../testing/admin-app.ts';
import { testApp } from '../../testing/app.ts';
import { Authenticator } from '../auth/authenticator.ts';
import { RIGHTS } from '../auth/principal.ts';
import { createAdminApp } from './admin-app.ts';
import { AuditLog } from './audit-log.ts';
import type { App } from './hono-env.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] }));
afterEach(() => void vi.useRealTimers());

const authenticator = new Authenticator({ monotonicMs: () => 0, wallClockMs: () => 0 });
const entries = [
  { name: 'ops', grants: [{ buckets: ['*'], may: RIGHTS }] },
  { name: 'shop', grants: [{ buckets: ['carts'], may: RIGHTS }] },
  { name: 'hasty', grants: [{ buckets: ['*'], may: RIGHTS }], requestsPerSecond: 1 },
];
authenticator.adopt({
  tokens: new Map(entries.map((entry) => [hash('sha256', `secret-${entry.name}`, 'hex'), entry])),
  roles: new Map(),
});

function audited(auditsWrites = false) {
  const events: LogEvent[] = [];
  const log = (event: LogEvent) => void events.push(event);
  return {
    app: testApp({ authenticator, log, audit: new AuditLog({ log, auditsWrites }) }).app,
    log: events,
  };
}

function rig({ app, log }: { app: App; log: LogEvent[] } = audited()) {
  const send = async (caller: string, method: string, path: string, body?: unknown) =>
    await app.request(path, {
      method,
      headers: { authorization: `Bearer secret-${caller}`, 'content-type': 'application/json' },
      body: body === undefined ? null : JSON.stringify(body),
    });
  const lines = () => {
    expect(JSON.stringify(log)).not.toContain('secret');
    return log
      .filter(({ event }) => event.startsWith('audit_'))
      .map(({ event, fields }) => [event, fields] as const);
  };
  return { app, send, lines };
}

it('a refusal names the caller and the bucket, and never a key or token', async () => {
  const { send, lines } = rig();
  await send('shop', 'GET', '/v1/kv/caf%C3%A9/secret');
  await send('nobody', 'PUT', '/v1/kv/secret');
  for (let i = 0; i < 2; i++) await send('hasty', 'GET', '/v1/kv/007/secret');
  expect(lines()).toMatchObject([
    ['audit_refused', { caller: 'shop', bucket: 'café', status: 403 }],
    ['audit_refused', { status: 401, reason: 'invalid' }],
    ['audit_refused', { caller: 'hasty', bucket: '007', status: 429 }],
  ]);
  expect(lines()[1]?.[1]).not.toHaveProperty('caller');
});

it('a flood of refusals is counted in few lines, and hides no other caller or change', async () => {
  const { send, lines } = rig();
  for (let i = 0; i < 100; i++) await send('nobody', 'GET', `/v1/kv/b${i}/secret`);
  await send('shop', 'GET', '/v1/kv/users/secret');
  await send('ops', 'PATCH', '/v1/buckets/users', { ttlSeconds: 1 });
  vi.advanceTimersByTime(180_000);
  expect(lines().slice(21)).toMatchObject([
    ['audit_refused', { caller: 'shop', bucket: 'users' }],
    ['audit_properties', { caller: 'ops', bucket: 'users', change: '{"ttlSeconds":1}', status: 200 }],
    ['audit_refused', { status: 401, count: 79 }],
  ]);
});

it('malformed writes, deletes and changes of properties leave no line', async () => {
  const { send, lines } = rig(audited(true));
  for (const path of ['buckets/%00', 'kv/%00/k', 'atomic/%00/k', 'locks/%00/k'])
    for (const method of ['PUT', 'PATCH', 'POST', 'DELETE']) await send('shop', method, `/v1/${path}`, {});
  await send('shop', 'POST', '/v1/batch', { operations: [{ op: 'delete', bucket: '\0', key: 'k' }] });
  expect(lines()).toEqual([]);
});

it('a batch logs its deletes and its refusals for each bucket', async () => {
  const { send, lines } = rig();
  const operations = ['carts', 'carts', 'users'].map((bucket) => ({ op: 'delete', bucket, key: 'secret' }));
  await send('shop', 'POST', '/v1/batch', { operations });
  expect(lines()).toMatchObject([
    ['audit_deletes', { caller: 'shop', bucket: 'carts', count: 2 }],
    ['audit_refused', { caller: 'shop', bucket: 'users', count: 1 }],
  ]);
});

it.each(['kv', 'atomic'])(
  'the first delete under /v1/%s is logged at once, and the others as a sum',
  async (space) => {
    const { app, send, lines } = rig();
    for (let i = 0; i < 4; i++) await send('shop', 'DELETE', `/v1/${space}/carts/secret${i}`);
    app.flush();
    expect(lines()).toMatchObject(
      [1, 3].map((count) => ['audit_deletes', { caller: 'shop', bucket: 'carts', count }]),
    );
  },
);

it.each([false, true])(
  'reads are never audited, and writes only with --audit-writes (%s)',
  async (auditsWrites) => {
    const { send, lines } = rig(audited(auditsWrites));
    for (const path of ['cluster/nodes', 'cluster/traffic', 'buckets', 'kv/b/secret'])
      await send('ops', 'GET', `/v1/${path}`);
    for (const space of ['kv', 'atomic']) await send('ops', 'PUT', `/v1/${space}/b/secret`, 'secret');
    await send('ops', 'POST', '/v1/batch', {
      operations: [{ op: 'put', bucket: 'b', key: 'secret', valueBase64: '' }],
    });
    const routes = auditsWrites ? ['putObject', 'putAtomic', 'batch'] : [];
    expect(lines()).toMatchObject(
      routes.map((route) => ['audit_write', { caller: 'ops', bucket: 'b', route }]),
    );
  },
);

it('the admin listener logs who asked for which change and who was refused, but no poll', async () => {
  const { options, log, changeResponses } = new AdminTest();
  const { send, lines } = rig({ app: createAdminApp({ ...options, authenticator }), log });
  changeResponses.push({ kind: 'noResponse', why: 'internal' });
  await send('ops', 'GET', '/v1/changes');
  await send('shop', 'DELETE', '/v1/changes');
  await send('ops', 'DELETE', '/v1/changes');
  expect(lines()).toMatchObject([
    ['audit_refused', { caller: 'shop', route: 'cancel' }],
    ['audit_admin', { caller: 'ops', route: 'cancel', status: 500 }],
  ]);
});
