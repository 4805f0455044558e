import http from 'node:http';
import net from 'node:net';
import { afterEach, beforeEach, expect, test } from 'vitest';
import {
  bucket,
  cluster,
  problem,
  proxy,
  stopped,
  stored,
  useCluster,
  VALUE_BYTES_MAX,
  values,
} from '../../testing/cluster.ts';
import {
  afterForwarding,
  deadUrl,
  drop,
  edit,
  FaultProxy,
  listen,
  respond,
  silence,
} from '../../testing/proxy.ts';
import {
  CircletClient,
  CircletError,
  LostAnswerError,
  ProblemError,
  type Transport,
  UnexpectedAnswerError,
  UnreachableError,
} from './client.ts';

// These tests describe the released behaviour of `@circlet/cli/client`.

useCluster();

let client: CircletClient;

beforeEach(() => {
  client = new CircletClient({ urls: [proxy.url] });
});

afterEach(() => client.close());

const bytes = (text: string): Buffer => Buffer.from(text);

test('get returns a value as it was put, with its type and metadata', async () => {
  const value = Buffer.from([0, 255, 10, 13, 128]);
  const written = await client.put(bucket, 'k', value, { contentType: 'image/x', meta: { colour: 'red' } });
  const found = await client.get(bucket, 'k');
  expect(found).toMatchObject({
    kind: 'value',
    context: written.context,
    sibling: { value, contentType: 'image/x', meta: { colour: 'red' }, deleted: false },
  });
});

test('a string is stored as its UTF-8, by put and by putBatch', async () => {
  const json = JSON.stringify({ city: 'Zürich' });
  await client.put(bucket, 'k', json);
  await client.putBatch([{ bucket, key: 'l', value: json }]);
  expect([await values('k'), await values('l')]).toEqual([[bytes(json)], [bytes(json)]]);
});

test.each(['a/b', 'ü ?#%&+', '%2e%2e', '..%2f', '東京', ' ', '+', ';='])(
  'the key %j reaches the cluster unchanged',
  async (key) => {
    const name = `${bucket}/1`;
    await client.put(name, key, bytes('v'));
    expect([...(await stored(name)).keys()]).toEqual([key]);
    expect(await client.get(name, key)).toMatchObject({ kind: 'value' });
  },
);

test('concurrent writes become siblings, and a write with a covering context resolves them', async () => {
  await client.put(bucket, 'k', bytes('one'), { contentType: 'text/plain' });
  await client.put(bucket, 'k', bytes('two'));
  const found = await client.get(bucket, 'k');
  expect(
    found.kind === 'siblings' && found.siblings.map((sibling) => sibling.value.toString()).toSorted(),
  ).toEqual(['one', 'two']);
  await client.put(bucket, 'k', bytes('both'), { context: found.context });
  expect(await client.get(bucket, 'k')).toMatchObject({ kind: 'value', sibling: { value: bytes('both') } });
});

test('a delete that is concurrent with a write is a sibling marked as deleted', async () => {
  const first = await client.put(bucket, 'k', bytes('one'));
  await client.put(bucket, 'k', bytes('two'));
  await client.delete(bucket, 'k', { context: first.context });
  const found = await client.get(bucket, 'k');
  expect(
    found.kind === 'siblings' &&
      found.siblings.map(({ deleted, value }) => `${deleted} ${value.length}`).toSorted(),
  ).toEqual(['false 3', 'true 0']);
});

test('an absent key is missing without a context, and a deleted key is missing with one', async () => {
  expect(await client.get(bucket, 'k')).toEqual({ kind: 'missing', context: undefined });
  await client.put(bucket, 'k', bytes('v'));
  await client.delete(bucket, 'k');
  expect(await client.get(bucket, 'k')).toEqual({ kind: 'missing', context: expect.any(String) });
});

