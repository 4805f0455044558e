import { hash } from 'node:crypto';
import { trafficSchema } from '@circlet/shared/api/traffic.ts';
import { Sampler } from '@circlet/otel/traces/sampler.ts';
import { expect, it, vi } from 'vitest';
import { testApp } from '../../../testing/app.ts';
import { parseAccess } from '../../auth/access-file.ts';
import { Authenticator } from '../../auth/authenticator.ts';
import { Admission } from '../../core/admission/admission.ts';
import type { AppOptions } from '../app-options.ts';
import { AuditLog } from '../audit-log.ts';

const ALL = [{ buckets: ['*'], may: ['read', 'write', 'list', 'admin'] }];
const TOKENS = [
  { name: 'root', grants: ALL },
  { name: 'shop', grants: ALL },
  { name: 'limited', grants: ALL, requestsPerSecond: 1 },
  {
    name: 'operator',
    grants: [
      { buckets: ['*'], may: ['admin'] },
      { buckets: ['open'], may: ['read'] },
    ],
  },
];
const OVERLOADED = { code: 'overloaded', outcome: 'none', retryAfterMs: 1 } as const;
/** The least load for which a key is listed. */
const LISTED = 15;
const LARGE = 'x'.repeat(10 * 16 * 1024 + 100);

/** An app in which each token is its own name. */
function rig(options: Partial<AppOptions> = {}) {
  const authenticator = new Authenticator({ monotonicMs: () => 0, wallClockMs: () => 0 });
  const tokens = TOKENS.map((token) => ({ ...token, sha256: hash('sha256', token.name, 'hex') }));
  authenticator.adopt(parseAccess(JSON.stringify({ tokens })));
  const { app, port, clock, log } = testApp({ authenticator, ...options });
  const send = async (line: string, body?: string | object, token = 'shop') => {
    const [method = '', path = ''] = line.split(' ');
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const text = typeof body === 'object' ? JSON.stringify(body) : body;
    return await app.request(path, { method, headers, body: text ?? null });
  };
  const load = async (token = 'root') => {
    const response = await send('GET /v1/cluster/traffic?load=1', undefined, token);
    return trafficSchema.parse(await response.json()).load!;
  };
  /** Each entry as "kind bucket/name load refused". */
  const lines = async () =>
    (await load()).busiest.map(
      ({ kind, bucket, name, load: own, refused }) =>
        `${kind} ${bucket === undefined ? '' : `${bucket}/`}${name} ${own} ${refused}`,
    );
  return { port, clock, log, send, load, lines };
}

const put = (bucket: string, key: string, value = 'v') => ({
  op: 'put',
  bucket,
  key,
  valueBase64: btoa(value),
});

it('the load tells a key, an atomic key and a lock apart, however a request names them', async () => {
  const { send, lines } = rig();
  for (let i = 0; i < 10; i++) {
    await send('PUT /v1/kv/b/caf%C3%A9:1', 'v');
    await send('GET /v1/kv/%62/caf%c3%a9%3A1');
    await send('GET /v1/atomic/b/caf%C3%A9:1');
    await send('GET /v1/locks/b/caf%C3%A9:1');
    await send('PUT /v1/locks/b/caf%C3%A9:1');
    const get = { op: 'get', bucket: 'b', key: 'café:1' };
    await send('POST /v1/batch', { operations: [get, get, { ...get, atomic: true }] }, 'root');
  }
  expect(await lines()).toEqual([
    'caller shop 60 0',
    'caller root 30 0',
    'bucket b 90 0',
    'key b/café:1 40 0',
    'atomic_key b/café:1 20 0',
    'lock b/café:1 30 0',
  ]);
});

it('values weigh by their bytes, and listings by their size', async () => {
  const { send, load, clock } = rig();
  const weightOf = async (...request: Parameters<typeof send>) => {
    clock.ms += 60_000;
    expect((await send(...request)).ok).toBe(true);
    return (await load()).total;
  };
  const batch = (...operations: object[]) => weightOf('POST /v1/batch', { operations });
  expect(await weightOf('PUT /v1/kv/large/k', LARGE)).toBe(11);
  expect(await weightOf('GET /v1/kv/large/k')).toBe(11);
  expect(await batch(put('large', 'other', LARGE), { op: 'get', bucket: 'large', key: 'k' })).toBe(22);
  expect(await weightOf('GET /v1/kv/large?values=1')).toBe(23);
  expect(await batch(...Array.from({ length: 250 }, (_, i) => put('b', `${i}`)))).toBe(250);
  expect(await weightOf('GET /v1/kv/b')).toBe(3);
  expect(await weightOf('GET /v1/kv/b?values=1')).toBe(253);
});

it('a watch counts once, however long it stays open', async () => {
  const { send, clock, lines } = rig();
  const { body } = await send('GET /v1/watch/kv/b');
  expect(await lines()).toEqual(['caller shop 1 0', 'bucket b 1 0']);
  clock.ms += 60_000;
  await body!.cancel();
  expect(await lines()).toEqual([]);
});

