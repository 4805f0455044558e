import { randomBytes } from 'node:crypto';
import { describe, expect, it, vi } from 'vitest';
import type { Reconcilers } from '../../service/buckets/reconcile.ts';
import { CLOCK_OFF_MS_MAX } from '../../service/buckets/wall-clock.ts';
import { context, EPOCH_MS, etag, problemOfResponse, type TestApp, testApp } from '../../../testing/app.ts';
import { NODES, pulse } from '../../../testing/memory-port.ts';
import type { CoordinatorPort } from '../../service/port.ts';

const JSON_HEADERS = { 'content-type': 'application/json' };

const say = ({ app }: TestApp, properties: unknown, bucket = 'b') =>
  app.request(`/v1/buckets/${bucket}`, {
    method: 'PUT',
    headers: JSON_HEADERS,
    body: JSON.stringify(properties),
  });
const put = ({ app }: TestApp, value: string, headers: Record<string, string> = {}, query = '') =>
  app.request(`/v1/kv/b/k${query}`, { method: 'PUT', body: value, headers });
const get = ({ app }: TestApp, headers: Record<string, string> = {}, query = '') =>
  app.request(`/v1/kv/b/k${query}`, { headers });

async function answer(response: Response): Promise<unknown> {
  expect(response.status).toBe(200);
  return JSON.parse(await response.text());
}

/** Another coordinator of the same cluster, whose clocks are the same. */
const beside = (
  { port, clock }: TestApp,
  submit: CoordinatorPort['submit'] = (request) => port.submit(request),
) =>
  testApp({
    port: { cluster: port.cluster, submit, list: async (request) => await port.list(request) },
    wallClockMs: () => clock.ms,
    monotonicMs: () => clock.ms,
    randomBytes,
  });

