import { hash, randomUUID } from 'node:crypto';
import { explanationSchema } from '@circlet/shared/api/explanation.ts';
import { snapshotResultSchema } from '@circlet/shared/api/transactions.ts';
import { connect } from '@circlet/client/index.ts';
import type { CoordinatorPod } from '@circlet/coordinator/pod.ts';
import { serveApi } from '@circlet/coordinator/serve.ts';
import { NO_RECONCILERS } from '@circlet/coordinator/service/buckets/reconcile.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { all } from '../../client/testing/helpers.ts';
import { Authenticator } from '../../coordinator/src/auth/authenticator.ts';
import { CapacityShare } from '../../coordinator/src/core/admission/capacity.ts';
import { contended } from '../../coordinator/src/core/client.ts';
import { embeddedClusterForFile } from '../testing/fixtures.ts';
import { secretsIn } from './embedded.ts';

let pod!: CoordinatorPod;
const cluster = await embeddedClusterForFile({ addRoutes: (_, own) => (pod = own) });
const client = connect({ url: cluster.url });

let bucket = '';
beforeEach(() => void (bucket = randomUUID()));

type Headers = Record<string, string>;

async function post(url: string, body: object, headers: Headers = {}) {
  const response = await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) });
  return { ...((await response.json()) as object), status: response.status, headers: response.headers };
}

const commit = (operations: readonly object[], headers?: Headers, url = `${cluster.url}/v1/transaction`) =>
  post(url, { operations: operations.map((each) => ({ bucket, ...each })) }, headers);
const put = (key: string, more?: object) => ({ op: 'put', key, value: 1, ...more });
const add = (key: string, more?: object) => ({
  op: 'patch',
  key,
  operations: [{ op: 'increment', path: [], ...more }],
});
const puts = (length: number, more?: object) => Array.from({ length }, (_, i) => put(`${i}`, more));
const ofBytes = (bytes: number) => ({
  value: undefined,
  valueBase64: Buffer.alloc(bytes).toString('base64'),
});
const stored = async () => Object.fromEntries(await all(client.atomic(bucket).entries()));

it('a snapshot has a result for each key, also for a repeated or absent one, and null is a value', async () => {
  await commit([put('a', { value: null, meta: { By: 'ada' } })]);
  const keys = ['a', 'a', 'b'].map((key) => ({ bucket, key }));
  const a = { status: 200, valueBase64: btoa('null'), contentType: 'application/json', meta: { by: 'ada' } };
  const { results } = snapshotResultSchema.parse(await post(`${cluster.url}/v1/snapshot`, { keys }));
  expect(results).toMatchObject([a, a, { status: 404 }]);
});

it.each<[string, object]>([
  ['duplicate', put('a')],
  ['reserved', put('.circlet-lock-queue:a')],
  ['empty', put('')],
  ['op', { op: 'get', key: 'b' }],
  ['unknown', put('b', { ifAbsent: true })],
  ['unknown', put('b', { ifLockToken: '1' })],
  ['ifMatch', put('b', { ifMatch: null })],
  ['ifMatch', put('b', { ifMatch: 'unquoted' })],
  ['ifRevision', put('b', { ifRevision: 1 })],
  ['ifRevision', put('b', { ifRevision: `${2n ** 64n}` })],
  ['condition', put('b', { ifMatch: '*', ifRevision: '1' })],
  ['condition', { op: 'check', key: 'b' }],
  ['value', put('b', { valueBase64: '' })],
  ['value', put('b', { value: undefined })],
  ['meta', put('b', { meta: { a: 'x\ny' } })],
  ['operations', { op: 'patch', key: 'b' }],
  ['by', add('b', { by: 0.5 })],
])('an invalid operation fails the whole transaction with the reason %s: %j', async (reason, operation) => {
  expect(await commit([put('a'), operation])).toMatchObject({
    status: 400,
    reason,
    operation: 1,
    outcome: 'none',
  });
  expect(await stored()).toEqual({});
});

it.each([
  [0, 'at least one key'],
  [65, 'at most 64 keys'],
  [1_000, 'at most 64 keys'],
])('a snapshot of %i keys is refused, because it takes %s', async (length, limit) => {
  const keys = Array.from({ length }, (_, i) => ({ bucket, key: `${i}` }));
  expect(await post(`${cluster.url}/v1/snapshot`, { keys })).toMatchObject({
    reason: 'keys',
    detail: expect.stringContaining(limit),
  });
});

it('a failed snapshot names its key by the position in the request, which may repeat keys', async () => {
  using snapshot = vi.spyOn(pod, 'snapshot');
  const result = { kind: 'failed', failure: contended(undefined), operation: 1 } as const;
  snapshot.mockResolvedValue({ kind: 'snapshot', result, attempts: [] });
  const keys = ['a', 'a', 'b'].map((key) => ({ bucket, key }));
  expect(await post(`${cluster.url}/v1/snapshot`, { keys })).toMatchObject({ status: 429, operation: 2 });
});

