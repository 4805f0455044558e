import { randomBytes } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { ReconcilerPort } from '../../service/buckets/reconcile.ts';
import { CLOCK_OFF_MS_MAX } from '../../service/buckets/wall-clock.ts';
import { context, EPOCH_MS, etag, problemOfResponse, type TestApp, testApp } from '../../../testing/app.ts';
import { NODES, nodeReport } from '../../../testing/memory-port.ts';
import type { CoordinatorPort } from '../../service/port.ts';

const JSON_HEADERS = { 'content-type': 'application/json' };

const setProperties = ({ app }: TestApp, properties: unknown, bucket = 'b') =>
  app.request(`/v1/buckets/${bucket}`, {
    method: 'PUT',
    headers: JSON_HEADERS,
    body: JSON.stringify(properties),
  });
const put = ({ app }: TestApp, value: string, headers: Record<string, string> = {}, query = '') =>
  app.request(`/v1/kv/b/k${query}`, { method: 'PUT', body: value, headers });
const get = ({ app }: TestApp, headers: Record<string, string> = {}, query = '') =>
  app.request(`/v1/kv/b/k${query}`, { headers });

async function okJson(response: Response): Promise<unknown> {
  expect(response.status).toBe(200);
  return JSON.parse(await response.text());
}

/** Returns another coordinator of the same cluster, with the same clocks. */
const otherCoordinator = (
  { port, clock }: TestApp,
  submit: CoordinatorPort['submit'] = (request) => port.submit(request),
) =>
  testApp({
    port: {
      cluster: port.cluster,
      submit,
      atomic: async (request) => await port.atomic(request),
      list: async (request) => await port.list(request),
      usage: async (request) => await port.usage(request),
      lock: () => port.lock(),
      transaction: () => port.transaction(),
      snapshot: () => port.snapshot(),
      watch: (request) => port.watch(request),
    },
    wallClockMs: () => clock.ms,
    monotonicMs: () => clock.ms,
    randomBytes,
  });

describe('a patch of bucket properties', () => {
  const patch = ({ app }: TestApp, changes: unknown) =>
    app.request('/v1/buckets/b', {
      method: 'PATCH',
      headers: { 'content-type': 'application/merge-patch+json' },
      body: JSON.stringify(changes),
    });
  const stored = async ({ app }: TestApp) => await okJson(await app.request('/v1/buckets/b'));

  it('a patch sets the properties that it names, removes those that are null, and keeps the others', async () => {
    const test = testApp();
    await setProperties(test, { r: 1, ttlSeconds: 60 });
    const patched = await okJson(await patch(test, { r: null, w: null, reconcile: 'lww' }));
    expect(patched).toEqual(
      expect.objectContaining({ version: 2, properties: { ttlSeconds: 60, reconcile: 'lww' } }),
    );
    expect(await stored(test)).toEqual(patched);
  });

  it('simultaneous patches through one coordinator all apply, even behind one that fails', async () => {
    const test = testApp();
    test.port.up = 1;
    const submit = test.port.submit.bind(test.port);
    test.port.submit = (request) => submit(request).finally(() => (test.port.up = 3));
    const responses = await Promise.all(
      [{ pr: 1 }, { r: 1 }, { w: 3 }, { sloppy: false }].map(async (each) => await patch(test, each)),
    );
    expect(responses.map(({ status }) => status)).toEqual([503, 200, 200, 200]);
    expect(await stored(test)).toEqual(
      expect.objectContaining({ properties: { r: 1, w: 3, sloppy: false } }),
    );
  });

  it.each([
    [{ r: 4 }, 'r'],
    [{ ttlSeconds: 0 }, 'ttlSeconds'],
    [{ reconcile: 'absent' }, 'reconcile'],
    [{ ttl: null }, 'body'],
    [null, 'body'],
    [[], 'body'],
  ])('the patch %j is refused, and changes nothing', async (changes, reason) => {
    const test = testApp();
    const response = await patch(test, changes);
    expect(response.status).toBe(400);
    expect(await response.json()).toMatchObject({ reason });
    expect(await stored(test)).toMatchObject({ version: 0 });
  });
});