test('quorum parameters and the deadline are sent in the query', async () => {
  const strict = new CircletClient({
    urls: [proxy.url],
    timeoutMs: 750,
    quorum: { r: '1', pw: 'quorum', sloppy: false },
  });
  await strict.put(bucket, 'k', bytes('v'));
  expect(Object.fromEntries(proxy.seen[0]?.query ?? [])).toEqual({
    r: '1',
    pw: 'quorum',
    sloppy: 'false',
    timeout: '750',
  });
  strict.close();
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

test('a 5xx without an outcome may be from a proxy: a write is unknown, a read has no outcome', async () => {
  proxy.fault = () => respond(502, '<h1>Error</h1>');
  await expect(client.put(bucket, 'k', bytes('v'))).rejects.toMatchObject({
    code: 'http_502',
    outcome: 'unknown',
    retryable: true,
  });
  await expect(client.get(bucket, 'k')).rejects.toMatchObject({
    code: 'http_502',
    outcome: undefined,
    retryable: true,
  });
});

test('a write that gets a 4xx has the outcome none, even if a proxy sent it', async () => {
  proxy.fault = () => respond(413, '<h1>Error</h1>');
  await expect(client.put(bucket, 'k', bytes('v'))).rejects.toMatchObject({
    code: 'http_413',
    outcome: 'none',
    retryable: false,
  });
});

test('responses of another web server are errors, not results', async () => {
  proxy.fault = () => respond(404, '<h1>Error</h1>');
  await expect(client.get(bucket, 'k')).rejects.toMatchObject({ code: 'http_404' });
  proxy.fault = () => respond(200, '<html>');
  await expect(client.put(bucket, 'k', bytes('v'))).rejects.toThrow(UnexpectedAnswerError);
  await expect(client.cluster()).rejects.toThrow(UnexpectedAnswerError);
  proxy.next(respond(204, ''));
  await expect(client.put(bucket, 'k', bytes('v'))).rejects.toThrow('204 without a Circlet-Context');
});

test.each([
  ['{"siblings": 7}', 'siblings is not a list'],
  ['{"siblings": [{"valueBase64": "a*b"}]}', 'valueBase64 is not base64'],
  ['{"siblings": [7]}', 'siblings[] is not an object'],
  ['--boundary', 'not JSON'],
])('a 300 response with the malformed body %s is refused', async (body, message) => {
  proxy.next(respond(300, body));
  await expect(client.get(bucket, 'k')).rejects.toThrow(message);
});

test('calls fail over at once when one coordinator is down', async () => {
  const pair = new CircletClient({ urls: [await deadUrl(), proxy.url] });
  for (let i = 0; i < 4; i++) await pair.put(bucket, `k${i}`, bytes('v'), { idempotencyKey: `i${i}` });
  await pair.delete(bucket, 'k0');
  expect(proxy.seen.length).toBe(5);
  pair.close();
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
  lost.close();
});

test('a write whose response is lost fails over only if it is safe to repeat', async () => {
  await using other = await FaultProxy.start(cluster.url);
  const pair = new CircletClient({ urls: [proxy.url, other.url] });
  proxy.fault = () => afterForwarding(drop);
  await expect(pair.put(bucket, 'k', bytes('v'))).rejects.toThrow(LostAnswerError);
  expect(other.seen.length).toBe(0);
  const pairAgain = new CircletClient({ urls: [proxy.url, other.url] });
  await pairAgain.put(bucket, 'k', bytes('v'), { idempotencyKey: 'i' });
  expect(other.seen.length).toBe(1);
  const deleting = new CircletClient({ urls: [proxy.url, other.url] });
  await expect(deleting.delete(bucket, 'k')).rejects.toThrow(LostAnswerError);
  expect(other.seen.length).toBe(1);
  const deletingAgain = new CircletClient({ urls: [proxy.url, other.url] });
  const { context } = await deletingAgain.put(bucket, 'l', bytes('v'), { idempotencyKey: 'l' });
  await new CircletClient({ urls: [proxy.url, other.url] }).delete(bucket, 'l', {
    context,
    idempotencyKey: 'd',
  });
  expect(other.seen.length).toBe(3);
  const third = new CircletClient({ urls: [proxy.url, other.url] });
  await expect(
    third.put(bucket, 'k', bytes('v'), { idempotencyKey: 'j', ifAbsent: true }),
  ).rejects.toMatchObject({ outcome: 'unknown' });
  expect(other.seen.length).toBe(3);
  for (const each of [pair, pairAgain, deleting, deletingAgain, third]) each.close();
});

test('a call to a silent coordinator fails after the deadline plus a grace period', async () => {
  proxy.next(silence);
  const hasty = new CircletClient({ urls: [proxy.url], timeoutMs: 10 });
  await expect(hasty.put(bucket, 'k', bytes('v'))).rejects.toMatchObject({
    code: 'lost_answer',
    outcome: 'unknown',
    message: expect.stringContaining('no answer within 2010 ms'),
  });
  hasty.close();
});

test('a response that keeps arriving after the deadline is read to its end', async () => {
  const slow = http.createServer((_, response) => {
    response.writeHead(200, { 'content-type': 'text/plain' });
    let sent = 0;
    const timer = setInterval(() => {
      response.write('x');
      if (++sent === 12) {
        clearInterval(timer);
        response.end();
      }
    }, 200);
  });
  const patient = new CircletClient({ urls: [await listen(slow)], timeoutMs: 10 });
  expect(await patient.get(bucket, 'k')).toMatchObject({ sibling: { value: bytes('x'.repeat(12)) } });
  patient.close();
  slow.closeAllConnections();
  slow.close();
});

test('a refusal is reported even if the server does not read the whole upload', async () => {
  const curt = net.createServer((socket) => {
    socket.on('error', () => undefined);
    socket.once('data', () => {
      socket.write(
        'HTTP/1.1 413 Too Large\r\ncontent-type: text/plain\r\ncontent-length: 3\r\nconnection: close\r\n\r\nbig',
      );
    });
  });
  const small = new CircletClient({ urls: [await listen(curt)] });
  await expect(small.put(bucket, 'k', Buffer.alloc(8 * 1024 * 1024))).rejects.toMatchObject({
    status: 413,
    outcome: 'none',
  });
  small.close();
  curt.close();
});

test('a truncated response counts as no response', async () => {
  const torn = net.createServer((socket) => {
    socket.once('data', () => socket.end('HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\nhalf'));
  });
  const reader = new CircletClient({ urls: [await listen(torn)] });
  await expect(reader.get(bucket, 'k')).rejects.toThrow(UnreachableError);
  await expect(reader.put(bucket, 'k', bytes('v'))).rejects.toThrow(LostAnswerError);
  reader.close();
  torn.close();
});

test('a batch gives each operation its own result', async () => {
  const results = await client.putBatch([
    { bucket, key: 'good', value: bytes('1'), idempotencyKey: 'i' },
    { bucket, key: 'bad', value: Buffer.alloc(VALUE_BYTES_MAX + 1), idempotencyKey: 'j' },
  ]);
  expect(results[0]).toEqual({ context: expect.any(String), etag: expect.any(String) });
  expect(results[1]).toBeInstanceOf(CircletError);
  expect(results[1]).toMatchObject({
    code: 'value_too_large',
    status: 413,
    retryable: false,
    outcome: 'none',
  });
  expect(await values('good')).toEqual([bytes('1')]);
});

test('a batch response with too few results is an error with the outcome unknown', async () => {
  proxy.next(respond(200, { results: [] }));
  await expect(client.putBatch([{ bucket, key: 'k', value: bytes('1') }])).rejects.toMatchObject({
    code: 'unexpected_answer',
    outcome: 'unknown',
  });
});

test('a put in a batch is sent with its sequence number and its TTL', async () => {
  await client.putBatch([
    { bucket, key: 'k', value: bytes('1'), idempotencyKey: 'w', sequence: 0, ttlSeconds: 5 },
  ]);
  expect(JSON.parse(String(proxy.seen[0]?.body)).operations).toMatchObject([{ sequence: 0, ttlSeconds: 5 }]);
});

test('a view into a larger buffer sends only the bytes of the view', async () => {
  const buffer = bytes('abcdef');
  await client.putBatch([{ bucket, key: 'k', value: buffer.subarray(2, 4) }]);
  expect(await values('k')).toEqual([bytes('cd')]);
});

test('a path prefix in the URL is kept, for a coordinator behind a proxy', async () => {
  const behind = new CircletClient({ urls: [`${proxy.url}/circlet`] });
  await behind.get(bucket, 'k').catch(() => undefined);
  expect(proxy.seen[0]?.path).toBe(`/circlet/v1/kv/${bucket}/k`);
  behind.close();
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
  const written = await client.put(bucket, 'k', bytes('v'), { ttlSeconds: 60 });
  expect(written).toStrictEqual({ context: expect.any(String), etag: expect.any(String) });
  expect(await client.get(bucket, 'k')).toStrictEqual({
    kind: 'value',
    context: written.context,
    sibling: {
      etag: written.etag,
      contentType: 'application/octet-stream',
      lastModified: expect.stringMatching(/^\w{3}, .* GMT$/),
      meta: {},
      deleted: false,
      value: bytes('v'),
    },
  });
});

test('siblings that did not fit the response are counted', async () => {
  for (const value of ['1', '2']) await client.put(bucket, 'k', value);
  proxy.next(async (forward) => {
    const reply = await forward();
    return { ...reply, headers: { ...reply.headers, 'circlet-siblings-omitted': '3' } };
  });
  const found = await client.get(bucket, 'k');
  expect(found.kind === 'siblings' && [found.siblings.length, found.omitted]).toEqual([2, 3]);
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
  await using _ = await stopped('storage-1', 'storage-2');
  expect(await explain(bytes('3'))).toMatchObject({ status: 503, code: 'quorum_unavailable' });
});

test('an invalid key is a ProblemError, and a batch that fails as a whole throws', async () => {
  await expect(client.put(bucket, '..', bytes('v'))).rejects.toMatchObject({
    name: 'ProblemError',
    code: 'invalid_key',
    status: 400,
    outcome: 'none',
  });
  proxy.next(respond(413, 'too large'));
  await expect(client.putBatch([{ bucket, key: 'k', value: bytes('v') }])).rejects.toThrow(ProblemError);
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
  const own = new CircletClient({ urls: [proxy.url], transport, timeoutMs: 100 });
  expect(await own.get('b', 'k')).toMatchObject({ kind: 'value', sibling: { value: bytes('v') } });
  await expect(own.get('b', 'k')).rejects.toBe(broken);
  own.close();
  const request = {
    method: 'GET',
    base: proxy.url,
    path: '/v1/kv/b/k?timeout=100',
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