describe('the properties of a bucket', () => {
  it('are answered as they were said, with a version that grows', async () => {
    const test = testApp();
    const changedAt = new Date(EPOCH_MS).toISOString();
    expect(await answer(await test.app.request('/v1/buckets/b'))).toEqual({
      bucket: 'b',
      version: 0,
      changedAt: null,
      properties: {},
    });
    const properties = { r: 1, w: 'all', sloppy: false, valueBytes: 100 };
    const first = { bucket: 'b', version: 1, changedAt, properties };
    expect(await answer(await say(test, properties))).toEqual(first);
    await say(test, { reconcile: 'lww' }, '%C3%A9');
    expect(await answer(await test.app.request('/v1/buckets'))).toEqual({
      buckets: [first, { bucket: 'é', version: 1, changedAt, properties: { reconcile: 'lww' } }],
    });
    expect(await answer(await say(test, {}))).toMatchObject({ version: 2, properties: {} });
    expect(await answer(await test.app.request('/v1/buckets'))).toMatchObject({ buckets: [{ bucket: 'é' }] });
  });

  it('hold for every request that does not say otherwise, and for no other bucket', async () => {
    const test = testApp();
    await say(test, { r: 1, w: 'all', pw: 1, sloppy: false });
    await put(test, 'v');
    await get(test, {}, '?r=2');
    await test.app.request('/v1/kv/other/k');
    const operations = [{ op: 'get', bucket: 'b', key: 'k' }];
    await test.app.request('/v1/batch?sloppy=true', {
      method: 'POST',
      headers: JSON_HEADERS,
      body: JSON.stringify({ operations }),
    });
    const base = { w: 3, pw: 1, sloppy: false };
    expect(test.port.submitted.map(({ quorum }) => quorum)).toMatchObject([
      { ...base, r: 1, rIsExplicit: true },
      { ...base, r: 2 },
      { r: 2, w: 2, pw: 0, sloppy: true, rIsExplicit: false },
      { ...base, r: 1, sloppy: true },
    ]);
  });

  it('limit the size of what is put, and not what is there', async () => {
    const test = testApp();
    await put(test, 'four');
    await say(test, { valueBytes: 3 });
    expect((await problemOfResponse(await put(test, 'four'))).code).toBe('value_too_large');
    expect((await get(test)).status).toBe(200);
  });

  // @rule 23
  it.each([1_900, 4_100, 3_600_000])(
    'are in force on another coordinator within 5 s, also when it was idle for %d ms',
    async (idleMs) => {
      const test = testApp();
      const other = beside(test);
      await get(other);
      await say(test, { r: 1 });
      test.clock.ms += idleMs;
      await get(other);
      test.clock.ms += 4_900 - Math.min(idleMs, 4_900);
      await get(other);
      await get(other);
      expect(test.port.submitted.at(-1)?.quorum.r).toBe(1);
    },
  );

  // @rule 23
  it('stay in force while the cluster cannot be read, and hold nobody up twice', async () => {
    const test = testApp();
    await say(test, { r: 1, w: 1 });
    test.port.up = 1;
    test.clock.ms += 60_000;
    expect((await put(test, 'v')).status).toBe(204);
    expect((await get(test)).status).toBe(200);
    expect(test.log.filter(({ event }) => event === 'bucket_properties_unread')).toHaveLength(1);
    expect((await problemOfResponse(await say(test, {}))).code).toBe('quorum_unavailable');
    expect((await problemOfResponse(await test.app.request('/v1/buckets'))).code).toBe('quorum_unavailable');
  });

  it('are read again a quarter of a second after a failed read, and an outage is logged once', async () => {
    const test = testApp();
    const other = beside(test);
    await get(other);
    await say(test, { r: 1 });
    test.port.up = 1;
    for (const ms of [60_000, 300]) {
      test.clock.ms += ms;
      await get(other);
    }
    test.port.up = 3;
    test.clock.ms += 300;
    await get(other);
    await get(other);
    expect(test.port.submitted.at(-1)?.quorum.r).toBe(1);
    expect(other.log.filter(({ event }) => event === 'bucket_properties_unread')).toHaveLength(1);
  });

  it.each<[string, unknown, string]>([
    ['what is no object', 7, 'body'],
    ['one that is not known', { colour: 'red' }, 'body'],
    ['more replies than copies', { r: 4 }, 'r'],
    ['a count that is none', { w: 'most' }, 'w'],
    ['a merge module that is not there', { reconcile: 'cart' }, 'reconcile'],
    ['a name that is none', { reconcile: '../x' }, 'reconcile'],
    ['a value of no size', { valueBytes: 0 }, 'valueBytes'],
  ])('are not %s', async (_, properties, reason) => {
    const test = testApp();
    expect(await problemOfResponse(await say(test, properties))).toMatchObject({ status: 400, reason });
    expect(test.port.keys).toBe(0);
  });

  it('take no room when there are none, and no conditions', async () => {
    const test = testApp();
    expect(await answer(await say(test, {}))).toMatchObject({ version: 0, properties: {} });
    expect(test.port.keys).toBe(0);
    const headers = { ...JSON_HEADERS, 'if-none-match': '*' };
    const guarded = await test.app.request('/v1/buckets/b', { method: 'PUT', headers, body: '{"r":1}' });
    expect(await problemOfResponse(guarded)).toMatchObject({ status: 400, reason: 'condition' });
    await say(test, { r: 1 });
    await say(test, {});
    test.clock.ms += 40 * 86_400_000;
    await say(test, { r: 1 }, 'other');
    expect(await answer(await test.app.request('/v1/buckets/b'))).toMatchObject({ version: 0 });
  });

  it('of one change are not undone by a read that began before another and ends behind it', async () => {
    const test = testApp();
    const held: (() => void)[] = [];
    let isHolding = true;
    const other = beside(test, async (request) => {
      const result = await test.port.submit(request);
      if (isHolding && request.kind === 'get') await new Promise<void>((go) => void held.push(go));
      return result;
    });
    const listing = other.app.request('/v1/buckets');
    await vi.waitFor(() => expect(held).toHaveLength(1));
    await say(test, { reconcile: 'lww' }, 'a');
    const saying = say(other, { r: 1 });
    await vi.waitFor(() => expect(held).toHaveLength(2));
    isHolding = false;
    held.toReversed().forEach((go) => go());
    await Promise.all([listing, saying]);
    const { buckets } = (await answer(await test.app.request('/v1/buckets'))) as { buckets: unknown[] };
    expect(buckets).toHaveLength(2);
  });

  it('are nothing of a bucket that cannot be', async () => {
    const test = testApp();
    for (const name of ['', '%00circlet', '%ff', 'a'.repeat(129), 'a/b', '%2E'])
      expect([name, (await say(test, {}, name)).status]).toEqual([name, 400]);
  });
});