describe('bucket properties', () => {
  it('bucket properties are returned as they were set, with an increasing version', async () => {
    const test = testApp();
    const changedAt = new Date(EPOCH_MS).toISOString();
    expect(await okJson(await test.app.request('/v1/buckets/b'))).toEqual({
      bucket: 'b',
      version: 0,
      changedAt: null,
      properties: {},
    });
    const properties = { r: 1, w: 'all', sloppy: false, valueBytes: 100 };
    const first = { bucket: 'b', version: 1, changedAt, properties };
    expect(await okJson(await setProperties(test, properties))).toEqual(first);
    await setProperties(test, { reconcile: 'lww' }, '%C3%A9');
    expect(await okJson(await test.app.request('/v1/buckets'))).toEqual({
      buckets: [first, { bucket: 'é', version: 1, changedAt, properties: { reconcile: 'lww' } }],
    });
    expect(await okJson(await setProperties(test, {}))).toMatchObject({ version: 2, properties: {} });
    expect(await okJson(await test.app.request('/v1/buckets'))).toMatchObject({ buckets: [{ bucket: 'é' }] });
  });

  it("a bucket's quorum properties apply unless the request overrides them, and only to that bucket", async () => {
    const test = testApp();
    await setProperties(test, { r: 1, w: 'all', pw: 1, sloppy: false });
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
      { ...base, r: 1, withoutOwners: 'fail' },
      { ...base, r: 2 },
      { r: 2, w: 2, pw: 0, sloppy: true, withoutOwners: 'degrade' },
      { ...base, r: 1, sloppy: true },
    ]);
  });

  it("a bucket's valueBytes limits new puts, and leaves stored values readable", async () => {
    const test = testApp();
    await put(test, 'four');
    await setProperties(test, { valueBytes: 3 });
    expect((await problemOfResponse(await put(test, 'four'))).code).toBe('value_too_large');
    expect((await get(test)).status).toBe(200);
  });

  // @rule 23
  it.each([1_900, 4_100, 3_600_000])(
    'a property change applies on another coordinator within 5 s, even one idle for %d ms',
    async (idleMs) => {
      const test = testApp();
      const other = otherCoordinator(test);
      await get(other);
      await setProperties(test, { r: 1 });
      test.clock.ms += idleMs;
      await get(other);
      test.clock.ms += 4_900 - Math.min(idleMs, 4_900);
      await get(other);
      await get(other);
      expect(test.port.submitted.at(-1)?.quorum.r).toBe(1);
    },
  );

  // @rule 23
  it('cached properties stay in force while the registry cannot be read', async () => {
    const test = testApp();
    await setProperties(test, { r: 1, w: 1 });
    test.port.up = 1;
    test.clock.ms += 60_000;
    expect((await put(test, 'v')).status).toBe(204);
    expect((await get(test)).status).toBe(200);
    expect(test.log.filter(({ event }) => event === 'bucket_properties_unread')).toHaveLength(1);
    expect((await problemOfResponse(await setProperties(test, {}))).code).toBe('quorum_unavailable');
    expect((await problemOfResponse(await test.app.request('/v1/buckets'))).code).toBe('quorum_unavailable');
  });

  it('a failed registry read is retried after 250 ms, and the outage is logged once', async () => {
    const test = testApp();
    const other = otherCoordinator(test);
    await get(other);
    await setProperties(test, { r: 1 });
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
    ['a body that is not an object', 7, 'body'],
    ['an unknown property', { colour: 'red' }, 'body'],
    ['an r above N', { r: 4 }, 'r'],
    ['an invalid quorum', { w: 'most' }, 'w'],
    ['a reconciler that is not loaded', { reconcile: 'cart' }, 'reconcile'],
    ['an invalid reconciler name', { reconcile: '../x' }, 'reconcile'],
    ['a valueBytes of 0', { valueBytes: 0 }, 'valueBytes'],
  ])('setting properties with %s gets 400 and stores nothing', async (_, properties, reason) => {
    const test = testApp();
    expect(await problemOfResponse(await setProperties(test, properties))).toMatchObject({
      status: 400,
      reason,
    });
    expect(test.port.keys).toBe(0);
  });

  it('empty properties are not stored or are dropped later, and conditional changes are rejected', async () => {
    const test = testApp();
    expect(await okJson(await setProperties(test, {}))).toMatchObject({ version: 0, properties: {} });
    expect(test.port.keys).toBe(0);
    const headers = { ...JSON_HEADERS, 'if-none-match': '*' };
    const conditional = await test.app.request('/v1/buckets/b', { method: 'PUT', headers, body: '{"r":1}' });
    expect(await problemOfResponse(conditional)).toMatchObject({ status: 400, reason: 'header' });
    await setProperties(test, { r: 1 });
    await setProperties(test, {});
    test.clock.ms += 40 * 86_400_000;
    await setProperties(test, { r: 1 }, 'other');
    expect(await okJson(await test.app.request('/v1/buckets/b'))).toMatchObject({ version: 0 });
  });

  it('registry reads that finish out of order do not undo a property change', async () => {
    const test = testApp();
    const held: (() => void)[] = [];
    let isHolding = true;
    const other = otherCoordinator(test, async (request) => {
      const result = await test.port.submit(request);
      if (isHolding && request.kind === 'get') await new Promise<void>((go) => void held.push(go));
      return result;
    });
    const listing = other.app.request('/v1/buckets');
    await expect.poll(() => held).toHaveLength(1);
    await setProperties(test, { reconcile: 'lww' }, 'a');
    const setting = setProperties(other, { r: 1 });
    await expect.poll(() => held).toHaveLength(2);
    isHolding = false;
    held.toReversed().forEach((go) => go());
    await Promise.all([listing, setting]);
    const { buckets } = (await okJson(await test.app.request('/v1/buckets'))) as { buckets: unknown[] };
    expect(buckets).toHaveLength(2);
  });

  it('setting properties on an invalid bucket name gets 400', async () => {
    const test = testApp();
    for (const name of ['', '%00circlet', '%ff', 'a'.repeat(129), 'a/b', '%2E']) {
      expect(name).toEqual(name);
      expect((await setProperties(test, {}, name)).status).toBe(400);
    }
  });
});

