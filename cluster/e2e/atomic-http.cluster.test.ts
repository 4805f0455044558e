import { atomicKeysSchema, patchResultSchema } from '@circlet/shared/api/atomic.ts';
import { explanationSchema } from '@circlet/shared/api/explanation.ts';
import { problemSchema } from '@circlet/shared/api/problems.ts';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { exportTo, type Receiver, startReceiver } from '../testing/trace-receiver.ts';
import { ReceivedTraces } from '../testing/received-traces.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until } from '../testing/until.ts';

const traces = new ReceivedTraces();
let receiver: Receiver;
let cluster: LocalCluster;
let turn = 0;

/** Sends a request to the two coordinators in turn. */
function send(
  method: string,
  path: string,
  headers: Record<string, string> = {},
  body: string | null = null,
) {
  return fetch(`${cluster.urls[turn++ % 2]}/v1/atomic/${path}`, { method, headers, body });
}

const patch = (path: string, operation: object, headers: Record<string, string> = {}) =>
  send('PATCH', path, headers, JSON.stringify({ operations: [operation] }));
const INCREMENT = { op: 'increment', path: [] };
const textAt = async (path: string) => await (await send('GET', path)).text();
const tagOf = ({ headers }: Response) => headers.get('etag') ?? 'none';
const revisionOf = ({ headers }: Response) => BigInt(headers.get('circlet-revision') ?? 'none');
const problemOf = async (response: Response) => problemSchema.parse(await response.json());
const pageOf = async (path: string) => atomicKeysSchema.parse(await (await send('GET', path)).json());
const times = <T>(n: number, call: (i: number) => Promise<T>) =>
  Promise.all(Array.from({ length: n }, (_, i) => call(i)));

beforeAll(async () => {
  receiver = await startReceiver(traces);
  cluster = await startLocalCluster({ coordinators: 2, vnodes: 16, env: exportTo(receiver) });
  await until('both coordinators serve', async () =>
    (await times(2, () => send('PUT', 'up/up'))).every(({ ok }) => ok),
  );
});
afterAll(async () => {
  await cluster.down();
  receiver.close();
});

it('of simultaneous conditional puts one wins, and the others are told its tag', async () => {
  let condition: Record<string, string> = { 'if-none-match': '*' };
  for (let round = 0; round < 3; round++) {
    const responses = await times(8, (i) => send('PUT', 'names/ada', condition, `${i}`));
    expect(responses.filter(({ ok }) => ok)).toHaveLength(1);
    const current = await send('GET', 'names/ada');
    expect(await current.text()).toBe(`${responses.findIndex(({ ok }) => ok)}`);
    for (const loser of responses.filter(({ ok }) => !ok))
      expect(await problemOf(loser)).toMatchObject({ status: 412, etag: tagOf(current) });
    expect((await send('GET', 'names/ada', { 'if-none-match': tagOf(current) })).status).toBe(304);
    condition = { 'if-match': tagOf(current) };
  }
});

it('If-Match works with hundreds of tags, a long tag or only a weak one', async () => {
  const tag = tagOf(await send('PUT', 'names/tags'));
  const others = Array.from({ length: 300 }, (_, i) => `"${`${i}`.padStart(tag.length - 2, '0')}"`).join(',');
  for (const tags of [others, `"${'a'.repeat(5_000)}"`, `W/${tag}`])
    expect((await send('PUT', 'names/tags', { 'if-match': tags })).status).toBe(412);
  expect((await send('PUT', 'names/tags', { 'if-match': `${others},${tag}` })).status).toBe(204);
});