describe('where the last write wins', () => {
  async function lastWins() {
    const test = testApp();
    await say(test, { reconcile: 'lww' });
    return test;
  }
  /** Written under an Idempotency-Key it replaces nothing, so it stands beside what is there. */
  const beside1 = { 'idempotency-key': 'one' };
  const beside2 = { 'idempotency-key': 'two' };
  /** A value that lost to the delete is still there. */
  async function deleteWon() {
    const test = await lastWins();
    await put(test, 'old', beside1);
    const read = await get(test);
    await put(test, 'between', beside2);
    test.clock.ms += 50;
    await test.app.request('/v1/kv/b/k', { method: 'DELETE', headers: { 'circlet-context': context(read) } });
    expect((await get(test)).status).toBe(404);
    return test;
  }

  // @rule 16
  it('readers get the value with the latest time, and a context of all', async () => {
    const test = testApp();
    await put(test, 'late');
    test.clock.ms -= 50;
    await put(test, 'early');
    test.clock.ms += 50;
    await say(test, { reconcile: 'lww' });
    const read = await get(test);
    expect([read.status, await read.text()]).toEqual([200, 'late']);
    // It may be the tag of all of them, that a client got before the bucket was like this.
    expect((await get(test, { 'if-none-match': etag(read) })).status).toBe(200);
    expect((await put(test, 'next', { 'circlet-context': context(read) })).status).toBe(204);
    await say(test, {});
    expect(await (await get(test)).text()).toBe('next');
  });

  it.each<[string, (stale: string) => RequestInit, string | undefined]>([
    ['a plain put', () => ({ method: 'PUT', body: 'new' }), 'new'],
    ['a put under an Idempotency-Key', () => ({ method: 'PUT', body: 'new', headers: beside2 }), 'new'],
    [
      'a sequenced put',
      () => ({ method: 'PUT', body: 'new', headers: { ...beside2, 'circlet-sequence': '1' } }),
      'new',
    ],
    [
      'a put with an old context',
      (stale) => ({ method: 'PUT', body: 'new', headers: { 'circlet-context': stale } }),
      'new',
    ],
    [
      'a delete with an old context',
      (stale) => ({ method: 'DELETE', headers: { 'circlet-context': stale } }),
      undefined,
    ],
    ['a delete', () => ({ method: 'DELETE' }), undefined],
  ])('%s wins over an earlier write though the clock stood still or went back', async (_, request, value) => {
    for (const backMs of [0, 3_600_000]) {
      const wall = { ms: EPOCH_MS };
      const test = testApp({ wallClockMs: () => wall.ms });
      await say(test, { reconcile: 'lww' });
      const stale = context(await put(test, 'first'));
      // Of two writes with one time the greater tag wins: one of these would.
      for (let i = 0; i < 20; i++) await put(test, 'earlier', { 'idempotency-key': `earlier-${i}` });
      wall.ms -= backMs;
      expect((await test.app.request('/v1/kv/b/k', request(stale))).status).toBe(204);
      const read = await get(test);
      expect(read.ok ? await read.text() : undefined).toBe(value);
    }
  });

  it('a value whose time was moved ahead to win still expires when its client wanted', async () => {
    const wall = { ms: EPOCH_MS };
    const test = testApp({ wallClockMs: () => wall.ms });
    await say(test, { reconcile: 'lww' });
    await put(test, 'first');
    wall.ms -= 30_000;
    await put(test, 'second', { ...beside1, 'circlet-ttl': '60' });
    wall.ms += 59_000;
    expect(await (await get(test)).text()).toBe('second');
    wall.ms += 1_010;
    expect((await get(test)).status).toBe(404);
  });

  it.each([
    [1_000, 1],
    [20, 500_000],
  ])(
    'a read of %i siblings of %i bytes is one value with a short context, which a later write may use',
    async (siblings, bytes) => {
      const test = testApp();
      for (let i = 1; i <= siblings; i++) {
        test.clock.ms++;
        await put(test, `${i}`.padEnd(bytes));
      }
      await say(test, { reconcile: 'lww' });
      const read = await get(test);
      expect([read.status, (await read.text()).trim()]).toEqual([200, `${siblings}`]);
      expect(context(read).length).toBeLessThan(2_000);
      expect((await put(test, 'next', { 'circlet-context': context(read) })).status).toBe(204);
      expect(await (await get(test)).text()).toBe('next');
    },
  );

  // @rule 21
  it('a value that has expired is a delete, and brings back nothing that it has replaced', async () => {
    const test = await lastWins();
    await put(test, 'first', beside1);
    test.clock.ms += 50;
    await put(test, 'second', { ...beside2, 'circlet-ttl': '3' });
    expect(await (await get(test)).text()).toBe('second');
    test.clock.ms += 3_000;
    expect((await get(test)).status).toBe(404);
    expect(await (await test.app.request('/v1/kv/b')).json()).toMatchObject({ keys: [] });
  });

  it('a delete is a write', async () => {
    const test = await lastWins();
    await put(test, 'old', beside1);
    const read = await get(test);
    test.clock.ms += 50;
    await put(test, 'between', beside2);
    test.clock.ms += 50;
    const removed = await test.app.request('/v1/kv/b/k', {
      method: 'DELETE',
      headers: { 'circlet-context': context(read) },
    });
    expect(removed.status).toBe(204);
    const gone = await get(test);
    expect(gone.status).toBe(404);
    expect(context(gone)).not.toBe('');
  });

  it('a put without a context replaces what it does not know, so that values do not pile up', async () => {
    const test = await lastWins();
    for (const value of ['a', 'b', 'c']) expect((await put(test, value)).status).toBe(204);
    await say(test, {});
    const read = await get(test);
    expect([read.status, await read.text()]).toEqual([200, 'c']);
  });

  it('a delete that won is "nothing there" for a put that wants to be the first, too', async () => {
    const test = await deleteWon();
    expect((await put(test, 'first', { 'if-none-match': '*' })).status).toBe(204);
    expect(await (await get(test)).text()).toBe('first');
    expect((await put(test, 'second', { 'if-none-match': '*' })).status).toBe(412);
  });

  it('and also under an Idempotency-Key, with the context that its reader got', async () => {
    const test = await deleteWon();
    const headers = {
      'if-none-match': '*',
      'circlet-context': context(await get(test)),
      'idempotency-key': '3',
    };
    test.clock.ms += 50;
    for (const _ of ['first', 'repeat']) expect((await put(test, 'anew', headers)).status).toBe(204);
    await say(test, {});
    expect(await (await get(test)).text()).toBe('anew');
  });

  it('one timeout is for all that a condition takes', async () => {
    const test = await deleteWon();
    test.port.hold = async () => await Promise.resolve(void (test.clock.ms += 300));
    const beganMs = test.clock.ms;
    await put(test, 'first', { 'if-none-match': '*' }, '?timeout=1300');
    const left = test.port.submitted.slice(-5).map(({ quorum }) => quorum.timeoutMs);
    // The read before the last write takes half of what is left.
    expect([test.clock.ms - beganMs, left]).toEqual([1_500, [1_300, 1_000, 700, 200, 100]]);
  });

  it('a delete that won is "nothing there" for a put that wants to replace something, too', async () => {
    const test = await deleteWon();
    expect((await put(test, 'again', { 'if-match': '*' })).status).toBe(412);
    expect((await get(test)).status).toBe(404);
  });

  it('puts under an Idempotency-Key do not pile up either, and a repeat takes nothing back', async () => {
    const test = await lastWins();
    test.port.siblingsMax = 5;
    for (let i = 0; i < 20; i++) {
      test.clock.ms += 10;
      expect((await put(test, `${i}`, { 'idempotency-key': `k${i}` })).status).toBe(204);
    }
    expect((await put(test, '3', { 'idempotency-key': 'k3' })).status).toBe(204);
    expect(await (await get(test)).text()).toBe('19');
  });

  it('a put under an Idempotency-Key has no tag: what has won so far may stay beside it', async () => {
    const test = await lastWins();
    expect((await put(test, 'a')).headers.get('etag')).not.toBeNull();
    expect((await put(test, 'b', beside1)).headers.get('etag')).toBeNull();
    expect((await put(test, 'c', { 'if-match': etag(await get(test)) })).status).toBe(204);
  });

  it('nothing is replaced unseen by a coordinator that has not heard for a while whether it still is so', async () => {
    const test = await lastWins();
    let isCut = false;
    const other = beside(test, async (request) =>
      isCut && request.key[1] === 0
        ? { kind: 'failed', failure: { code: 'stale_replicas' } }
        : await test.port.submit(request),
    );
    await get(other);
    isCut = true;
    await say(test, { reconcile: 'siblings' });
    test.clock.ms += 3_600_000;
    await put(test, 'one');
    await put(other, 'two');
    expect((await get(test)).status).toBe(300);
  });

  it('nothing is replaced unseen by a put whose body was still on its way when the bucket became another', async () => {
    const test = await lastWins();
    const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
    const request = new Request('http://localhost/v1/kv/b/k', {
      method: 'PUT',
      body: readable,
      duplex: 'half',
    });
    const slow = Promise.resolve(test.app.request(request));
    const writer = writable.getWriter();
    await writer.write(Buffer.from('sl'));
    await say(test, { reconcile: 'siblings' });
    await put(test, 'acknowledged');
    await writer.write(Buffer.from('ow'));
    await writer.close();
    expect((await slow).status).toBe(204);
    expect((await get(test)).status).toBe(300);
  });

  it('a put is refused when its coordinator is too busy to read what it has to win over', async () => {
    const test = await lastWins();
    test.port.failures.push({ code: 'overloaded', outcome: undefined, retryAfterMs: 1_000 });
    expect(await problemOfResponse(await put(test, 'a'))).toMatchObject({ status: 429, outcome: 'none' });
    expect((await get(test)).status).toBe(404);
  });

  it('more concurrent puts than a key has room for siblings are all taken', async () => {
    const test = await lastWins();
    test.port.siblingsMax = 4;
    const puts = await Promise.all(Array.from({ length: 12 }, async (_, i) => await put(test, `${i}`)));
    expect(puts.map(({ status }) => status)).toEqual(puts.map(() => 204));
  });

  it('a put is taken also when what is there cannot be read', async () => {
    const test = await lastWins();
    await put(test, 'a');
    test.port.failures.push({ code: 'stale_replicas' });
    expect((await put(test, 'b')).status).toBe(204);
    expect(test.port.stateOf(test.port.submitted.at(-1)?.key ?? new Uint8Array()).siblings).toHaveLength(2);
  });

  it('no write is taken by a coordinator whose clock is off, and reads go on', async () => {
    const test = await lastWins();
    await put(test, 'v');
    const pulseAt = (offMs: number) => ({
      reachable: true,
      lastReport: pulse({}),
      wallClock: { offsetMs: offMs, errorMs: 0 },
    });
    // One clock that is wrong says nothing of ours.
    for (const [i, name] of NODES.entries())
      test.port.cluster.status.set(name, pulseAt(i === 0 ? 9e9 : CLOCK_OFF_MS_MAX - 1));
    expect((await put(test, 'w')).status).toBe(204);
    for (const name of NODES) test.port.cluster.status.set(name, pulseAt(CLOCK_OFF_MS_MAX + 1));
    expect(await problemOfResponse(await put(test, 'x'))).toMatchObject({
      code: 'clock_off',
      outcome: 'none',
    });
    expect((await get(test)).status).toBe(200);
    expect((await test.app.request('/v1/kv/other/k', { method: 'PUT', body: 'x' })).status).toBe(204);
  });
});

describe('where a module merges values', () => {
  const longest: Reconcilers = {
    names: ['longest', 'broken'],
    get: (name) => (_, parts) =>
      name === 'broken' ? undefined : parts.toSorted((a, b) => b.value.length - a.value.length)[0],
  };

  // @rule 16
  it.each(['longest', 'broken', 'gone'])('readers get one value, or all when it fails (%s)', async (name) => {
    const first = testApp({ reconcilers: longest });
    const test = name === 'gone' ? beside(first) : first;
    await say(first, { reconcile: name === 'gone' ? 'longest' : name });
    await put(test, 'red');
    await put(test, 'purple');
    const read = await get(test);
    if (name !== 'longest') {
      expect(read.status).toBe(300);
      return;
    }
    expect([read.status, await read.text()]).toEqual([200, 'purple']);
    // Whoever writes next has seen both.
    await put(test, 'blue', { 'circlet-context': context(read) });
    expect(await (await get(test)).text()).toBe('blue');
  });
});