it('refused requests and operations count as load, and as refused', async () => {
  const admission = new Admission();
  const { send, port, lines, load } = rig({ admission });
  await send('GET /v1/kv/rated/k', undefined, 'limited');
  await send('GET /v1/kv/rated/k', undefined, 'limited');
  port.failures.push(OVERLOADED);
  await send('POST /v1/batch', { operations: [put('partly', 'k'), put('partly', 'k'), put('partly', 'k')] });
  vi.spyOn(admission, 'hasRoomForBatch').mockReturnValue(false);
  await send('POST /v1/batch', { operations: [put('whole', 'k'), put('whole', 'k'), null] });
  vi.spyOn(port, 'list').mockResolvedValue({ kind: 'noResponse', why: 'overloaded' } as never);
  await send('GET /v1/kv/listed?limit=500');
  vi.spyOn(port, 'transaction').mockResolvedValue({
    kind: 'transaction',
    result: { kind: 'failed', failure: OVERLOADED },
  } as never);
  await send('POST /v1/transaction', { operations: [put('orders', 'a'), put('orders', 'b')] });
  vi.spyOn(port, 'snapshot').mockResolvedValue({
    kind: 'snapshot',
    result: { kind: 'failed', failure: OVERLOADED },
  } as never);
  await send('POST /v1/snapshot', { keys: [{ bucket: 'orders', key: 'a' }] });
  expect((await lines()).filter((line) => !line.includes('/'))).toEqual([
    'caller shop 17 15',
    'caller limited 2 1',
    'bucket orders 6 6',
    'bucket listed 5 5',
    'bucket partly 3 1',
    'bucket rated 2 1',
    'bucket whole 2 2',
  ]);
  expect(await load()).toMatchObject({ total: 19, refused: 16 });
});

it('a flood of distinct keys and buckets names only its caller, and hides no quiet bucket that is refused', async () => {
  const { send, port, lines } = rig();
  port.failures.push(OVERLOADED);
  await send('PUT /v1/kv/quiet/k', 'v', 'root');
  for (let batch = 0; batch < 4; batch++) {
    const operations = Array.from({ length: 250 }, (_, i) => ({
      op: 'get',
      bucket: `${batch}-${i}`,
      key: 'k',
    }));
    await send('POST /v1/batch', { operations });
  }
  expect(await lines()).toEqual(['caller shop 1000 0', 'caller root 1 1', 'bucket quiet 1 1']);
});

it('a heavy load of small requests is sampled, but its refusals and large values are not', async () => {
  const { send, port, load } = rig();
  await send('PUT /v1/kv/large/k', LARGE);
  for (let i = 0; i < 181; i++) await send('GET /v1/kv/large/k');
  for (let i = 0; i < 401; i++) await send('GET /v1/kv/small/k');
  await send('GET /v1/kv/large/k');
  port.failures.push(OVERLOADED);
  await send('PUT /v1/kv/refused/k', 'v');
  const buckets = (await load()).busiest.filter(({ kind }) => kind === 'bucket');
  const { small, ...exact } = Object.fromEntries(buckets.map((each) => [each.name, each.load]));
  expect(exact).toEqual({ large: 183 * 11, refused: 1 });
  expect(small % 8).toBe(0);
  expect(Math.abs(small - 401)).toBeLessThan(120);
});

it('the load is that of the last minute, and has neither strangers nor invalid names', async () => {
  const { send, clock, lines } = rig();
  await send('GET /v1/kv/old/k');
  clock.ms += 50_000;
  await send('GET /v1/kv/b/k', undefined, 'stranger');
  await send('GET /v1/kv/b/%FF');
  await send(`GET /v1/kv/b/${'k'.repeat(1025)}`);
  expect(await lines()).toContain('bucket old 1 0');
  clock.ms += 10_000;
  expect(await lines()).toEqual(['caller shop 2 0', 'bucket b 2 0']);
});

it('a key that the token may not read has no name, but the same id on every coordinator', async () => {
  const [first, second] = await Promise.all(
    [rig(), rig()].map(async ({ send, load }) => {
      for (const key of ['open/shown', 'closed/secret', 'closed/other'])
        for (let i = 0; i < LISTED; i++) await send(`GET /v1/kv/${key}`);
      return (await load('operator')).busiest.filter(({ kind }) => kind === 'key');
    }),
  );
  const counts = { kind: 'key', load: LISTED, refused: 0 };
  const hidden = { ...counts, bucket: 'closed', id: expect.stringMatching(/^[0-9a-f]{16}$/) };
  expect(first).toEqual([{ ...counts, bucket: 'open', name: 'shown' }, hidden, hidden]);
  expect(first![1]!.id).not.toBe(first![2]!.id);
  expect(second).toEqual(first);
});

it('the load names no quiet key, and no whole session cookie', async () => {
  const { send, lines } = rig();
  const session = `django-cache:/:1:django.contrib.sessions.cache${'x'.repeat(32)}`;
  const path = `/v1/atomic/b/${encodeURIComponent(session)}`;
  for (let i = 1; i < LISTED; i++) await send(`GET ${path}`);
  expect(await lines()).toEqual(['caller shop 14 0', 'bucket b 14 0']);
  await send(`GET ${path}`);
  expect(await lines()).toContain(`atomic_key b/${session.slice(0, -24)}… 15 0`);
});

it('a busy key is in no log or span, and in the traffic only on request', async () => {
  const written: unknown[] = [];
  const write = (each: unknown) => void written.push(each);
  const tracer = { sampler: new Sampler({ OTEL_TRACES_SAMPLER: 'always_on' }), end: write };
  const { send, port, lines } = rig({
    tracer,
    log: write,
    audit: new AuditLog({ log: write, auditsWrites: true }),
  });
  port.failures.push(OVERLOADED);
  await send('PUT /v1/kv/b/secret', 'v');
  await send('POST /v1/batch', { operations: Array.from({ length: LISTED }, () => put('b', 'secret')) });
  expect(await lines()).toContain('key b/secret 16 1');
  write(await (await send('GET /v1/cluster/traffic')).json());
  expect(JSON.stringify(written)).toMatch(/http_problem.*audit_write.*"instance"/);
  expect(JSON.stringify(written)).toContain('http.route');
  expect(JSON.stringify(written)).not.toContain('secret');
});