it('concurrent decrements get distinct counts and stop at their bound', async () => {
  await send('PUT', 'stock/pears', {}, '10');
  const responses = await times(16, () => patch('stock/pears', { ...INCREMENT, by: -1, min: 0 }));
  const sold = await Promise.all(responses.filter(({ ok }) => ok).map((each) => each.json()));
  const counts = sold.map((each) => patchResultSchema.parse(each).counter ?? -1);
  expect(counts.toSorted((a, b) => a - b)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  for (const refused of responses.filter(({ ok }) => !ok))
    expect(await problemOf(refused)).toMatchObject({ code: 'out_of_range', operation: 0 });
  expect(await textAt('stock/pears')).toBe('0');
});

it('a retry through the other coordinator gets the first response, even after a delete', async () => {
  const numbered = (sequence: number) => ({ 'idempotency-key': 'w', 'circlet-sequence': `${sequence}` });
  const first = await patch('likes/1', INCREMENT, numbered(5));
  expect(revisionOf(await send('DELETE', 'likes/1'))).toBeGreaterThan(revisionOf(first));
  turn++;
  const retry = await patch('likes/1', INCREMENT, numbered(5));
  expect(await retry.json()).toEqual({ counter: 1 });
  expect(tagOf(retry)).toEqual(tagOf(first));
  expect(revisionOf(retry)).toEqual(revisionOf(first));
  expect((await patch('likes/1', { ...INCREMENT, by: 2 }, numbered(5))).status).toBe(422);
  expect(await problemOf(await patch('likes/1', INCREMENT, numbered(4)))).toMatchObject({
    code: 'sequence_passed',
  });
  expect((await send('GET', 'likes/1')).status).toBe(404);
});

it('a replayed response says so, and a full key tells when its short receipts end', async () => {
  const short = (id: number) => ({ 'idempotency-key': `${id}`, 'circlet-idempotency-ttl': '60' });
  const replayed = async (id: number) =>
    (await patch('views/full', INCREMENT, short(id))).headers.get('circlet-replayed');
  expect(await replayed(0)).toBeNull();
  expect(await replayed(0)).toBe('true');
  for (let id = 1; id < 120; id++) expect((await patch('views/full', INCREMENT, short(id))).status).toBe(200);
  const { status, headers } = await send('PUT', 'views/full', {}, 'x'.repeat(512 * 1024));
  expect(status).toBe(409);
  expect(Number(headers.get('retry-after'))).toSatisfy((seconds: number) => seconds > 1 && seconds <= 65);
});

it('the refusal of a marked retry is final, so the first attempt is refused when it arrives late', async () => {
  const take = (headers: Record<string, string>) =>
    patch('stock/figs', { ...INCREMENT, by: -1, min: 0 }, headers);
  const outcomeOf = ({ status, headers }: Response) => [status, headers.get('circlet-final')];
  expect(outcomeOf(await take({ 'idempotency-key': 'a' }))).toEqual([409, null]);
  expect(outcomeOf(await take({ 'idempotency-key': 'b', 'circlet-retry': 'true' }))).toEqual([409, 'true']);
  await send('PUT', 'stock/figs', {}, '5');
  expect(outcomeOf(await take({ 'idempotency-key': 'b' }))).toEqual([409, 'true']);
  expect(await textAt('stock/figs')).toBe('5');
});

it('a patch keeps the type, metadata and expiry, and cannot grow a value beyond the limit', async () => {
  const headers = { 'content-type': 'application/x+json', 'circlet-meta-a': 'b' };
  await send('PUT', 'docs/1', headers, JSON.stringify({ text: 'x'.repeat(400_000) }));
  expect((await patch('docs/1', { op: 'set', path: ['more'], value: 'x'.repeat(200_000) })).status).toBe(413);
  await patch('docs/1', { op: 'unset', path: ['text'] }, { 'circlet-ttl': '60' });
  const response = await send('GET', 'docs/1');
  expect(Object.fromEntries(response.headers)).toMatchObject(headers);
  expect(await response.text()).toBe('{}');
  expect(response.headers.get('circlet-ttl')).toBeNull();
});

it('a touch and a put that keeps the expiry are seen through the other coordinator', async () => {
  const put = await send('PUT', 'sessions/1', { 'circlet-ttl': '60' }, 'a');
  const url = `${cluster.urls[turn++ % 2]}/v1/touch/atomic/sessions/1`;
  const touch = await fetch(url, { method: 'POST', headers: { 'circlet-ttl': '600' } });
  expect(tagOf(touch)).toEqual(tagOf(put));
  expect(revisionOf(touch)).toEqual(revisionOf(put));
  expect(touch.headers.get('circlet-ttl')).toBe('600');
  await send('PUT', 'sessions/1', { 'circlet-ttl': 'keep', 'if-match': tagOf(put) }, 'b');
  const read = await send('GET', 'sessions/1');
  expect(await read.text()).toBe('b');
  expect(read.headers.get('circlet-expires')).toEqual(touch.headers.get('circlet-expires'));
});

it('of simultaneous takes through two coordinators, one gets the value', async () => {
  await send('PUT', 'jobs/1', {}, 'job');
  const responses = await times(12, () => send('DELETE', 'jobs/1?returnvalue=1'));
  const results = await Promise.all(
    responses.map(async (each) => (each.ok ? await each.text() : `${each.status}`)),
  );
  expect(results.toSorted()).toEqual([...Array<string>(11).fill('404'), 'job']);
});

it('the retry of a delete says that the key existed', async () => {
  await send('PUT', 'jobs/2');
  const existed = async (key: string) =>
    (await send('DELETE', 'jobs/2', { 'idempotency-key': key })).headers.get('circlet-existed');
  expect(await existed('a')).toBe('true');
  expect(await existed('a')).toBe('true');
  expect(await existed('b')).toBe('false');
});

it('an expired lock can be taken again, with a higher revision', async () => {
  const take = () => send('PUT', 'locks/job', { 'if-none-match': '*', 'circlet-ttl': '1' });
  const first = await take();
  await until('the lock is taken again', async () => (await take()).ok);
  expect(revisionOf(await send('PUT', 'locks/job'))).toBeGreaterThan(revisionOf(first) + 1n);
});

it('a listing has the live atomic keys with their values, and /v1/kv has none of them', async () => {
  const puts = await times(4, (i) => send('PUT', `list/k${i}`, { 'circlet-ttl': '600' }, 'v'));
  await send('DELETE', 'list/k1');
  expect(await pageOf('list')).toMatchObject({ keys: ['k0', 'k2', 'k3'], complete: true });
  const { objects } = await pageOf('list?values=1&limit=1');
  expect(objects).toMatchObject([{ key: 'k0', etag: puts.map(tagOf)[0], valueBase64: 'dg==' }]);
  expect(objects?.[0]?.ttlSeconds).toBeGreaterThan(500);
  expect(await (await fetch(`${cluster.urls[0]}/v1/kv/list?r=all`)).json()).toMatchObject({ keys: [] });
});

it('explain=1 shows the proposals and votes of an atomic write', async () => {
  const { headers } = await send('PUT', 'names/explained?explain=1');
  const { operations } = explanationSchema.parse(JSON.parse(headers.get('circlet-explain') ?? ''));
  expect(operations).toMatchObject([{ does: 'write', need: 2, sloppy: false }]);
  expect(new Set(operations[0]?.calls.map(({ asked }) => asked))).toEqual(new Set(['propose', 'vote']));
});

it('the trace of a patch reaches the commit on each owner, and names neither key nor value', async () => {
  // The first write of a key has more rounds, as has one that a loaded machine delays.
  await patch('secret/secret', INCREMENT);
  await vi.waitFor(async () => {
    const response = await patch('secret/secret', { op: 'set', path: [], value: 'secret' });
    const spans = () => traces.trace(response.headers.get('circlet-trace-id') ?? '');
    await until('all spans have arrived', async () => spans().length >= 11, 10_000);
    const lines = spans().map(({ name, attributes }) =>
      [name.replace(/ storage-\d/, ''), attributes['circlet.outcome'] ?? []].flat().map(String).join(' '),
    );
    expect(lines.toSorted()).toEqual(
      [
        ['PATCH /v1/atomic/{bucket}/{key}', 'write'],
        ['propose applied', 'propose', 'commit'],
        ['vote granted', 'vote', 'commit'],
        ['vote granted', 'vote', 'commit'],
      ]
        .flat()
        .toSorted(),
    );
    expect(JSON.stringify(spans())).not.toContain('secret');
  }, 40_000);
});

it('an atomic key is served by two of its three owners, and not by one', async () => {
  await patch('likes/2', INCREMENT);
  await cluster.supervisor.kill('storage-0');
  expect(await (await patch('likes/2', INCREMENT)).json()).toEqual({ counter: 2 });
  await cluster.supervisor.kill('storage-1');
  for (const response of [await send('GET', 'likes/2'), await patch('likes/2', INCREMENT)])
    expect(await problemOf(response)).toMatchObject({ status: 503, code: 'quorum_unavailable', need: 2 });
});