it.each([
  ['already has a value', put('a', { ifNoneMatch: '*' })],
  ['has no value', put('b', { ifMatch: '*' })],
  ['has another ETag', put('a', { ifMatch: '"0123456789abcdef"' })],
  ['has another revision', put('a', { ifRevision: '1' })],
])('a failed condition says that the key %s', async (why, operation) => {
  await commit([put('a')]);
  expect(await commit([put('c'), operation])).toMatchObject({
    status: 412,
    detail: expect.stringContaining(`Operation 1: The atomic key ${why}`),
  });
});

it('a condition in a header is refused, not ignored', async () => {
  expect(await commit([put('a')], { 'if-match': '*' })).toMatchObject({ status: 400, reason: 'header' });
});

it('the limits hold exactly, and the explanation of the largest transaction fits a header', async () => {
  const largest = await commit(puts(64), {}, `${cluster.url}/v1/transaction?explain=1`);
  const explanation = explanationSchema.parse(JSON.parse(largest.headers.get('circlet-explain') ?? ''));
  expect(explanation).toMatchObject({ operationsOmitted: 55, attempts: [{ outcome: 'committed' }] });
  expect(await commit(puts(65))).toMatchObject({ status: 400, reason: 'operations' });
  expect(await commit([])).toMatchObject({ status: 400, reason: 'operations' });
  expect(await commit(puts(7, ofBytes(131_072)))).toMatchObject({ status: 200 });
  expect(await commit(puts(8, ofBytes(131_072)))).toMatchObject({ status: 413 });
  expect(await commit(puts(1, ofBytes(131_073)))).toMatchObject({ status: 413, operation: 0 });
});

it('the densest valid JSON is stored, and a body with more items is refused before it is parsed', async () => {
  const lists = (length: number) => ({ value: Array.from({ length }, () => []) });
  expect(await commit(puts(8, lists(43_600)))).toMatchObject({ status: 200 });
  const body = `{"operations":[${'[],'.repeat(400_000)} this is not JSON`;
  expect((await fetch(`${cluster.url}/v1/transaction`, { method: 'POST', body })).status).toBe(413);
});

it('a large snapshot is refused while unsent responses fill the memory, and a small one is not', async () => {
  await commit([put('large', ofBytes(100_000)), put('small')]);
  const read = (key: string) => post(`${cluster.url}/v1/snapshot`, { keys: [{ bucket, key }] });
  const unsent = new CapacityShare(pod.admission.responses, { caller: '', bucket });
  // This fills the reserve too, which serves tenants that hold little.
  unsent.add(1.25 * pod.admission.responses.max + 1);
  onTestFinished(() => unsent.release());
  expect(await read('large')).toMatchObject({ status: 429 });
  expect(await read('small')).toMatchObject({ status: 200 });
});

it("each key gets its own bucket's TTL and size limit", async () => {
  await client.raw.setBucket(bucket, { ttlSeconds: 500, valueBytes: 2 });
  const other = put(bucket, { bucket: 'other', value: 100 });
  expect(await commit([other, put('a', { value: 100 })])).toMatchObject({ status: 413, operation: 1 });
  expect(await commit([other, add('a', { by: 100 })])).toMatchObject({ status: 413, operation: 1 });
  await commit([other, put('a'), put('b', { ttlSeconds: 0 })]);
  const own = client.atomic(bucket);
  const entries = await client.snapshot([
    [client.atomic('other'), bucket],
    [own, 'a'],
    [own, 'b'],
  ]);
  expect(entries).toMatchObject(
    [undefined, expect.closeTo(500, -2), undefined].map((ttlSeconds) => ({ ttlSeconds })),
  );
});

it('an Idempotency-Key belongs to the first key that is written, and covers every operation', async () => {
  const id = { 'idempotency-key': 'once' };
  const check = { op: 'check', key: 'c', ifNoneMatch: '*' };
  const { headers: _, ...first } = await commit([check, add('a'), add('b')], id);
  const { headers, ...second } = await commit([check, add('a'), add('b')], id);
  expect(second).toEqual(first);
  expect(headers.get('circlet-replayed')).toBe('true');
  for (const changed of [
    [check, add('a'), add('d')],
    [check, add('a'), add('b', { by: 2 })],
    [{ ...check, key: 'd' }, add('a'), add('b')],
  ])
    expect(await commit(changed, id)).toMatchObject({ code: 'idempotency_mismatch' });
  await commit([add('d'), add('a')], id);
  expect(await stored()).toEqual({ a: 2, b: 1, d: 1 });
});

it('commits and refusals are counted', async () => {
  const counts = () =>
    pod.metrics.filter(({ name }) => name === 'circlet.transaction.count').map(({ value }) => Number(value));
  const before = counts();
  for (let i = 0; i < 3; i++) await commit([put('a'), add('b', { max: 1 })]);
  expect(counts().map((count, i) => count - Number(before[i]))).toEqual([1, 2, 0, 0]);
});

