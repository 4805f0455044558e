import {
  deadUrl,
  drop,
  edit,
  loseResponse,
  respond,
  withHeaders,
} from '@circlet/cluster/testing/fault-proxy.ts';
import { beforeEach, expect, test } from 'vitest';
import { bucket, cluster, problem, proxy, useCluster, values } from '../../testing/cluster.ts';
import {
  CircletClient,
  LostAnswerError,
  ProblemError,
  type Transport,
  UnexpectedAnswerError,
  UnreachableError,
} from './client.ts';

// These tests describe what `@circlet/cli/client` adds to `@circlet/client`: its results, errors and options.

await useCluster();

let client: CircletClient;

beforeEach(() => {
  client = new CircletClient({ urls: [proxy.url] });
});

const bytes = (text: string): Buffer => Buffer.from(text);

test('get lists siblings and counts the omitted ones, and a write with its context resolves them', async () => {
  for (const value of ['Zürich', 'Zürich']) await client.put(bucket, 'k', value);
  proxy.next(withHeaders({ 'circlet-siblings-omitted': '3' }));
  const found = await client.get(bucket, 'k');
  const sibling = { value: bytes('Zürich'), deleted: false };
  expect(found).toMatchObject({ kind: 'siblings', siblings: [sibling, sibling], omitted: 3 });
  await client.put(bucket, 'k', 'both', { context: found.context });
  expect(await values('k')).toEqual([bytes('both')]);
});

test('an absent key is missing without a context, and a deleted key is missing with one', async () => {
  expect(await client.get(bucket, 'k')).toEqual({ kind: 'missing', context: undefined });
  await client.put(bucket, 'k', bytes('v'));
  await client.delete(bucket, 'k');
  expect(await client.get(bucket, 'k')).toEqual({ kind: 'missing', context: expect.any(String) });
});

test('a ProblemError keeps every field of the problem', async () => {
  const fields = { need: 2, got: 1, from: 'owners', outcome: 'unknown', detail: 'one owner' } as const;
  proxy.next(problem('quorum_unavailable', fields, { 'retry-after': '2' }));
  const error: unknown = await client.put(bucket, 'k', bytes('v')).catch((caught: unknown) => caught);
  expect(error).toBeInstanceOf(ProblemError);
  expect(error).toMatchObject({
    code: 'quorum_unavailable',
    outcome: 'unknown',
    retryable: true,
    retryAfterMs: 2_000,
    problem: { need: 2, got: 1, from: 'owners', traceId: 'feed', detail: 'one owner' },
  });
});

test.each([
  [respond(200, '<html>'), '200'],
  [respond(204), '204 without a Circlet-Context'],
])('response %# of another web server to a put is an UnexpectedAnswerError', async (fault, message) => {
  proxy.next(fault);
  await expect(client.put(bucket, 'k', 'v')).rejects.toEqual(new UnexpectedAnswerError(message, 'unknown'));
});

test.each([
  [{ idempotencyKey: 'i' }, 'stored'],
  [{}, expect.any(LostAnswerError)],
  [{ idempotencyKey: 'i', ifMatch: '*' }, expect.any(LostAnswerError)],
])(
  'a put with %j whose response is lost fails over only if it is safe to repeat',
  async (options, result) => {
    const { context } = await client.put(bucket, 'k', 'old');
    proxy.next(loseResponse);
    const put = new CircletClient({ urls: [proxy.url, cluster.url] }).put(bucket, 'k', 'v', {
      ...options,
      context,
    });
    expect(
      await put.then(
        () => 'stored',
        (error: unknown) => error,
      ),
    ).toEqual(result);
    expect(await values('k')).toEqual([bytes('v')]);
  },
);

test('putBatch sends the fields of each put, and gives each its own result', async () => {
  const fields = { idempotencyKey: 'w', sequence: 0, ttlSeconds: 500 };
  const results = await client.putBatch([
    { bucket, key: 'view', value: bytes('abcdef').subarray(2, 4), ...fields },
    { bucket, key: 'text', value: 'Zürich' },
    { bucket, key: 'bad', value: '', context: 'forged' },
  ]);
  const written = { context: expect.any(String), etag: expect.any(String) };
  expect(results).toStrictEqual([written, written, expect.any(ProblemError)]);
  expect(proxy.calls()[0]?.[1]).toMatchObject({ operations: [fields, {}, {}] });
  expect(await values('view')).toEqual([bytes('cd')]);
  expect(await values('text')).toEqual([bytes('Zürich')]);
});

test('when all coordinators are down, the error names them and has the outcome none', async () => {
  const urls = [await deadUrl(), await deadUrl()];
  const lost = new CircletClient({ urls });
  const error: unknown = await lost.put(bucket, 'k', bytes('v')).catch((caught: unknown) => caught);
  expect(error).toBeInstanceOf(UnreachableError);
  expect(error).toMatchObject({
    outcome: 'none',
    message: `${urls[0]}: connection refused; ${urls[1]}: connection refused`,
  });
  await expect(lost.get(bucket, 'k')).rejects.toMatchObject({ outcome: undefined });
});

test('nodes without counts are still listed', async () => {
  proxy.next(
    edit<unknown>(() => ({
      nodes: [{ name: 'n', state: 'active', status: 'down', keys: null, hints: null }],
    })),
  );
  expect(await client.nodes()).toMatchObject([{ name: 'n', keys: undefined, hints: { held: undefined } }]);
});