describe('last-write-wins buckets', () => {
  async function lastWins() {
    const test = testApp();
    await setProperties(test, { reconcile: 'lww' });
    return test;
  }
  /** A put with an Idempotency-Key does not replace the latest value, so it becomes a sibling. */
  const keyed1 = { 'idempotency-key': 'one' };
  const keyed2 = { 'idempotency-key': 'two' };
  /** Returns an app in which a delete has won over a value that is still stored. */
  async function deleteWon() {
    const test = await lastWins();
    await put(test, 'old', keyed1);
    const read = await get(test);
    await put(test, 'between', keyed2);
    test.clock.ms += 50;
    await test.app.request('/v1/kv/b/k', { method: 'DELETE', headers: { 'circlet-context': context(read) } });
    expect((await get(test)).status).toBe(404);
    return test;
  }

  // @rule 16
  it('an lww read returns the latest value, with a context that covers all siblings', async () => {
    const test = testApp();
    await put(test, 'late');
    test.clock.ms -= 50;
    await put(test, 'early');
    test.clock.ms += 50;
    await setProperties(test, { reconcile: 'lww' });
    const read = await get(test);
    expect(read.status).toBe(200);
    expect(await read.text()).toBe('late');
    // No 304: a client may have received the same ETag with all siblings, before the bucket became `lww`.
    expect((await get(test, { 'if-none-match': etag(read) })).status).toBe(200);
    expect((await put(test, 'next', { 'circlet-context': context(read) })).status).toBe(204);
    await setProperties(test, {});
    expect(await (await get(test)).text()).toBe('next');
  });

  it.each<[string, (stale: string) => RequestInit, string | undefined]>([
    ['a plain put', () => ({ method: 'PUT', body: 'new' }), 'new'],
    ['a put under an Idempotency-Key', () => ({ method: 'PUT', body: 'new', headers: keyed2 }), 'new'],
    [
      'a sequenced put',
      () => ({ method: 'PUT', body: 'new', headers: { ...keyed2, 'circlet-sequence': '1' } }),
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
  ])(
    'in an lww bucket, %s wins over an earlier write even if the clock stood still or went back',
    async (_, request, value) => {
      for (const backMs of [0, 3_600_000]) {
        const wall = { ms: EPOCH_MS };
        const test = testApp({ wallClockMs: () => wall.ms });
        await setProperties(test, { reconcile: 'lww' });
        const stale = context(await put(test, 'first'));
        // Ties go to the greater ETag, so one of these writes would win a tie.
        for (let i = 0; i < 20; i++) await put(test, 'earlier', { 'idempotency-key': `earlier-${i}` });
        wall.ms -= backMs;
        expect((await test.app.request('/v1/kv/b/k', request(stale))).status).toBe(204);
        const read = await get(test);
        expect(read.ok ? await read.text() : undefined).toBe(value);
      }
    },
  );

  it('an lww value whose timestamp was moved ahead still expires when its client intended', async () => {
    const wall = { ms: EPOCH_MS };
    const test = testApp({ wallClockMs: () => wall.ms });
    await setProperties(test, { reconcile: 'lww' });
    await put(test, 'first');
    wall.ms -= 30_000;
    await put(test, 'second', { ...keyed1, 'circlet-ttl': '60' });
    wall.ms += 59_000;
    expect(await (await get(test)).text()).toBe('second');
    wall.ms += 1_010;
    expect((await get(test)).status).toBe(404);
  });

  it.each([
    [1_000, 1],
    [20, 500_000],
  ])(
    'an lww read of %i siblings of %i bytes returns one value and a short, usable context',
    async (siblings, bytes) => {
      const test = testApp();
      for (let i = 1; i <= siblings; i++) {
        test.clock.ms++;
        await put(test, `${i}`.padEnd(bytes));
      }
      await setProperties(test, { reconcile: 'lww' });
      const read = await get(test);
      expect(read.status).toBe(200);
      expect((await read.text()).trim()).toBe(`${siblings}`);
      expect(context(read).length).toBeLessThan(2_000);
      expect((await put(test, 'next', { 'circlet-context': context(read) })).status).toBe(204);
      expect(await (await get(test)).text()).toBe('next');
    },
  );

  // @rule 21
  it('an expired lww winner counts as a delete, and does not bring back the value that lost', async () => {
    const test = await lastWins();
    await put(test, 'first', keyed1);
    test.clock.ms += 50;
    await put(test, 'second', { ...keyed2, 'circlet-ttl': '3' });
    expect(await (await get(test)).text()).toBe('second');
    test.clock.ms += 3_000;
    expect((await get(test)).status).toBe(404);
    expect(await (await test.app.request('/v1/kv/b')).json()).toMatchObject({ keys: [] });
  });

  it('an lww delete wins over an earlier put that its context does not cover', async () => {
    const test = await lastWins();
    await put(test, 'old', keyed1);
    const read = await get(test);
    test.clock.ms += 50;
    await put(test, 'between', keyed2);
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

  it('an lww put without a context replaces the stored values, so siblings do not accumulate', async () => {
    const test = await lastWins();
    for (const value of ['a', 'b', 'c']) expect((await put(test, value)).status).toBe(204);
    await setProperties(test, {});
    const read = await get(test);
    expect(read.status).toBe(200);
    expect(await read.text()).toBe('c');
  });

  it('a put with an Idempotency-Key and the context of the 404 replaces the values after a delete has won', async () => {
    const test = await deleteWon();
    const headers = {
      'circlet-context': context(await get(test)),
      'idempotency-key': '3',
    };
    test.clock.ms += 50;
    for (const _ of ['first', 'repeat']) expect((await put(test, 'anew', headers)).status).toBe(204);
    await setProperties(test, {});
    expect(await (await get(test)).text()).toBe('anew');
  });

  it('one timeout covers all reads and writes of a conditional lww put', async () => {
    const test = await lastWins();
    const headers = { 'circlet-context': context(await put(test, 'first')), 'if-match': '*' };
    test.port.actions.length = 0;
    test.port.actionMs = 300;
    await put(test, 'second', headers, '?timeout=1300');
    expect(test.port.actions).toMatchObject([
      { kind: 'read', deadlineMs: 1_300 },
      { kind: 'write', deadlineMs: 1_300 },
    ]);
  });

  it('If-Match: * fails when a delete has won in an lww bucket', async () => {
    const test = await deleteWon();
    const headers = { 'circlet-context': context(await get(test)), 'if-match': '*' };
    expect((await put(test, 'again', headers)).status).toBe(412);
    expect((await put(test, 'again', { ...headers, 'idempotency-key': '9' })).status).toBe(412);
    expect((await get(test)).status).toBe(404);
  });

  it('lww puts with Idempotency-Keys do not accumulate, and a late retry does not win', async () => {
    const test = await lastWins();
    test.port.siblingsMax = 5;
    for (let i = 0; i < 20; i++) {
      test.clock.ms += 10;
      expect((await put(test, `${i}`, { 'idempotency-key': `k${i}` })).status).toBe(204);
    }
    expect((await put(test, '3', { 'idempotency-key': 'k3' })).status).toBe(204);
    expect(await (await get(test)).text()).toBe('19');
  });

  it('an lww put with an Idempotency-Key returns no ETag, because the previous winner may remain', async () => {
    const test = await lastWins();
    expect((await put(test, 'a')).headers.get('etag')).not.toBeNull();
    expect((await put(test, 'b', keyed1)).headers.get('etag')).toBeNull();
    const read = await get(test);
    expect((await put(test, 'c', { 'circlet-context': context(read), 'if-match': etag(read) })).status).toBe(
      204,
    );
  });

  it('a coordinator with stale bucket properties does not replace unread values', async () => {
    const test = await lastWins();
    let isRegistryUnreadable = false;
    const other = otherCoordinator(test, async (request) =>
      isRegistryUnreadable && request.key[1] === 0
        ? { kind: 'failed', failure: { code: 'internal', outcome: undefined } }
        : await test.port.submit(request),
    );
    await get(other);
    isRegistryUnreadable = true;
    await setProperties(test, { reconcile: 'siblings' });
    test.clock.ms += 3_600_000;
    await put(test, 'one');
    await put(other, 'two');
    expect((await get(test)).status).toBe(300);
  });

  it('a put replaces no unread value if the bucket left lww while its body was arriving', async () => {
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
    await setProperties(test, { reconcile: 'siblings' });
    await put(test, 'acknowledged');
    await writer.write(Buffer.from('ow'));
    await writer.close();
    expect((await slow).status).toBe(204);
    expect((await get(test)).status).toBe(300);
  });

  it('an lww put gets 429 when the coordinator is too busy for the preceding read', async () => {
    const test = await lastWins();
    test.port.failures.push({ code: 'overloaded', outcome: undefined, retryAfterMs: 1_000 });
    expect(await problemOfResponse(await put(test, 'a'))).toMatchObject({ status: 429, outcome: 'none' });
    expect((await get(test)).status).toBe(404);
  });

  it('concurrent lww puts all succeed, even if there are more than the sibling limit', async () => {
    const test = await lastWins();
    test.port.siblingsMax = 4;
    const puts = await Promise.all(Array.from({ length: 12 }, async (_, i) => await put(test, `${i}`)));
    expect(puts.map(({ status }) => status)).toEqual(puts.map(() => 204));
  });

  it('an lww put writes nothing when the preceding read times out', async () => {
    const test = await lastWins();
    test.port.failures.push({ code: 'timeout', need: 2, got: 0, from: 'any', outcome: undefined });
    expect(await problemOfResponse(await put(test, 'a'))).toMatchObject({ status: 503, outcome: 'none' });
    expect((await get(test)).status).toBe(404);
  });

  it('a coordinator whose clock is off rejects lww writes, and serves reads and other buckets', async () => {
    const test = await lastWins();
    await put(test, 'v');
    const statusWithOffset = (offMs: number) => ({
      reachable: true,
      lastReport: nodeReport({}),
      wallClock: { offsetMs: offMs, errorMs: 0 },
    });
    // One wrong storage clock does not make the coordinator's clock count as off.
    for (const [i, name] of NODES.entries())
      test.port.cluster.status.set(name, statusWithOffset(i === 0 ? 9e9 : CLOCK_OFF_MS_MAX - 1));
    expect((await put(test, 'w')).status).toBe(204);
    for (const name of NODES) test.port.cluster.status.set(name, statusWithOffset(CLOCK_OFF_MS_MAX + 1));
    expect(await problemOfResponse(await put(test, 'x'))).toMatchObject({
      code: 'clock_off',
      outcome: 'none',
    });
    expect((await get(test)).status).toBe(200);
    expect((await test.app.request('/v1/kv/other/k', { method: 'PUT', body: 'x' })).status).toBe(204);
  });
});

describe('buckets with a reconciler', () => {
  const longest: ReconcilerPort = {
    names: ['longest', 'broken'],
    get: (name) => (_, parts) =>
      name === 'broken' ? undefined : parts.toSorted((a, b) => b.value.length - a.value.length)[0],
  };

  // @rule 16
  it.each(['longest', 'broken', 'gone'])(
    'a read returns the merged value, or all siblings if the reconciler fails (%s)',
    async (name) => {
      const first = testApp({ reconcilers: longest });
      const test = name === 'gone' ? otherCoordinator(first) : first;
      await setProperties(first, { reconcile: name === 'gone' ? 'longest' : name });
      await put(test, 'red');
      await put(test, 'purple');
      const read = await get(test);
      if (name !== 'longest') {
        expect(read.status).toBe(300);
        return;
      }
      expect(read.status).toBe(200);
      expect(await read.text()).toBe('purple');
      // The context covers both siblings.
      await put(test, 'blue', { 'circlet-context': context(read) });
      expect(await (await get(test)).text()).toBe('blue');
    },
  );
});