it('all rights are tested before any step, and the audit log has what was refused and written', async () => {
  const authenticator = new Authenticator({
    issuer: undefined,
    wallClockMs: Date.now,
    monotonicMs: Date.now,
  });
  const grants = (['read', 'write'] as const).map((right) => ({ buckets: [right], may: [right] }));
  authenticator.adopt({
    tokens: new Map([[hash('sha256', 't'), { name: 'app', grants }]]),
    roles: new Map(),
  });
  const logged: LogEvent[] = [];
  const api = await serveApi({
    pod,
    secrets: secretsIn(undefined),
    host: '127.0.0.1',
    port: 0,
    connectionsMax: 64,
    reconcilers: NO_RECONCILERS,
    log: (event) => void logged.push(event),
    authenticator,
    auditsWrites: true,
  });
  onTestFinished(() => api.close(1_000));
  const url = `http://127.0.0.1:${api.port}/v1`;
  const token = { authorization: 'Bearer t' };
  bucket = 'write';
  const withPut = (operation: object, query = '') =>
    commit([put('secret'), operation], token, `${url}/transaction${query}`);
  const check = { op: 'check', bucket: 'read', key: 'k', ifNoneMatch: '*' };
  using submitted = vi.spyOn(pod, 'transaction');
  for (const operation of [
    put('k', { bucket: 'read' }),
    put('k', { ifMatch: '*' }),
    add('k'),
    { ...check, bucket },
  ])
    expect(await withPut(operation)).toMatchObject({ status: 403, operation: 1 });
  expect(await withPut(check, '?explain=1')).toMatchObject({ status: 403 });
  expect(await post(`${url}/snapshot`, { keys: [{ bucket, key: 'k' }] }, token)).toMatchObject({
    status: 403,
  });
  expect(submitted).not.toHaveBeenCalled();

  expect(await withPut({ ...check, ifNoneMatch: undefined, ifMatch: '*' })).toMatchObject({ status: 412 });
  await withPut(check);
  await withPut({ op: 'delete', key: 'k' });
  const lines = (name: string) => logged.filter(({ event }) => event === name).map(({ fields }) => fields);
  expect(lines('audit_refused')[0]).toMatchObject({ caller: 'app', route: 'transaction', bucket: 'read' });
  expect(lines('audit_write')).toMatchObject([{ op: 'put' }, { op: 'put' }, { op: 'delete' }]);
  expect(lines('audit_deletes')).toMatchObject([{ bucket, count: 1 }]);
  expect(JSON.stringify(logged)).not.toContain('secret');
});

const create = (key: string) => put(key, { ifNoneMatch: '*' });

it('a failed create outranks a bound in every order of the operations', async () => {
  await commit([put('event'), put('quota')]);
  const [event, quota, fresh] = [create('event'), add('quota', { max: 1 }), create('fresh')];
  for (const operations of [
    [event, quota, fresh],
    [quota, event, fresh],
    [quota, fresh, event],
    [fresh, quota, event],
  ])
    expect(await commit(operations, { 'idempotency-key': randomUUID() })).toMatchObject({
      status: 412,
      operation: operations.indexOf(event),
      outcome: 'none',
    });
  expect(await commit([quota, fresh])).toMatchObject({ code: 'out_of_range', operation: 0 });
  expect(await stored()).toEqual({ event: 1, quota: 1 });
});

it('in groups too, every repeat of an admitted event is recognised although the quota is used up', async () => {
  using submitted = vi.spyOn(pod, 'transaction');
  const ids = Array.from({ length: 60 }, (_, i) => `${i % 20}`);
  const url = `${cluster.url}/v1/transaction?timeout=30000`;
  const results = await Promise.all(ids.map((id) => commit([add('quota', { max: 5 }), create(id)], {}, url)));
  const admitted = ids.filter((_, i) => results[i]?.status === 200);
  expect(admitted).toHaveLength(5);
  for (const [i, { status }] of results.entries())
    if (status !== 200) expect(status).toBe(admitted.includes(`${i % 20}`) ? 412 : 409);
  const attempts = submitted.mock.settledResults.flatMap(({ value }) => value.attempts);
  expect(attempts.some(({ group }) => (group?.size ?? 0) > 1)).toBe(true);
});

it('a bound is not blamed while it is unknown whether the created key has a value', async () => {
  await commit([put('event'), put('quota')]);
  using _ = vi
    .spyOn(pod, 'atomic')
    .mockResolvedValue({ kind: 'atomic', result: { kind: 'failed', failure: contended(undefined) } });
  expect(await commit([add('quota', { max: 1 }), create('event')])).toMatchObject({
    status: 429,
    operation: 1,
    outcome: 'none',
  });
});