test('a value has exactly the released fields, with an HTTP date and a Buffer', async () => {
  const written = await client.put(bucket, 'k', bytes('v'), {
    contentType: 'image/x',
    meta: { a: 'b' },
    ttlSeconds: 60,
  });
  expect(written).toStrictEqual({ context: expect.any(String), etag: expect.any(String) });
  expect(await client.get(bucket, 'k')).toStrictEqual({
    kind: 'value',
    context: written.context,
    sibling: {
      etag: written.etag,
      contentType: 'image/x',
      lastModified: expect.stringMatching(/^\w{3}, .* GMT$/),
      meta: { a: 'b' },
      deleted: false,
      value: bytes('v'),
    },
  });
});

test('keys lists key names, or objects with their values and TTLs', async () => {
  const careful = new CircletClient({ urls: [proxy.url], quorum: { r: 'all' } });
  await careful.put(bucket, 'a b', bytes('v'), { ttlSeconds: 3600 });
  await careful.put(bucket, 'z', bytes('v'));
  const page = { cursor: undefined, missing: 0 };
  expect(await careful.keys(bucket, { values: false })).toStrictEqual({
    ...page,
    keys: ['a b', 'z'],
    objects: [],
  });
  expect(await careful.keys(bucket, { prefix: 'a ', values: true })).toStrictEqual({
    ...page,
    keys: [],
    objects: [
      {
        key: 'a b',
        ttlSeconds: expect.closeTo(3600, -2),
        siblings: [expect.objectContaining({ value: bytes('v') })],
        omitted: 0,
      },
    ],
  });
});

test('cluster, nodes, locate and the buckets have undefined where the API has null', async () => {
  expect(await client.cluster()).toStrictEqual({
    clusterId: 'local',
    epoch: 1,
    partitions: 256,
    replicas: 3,
    reaping: { lastAt: undefined, waitsFor: 'nothing' },
    version: expect.any(String),
  });
  const [node = {}] = await client.nodes();
  expect(Object.keys(node).toSorted().join(' ')).toBe(
    'bytes hints id keys name reaping state status version vnodes weight zone',
  );
  expect(node).toMatchObject({
    name: 'storage-0',
    status: 'alive',
    hints: { held: 0, owed: 0 },
  });
  expect((await client.locate(bucket, 'k')).preferenceList).toHaveLength(3);
  expect(await client.bucket(bucket)).toStrictEqual({
    bucket,
    version: 0,
    changedAt: undefined,
    properties: {},
  });
  const changed = await client.setBucket(bucket, { r: 1 });
  expect(changed).toStrictEqual({ bucket, version: 1, changedAt: expect.any(String), properties: { r: 1 } });
  expect(await client.buckets()).toContainEqual(changed);
});

test('an invalid key is a ProblemError, and a batch throws if it fails as a whole or lacks a result', async () => {
  await expect(client.put(bucket, '..', bytes('v'))).rejects.toMatchObject({
    name: 'ProblemError',
    code: 'invalid_key',
    status: 400,
    outcome: 'none',
  });
  proxy.next(respond(413, 'too large'), respond(200, { results: [] }));
  const puts = [{ bucket, key: 'k', value: 'v' }];
  await expect(client.putBatch(puts)).rejects.toThrow(ProblemError);
  await expect(client.putBatch(puts)).rejects.toMatchObject({
    code: 'unexpected_answer',
    outcome: 'unknown',
  });
});

test('a transport that is passed in gets the requests and close, and its errors reach the caller', async () => {
  const calls: unknown[] = [];
  const broken = new Error('mine');
  const transport: Transport = {
    async send(request) {
      if (calls.push(request) > 1) throw broken;
      return { status: 200, headers: {}, body: bytes('v') };
    },
    close: () => void calls.push('close'),
  };
  const own = new CircletClient({ urls: [proxy.url], transport, timeoutMs: 100, quorum: { r: '1' } });
  expect(await own.get('b', 'k')).toMatchObject({ kind: 'value', sibling: { value: bytes('v') } });
  await expect(own.get('b', 'k')).rejects.toBe(broken);
  own.close();
  const request = {
    method: 'GET',
    base: proxy.url,
    path: '/v1/kv/b/k?r=1&timeout=100',
    headers: { accept: 'application/json' },
    body: undefined,
    silenceMsMax: 2_100,
  };
  expect(calls).toStrictEqual([request, request, 'close']);
});

test('the now option is the clock for a Retry-After date and for avoiding a failed coordinator', async () => {
  let nowMs = 1_000_000;
  const pair = new CircletClient({ urls: [proxy.url, cluster.url], now: () => nowMs });
  const readTwice = async () => [await pair.get(bucket, 'k'), await pair.get(bucket, 'k')];
  proxy.next(drop, problem('overloaded', {}, { 'retry-after': new Date(nowMs + 7_000).toUTCString() }));
  await readTwice();
  await readTwice();
  expect(proxy.seen).toHaveLength(1);
  nowMs += 1_000;
  await expect(readTwice()).rejects.toMatchObject({ retryAfterMs: 6_000 });
});

test('explain returns the status and the calls, also of a request that failed', async () => {
  const explain = async (value?: Buffer) => await client.explain(bucket, 'k', value, {});
  expect(await explain()).toMatchObject({ status: 404, code: 'not_found' });
  const written = await explain(bytes('1'));
  expect(written).toMatchObject({
    status: 204,
    code: undefined,
    explanation: { operations: [{ does: 'write', need: 2 }] },
  });
  expect(written.explanation.operations[0]?.calls[0]).toMatchObject({ asked: 'lead', isHint: false });
  expect(await explain()).toMatchObject({ status: 200 });
  await explain(bytes('2'));
  expect(await explain()).toMatchObject({ status: 300 });
  await cluster.stopReplica('storage-1');
  client = new CircletClient({ urls: [proxy.url], quorum: { w: 'all' } });
  expect(await explain(bytes('3'))).toMatchObject({ status: 503, code: 'quorum_unavailable' });
});
