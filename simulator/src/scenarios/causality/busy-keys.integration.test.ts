// A key that is rewritten continuously must not grow without bound. These scenarios check the size of its row
// and of its response headers, and the two features that keep them small: sequenced writes and the removal of
// expired siblings.

import { must } from '@circlet/shared/assert.ts';
import { fullKey } from '@circlet/shared/ring/key.ts';
import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';
import { Gateways } from '../../swarm/buckets/gateways.ts';

type Headers = Readonly<Record<string, string>>;

const KEY = fullKey(Buffer.from('b'), Buffer.from('k'));
const METADATA = Object.fromEntries(
  Array.from({ length: 8 }, (_, i) => [`circlet-meta-name-${i}`, 'm'.repeat(122)]),
);
const HEAD_BYTES_MAX = 3 * 1024;
/** The size of the status line and of the headers that Node adds. */
const SERVER_HEAD_BYTES = 130;

/** Starts a cluster with one key behind the HTTP API of two coordinators. */
function cluster(seed: number) {
  const story = new Story({ seed, storage: 4, skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
  const gateways = new Gateways(story);
  const { owners } = story.preferences(KEY);
  const largest = { head: 0 };
  const call = async (
    method: string,
    headers: Headers = {},
    body: string | null = null,
    via = 'p',
    path = '/v1/kv/b/k',
  ) => {
    const exchange = await gateways.request(via, 'k', path, { method, headers, body }, 10_000);
    const response = must(exchange.response, 'the coordinator answers');
    const head = [...response.headers].reduce(
      (sum, [name, value]) => sum + name.length + value.length + 4,
      SERVER_HEAD_BYTES,
    );
    largest.head = Math.max(largest.head, head);
    const context = response.headers.get('circlet-context');
    const code = response.status >= 400 ? JSON.parse(response.text).code : undefined;
    return { ...response, code, context: context === null ? {} : { 'circlet-context': context } };
  };
  /** Advances virtual time until `work` is done. */
  const runUntilDone = async (work: () => Promise<unknown>) => {
    let isOver = false;
    const running = work().finally(() => (isOver = true));
    await Promise.all([running, gateways.run(3_600_000, () => isOver)]);
  };
  const rowBytes = () => Math.max(...owners.map((owner) => story.row(owner, 'rows', KEY)?.state.length ?? 0));
  const states = () => owners.map((owner) => must(story.stateAt(owner, 'rows', KEY), 'a row'));
  const lastWins = async () => {
    await call('PUT', {}, '{"reconcile": "lww"}', 'p', '/v1/buckets/b');
    await gateways.wait(5_000);
  };
  return {
    story,
    world: story.world,
    gateways,
    owners,
    largest,
    call,
    runUntilDone,
    rowBytes,
    states,
    lastWins,
  };
}

const sequenced = (writer: number | string, sequence: number) => ({
  'idempotency-key': `writer-${writer}`,
  'circlet-sequence': `${sequence}`,
});

describe('a key that is rewritten continuously', () => {
  it.each([
    { writers: 1, bucket: 'siblings', step: 1, supersededMax: 2 },
    { writers: 64, bucket: 'siblings', step: 1, supersededMax: 2 * 64 },
    { writers: 4, bucket: 'siblings', step: 7, supersededMax: 9 * 4 },
    { writers: 64, bucket: 'lww', step: 1, supersededMax: 2 * 64 },
    { writers: 64, bucket: 'lww', step: undefined, supersededMax: 64 },
    { writers: 16, bucket: 'siblings', step: undefined, supersededMax: 32 },
  ])(
    'a row keeps at most $supersededMax superseded ids for $writers writers in a $bucket bucket, with a sequence step of $step',
    async ({ writers, bucket, step, supersededMax }) => {
      const { call, runUntilDone, states, rowBytes, lastWins, gateways } = cluster(writers);
      const write = async (writer: number, n: number) => {
        const via = writer % 2 === 0 ? 'p' : 'q';
        const { context } = bucket === 'lww' ? { context: {} } : await call('GET', {}, null, via);
        const headers = { ...context, ...(step !== undefined && sequenced(writer, n * step)) };
        expect((await call('PUT', headers, 'value', via)).status).toBe(204);
      };
      const writer = async (_: unknown, i: number) => {
        for (let n = 1; n <= Math.min(40, 256 / writers); n++) await write(i, n);
      };
      await runUntilDone(async () => {
        if (bucket === 'lww') await lastWins();
        await Promise.all(Array.from({ length: writers }, writer));
        await call('PUT', bucket === 'lww' ? {} : (await call('GET')).context, 'last');
        await gateways.wait(100);
      });
      for (const { supersededIds } of states())
        expect(supersededIds.length).toBeLessThanOrEqual(supersededMax);
      expect(rowBytes()).toBeLessThan(500 + 16 * supersededMax);
    },
  );
});

describe('the size of a response head with 1 KiB of metadata', () => {
  it('a response head stays under 3 KiB after many writes with Idempotency-Keys, with 1 sibling and with 8', async () => {
    const { call, runUntilDone, largest } = cluster(1);
    await runUntilDone(async () => {
      let chained = {};
      for (let n = 0; n < 120; n++) {
        const { context } = await call('GET');
        const put = await call(
          'PUT',
          { ...METADATA, ...(n % 2 === 0 ? context : chained), 'idempotency-key': `${n}` },
          'v',
        );
        expect(put.status).toBe(204);
        chained = put.context;
      }
      for (let n = 0; n < 7; n++) await call('PUT', METADATA, 'beside');
      expect((await call('GET')).status).toBe(300);
    });
    expect(largest.head).toBeGreaterThan(2_400);
    expect(largest.head).toBeLessThan(HEAD_BYTES_MAX);
  });

  it('a response head stays under 3 KiB after 100 restarts of the lead, and each write still replaces the previous one', async () => {
    const { call, runUntilDone, largest, world, owners, gateways, states } = cluster(2);
    await runUntilDone(async () => {
      for (let n = 0; n < 100; n++) {
        await call('PUT', { ...METADATA, ...(await call('GET')).context }, `${n}`);
        for (const owner of owners) world.restart(owner);
        await gateways.wait(3_000);
      }
      expect((await call('GET')).text).toBe('99');
    });
    expect(states()[0]?.history.actors).toHaveLength(100);
    expect(largest.head).toBeLessThan(HEAD_BYTES_MAX);
  });

  it('a response head stays under 3 KiB with hundreds of expired siblings', async () => {
    const { call, runUntilDone, largest, gateways } = cluster(3);
    await runUntilDone(async () => {
      await Promise.all(Array.from({ length: 150 }, () => call('PUT', { 'circlet-ttl': '5' }, 'v')));
      await gateways.wait(6_000);
      expect((await call('GET')).status).toBe(404);
      await Promise.all(Array.from({ length: 150 }, () => call('PUT', { 'circlet-ttl': '5' }, 'v')));
      await call('PUT', METADATA, 'stays');
      await gateways.wait(6_000);
      const read = await call('GET');
      expect(read.text).toBe('stays');
      await call('PUT', read.context, 'next');
      expect((await call('GET')).text).toBe('next');
    });
    expect(largest.head).toBeLessThan(HEAD_BYTES_MAX);
  });
});

describe('Circlet-Sequence', () => {
  // @rule 2
  it('a higher sequence number is applied, the same one is a retry, and a lower one or different content is rejected', async () => {
    const { call, runUntilDone } = cluster(1);
    await runUntilDone(async () => {
      const first = await call('PUT', sequenced('a', 1), 'one');
      const second = { ...first.context, ...sequenced('a', 2) };
      for (const via of ['p', 'q']) expect((await call('PUT', second, 'two', via)).status).toBe(204);
      expect(await call('PUT', second, 'other')).toMatchObject({ status: 422, code: 'idempotency_mismatch' });
      expect(await call('PUT', sequenced('a', 1), 'one')).toMatchObject({
        status: 409,
        code: 'sequence_passed',
      });
      // Another writer replaces the value. The retry then changes nothing, and different content is still
      // detected.
      await call('PUT', { ...(await call('GET')).context, ...sequenced('b', 1) }, 'three');
      expect((await call('PUT', second, 'two')).status).toBe(204);
      expect((await call('PUT', second, 'other')).status).toBe(422);
      expect(await call('GET')).toMatchObject({ status: 200, text: 'three' });
    });
  });

  it('a writer that restarts its sequence is rejected, with or without a context or a condition', async () => {
    const { call, runUntilDone } = cluster(1);
    await runUntilDone(async () => {
      for (let n = 1; n <= 4; n++)
        await call('PUT', { ...(await call('GET')).context, ...sequenced('a', n) }, `${n}`);
      const { context, headers } = await call('GET');
      for (const more of [{}, context, { ...context, 'if-match': headers.get('etag') ?? '' }])
        expect((await call('PUT', { ...more, ...sequenced('a', 1) }, 'anew')).code).toBe('sequence_passed');
    });
  });

  it('a sequenced put replaces only what its context covers, so two blind puts of one writer are siblings', async () => {
    const { call, runUntilDone } = cluster(1);
    await runUntilDone(async () => {
      for (const n of [1, 2]) await call('PUT', sequenced('a', n), `${n}`);
      expect((await call('GET')).status).toBe(300);
    });
  });

  it('puts and deletes in a batch take their sequence number from the field `sequence`', async () => {
    const { call, runUntilDone } = cluster(1);
    await runUntilDone(async () => {
      const { context } = await call('PUT', sequenced('a', 1), 'one');
      const target = { bucket: 'b', key: 'k', idempotencyKey: 'writer-a' };
      const operations = [
        { ...target, op: 'delete', sequence: 2, context: context['circlet-context'] },
        { ...target, op: 'put', sequence: 1, valueBase64: '' },
        { ...target, op: 'put', sequence: 3, valueBase64: '' },
      ];
      const { results } = JSON.parse(
        (await call('POST', {}, JSON.stringify({ operations }), 'p', '/v1/batch')).text,
      );
      expect(results).toMatchObject([{ status: 204 }, { status: 409 }, { status: 204 }]);
    });
  });
});

describe.each([
  ['a sequenced write', (n: number) => ({ idempotencyKey: 'writer', sequence: n })],
  ['a write without an Idempotency-Key', () => ({})],
])('duplicate attempts of %s', (_, identify) => {
  // @rule 1
  it('a superseded write stays dead when the lead of its first attempt returns a hundred writes later', () => {
    const story = new Story({ seed: 1, storage: 4 });
    const { world } = story;
    const { lead } = story.preferences(story.key);
    // The lead commits a dot and crashes before it replies, so a second lead mints another dot for the write.
    world.crashOn(lead, { kind: 'lead' }, 'afterCommit');
    let context = story.written(story.put('p', 'twice', identify(0)));
    expect(story.holds(lead)).toEqual(['twice']);
    for (let n = 1; n <= 100; n++) {
      // On a busy key a write is read before it is known to be single-attempt, so clear that flag.
      const writes = context.writes.map((seen) => ({ ...seen, singleAttempt: false }));
      context = story.written(story.put('p', `${n}`, { context: { ...context, writes }, ...identify(n) }));
    }
    expect(context.writes.length).toBeLessThan(5);
    world.start(lead);
    story.untilDrained();
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['100']);
  });
});

describe('expired siblings', () => {
  it.each([
    ['number', 40, 10],
    ['bytes', 16, 512_000],
  ])(
    'expired siblings do not count towards the limit on the %s of siblings, and a write removes them from every replica',
    (_, count, bytes) => {
      const story = new Story({
        seed: 1,
        storage: 3,
        siblingsMax: count,
        skew: () => ({ monoMs: 0, wallMs: 1.8e12 }),
      });
      const put = () => story.put('p', 'x'.repeat(bytes), { ttlSeconds: 1, w: 3 });
      for (let i = 0; i < count; i++) story.written(put());
      expect(story.failed(put()).code).toBe('too_many_siblings');
      story.world.run(1_000);
      story.written(put());
      expect(story.owners.map((owner) => story.stateAt(owner)?.siblings.length)).toEqual([1, 1, 1]);
    },
  );

  it('a write keeps many siblings that are about to expire', () => {
    const story = new Story({ seed: 1, storage: 3, skew: () => ({ monoMs: 0, wallMs: 1.8e12 }) });
    for (let i = 0; i < 40; i++) story.written(story.put('p', 'brief', { ttlSeconds: 5, w: 3 }));
    story.written(story.put('p', 'lasting', { w: 3 }));
    expect(story.holds(story.A)).toHaveLength(41);
  });

  it('a write keeps the latest expired sibling if an older value is live, because under last-write-wins it hides that value', () => {
    const story = new Story({
      seed: 1,
      storage: 3,
      siblingsMax: 3,
      skew: () => ({ monoMs: 0, wallMs: 1.8e12 }),
    });
    story.written(story.put('p', 'older'));
    for (let i = 1; i <= 34; i++) {
      story.written(story.put('p', `${i}`, { ttlSeconds: 1, w: 3 }));
      story.world.run(2_000);
    }
    for (const owner of story.owners) expect(story.holds(owner)).toEqual(['33', '34', 'older']);
  });

  // @rule 21
  it("a sibling is not removed as expired if only the lead's clock, or only the new write's timestamp, is past its expiry", () => {
    for (const [leadAheadMs, waitMs] of [
      [3_600_000, 0],
      [-3_600_000, 120_000],
    ] as const) {
      const story = new Story({
        seed: 1,
        storage: 3,
        skew: () => ({ monoMs: 0, wallMs: 1.8e12 + leadAheadMs }),
      });
      story.written(story.put('p', 'X', { ttlSeconds: 60 }));
      story.world.run(waitMs);
      story.written(story.put('p', 'Y', { w: 3 }));
      expect(story.holds(story.A)).toEqual(['X', 'Y']);
    }
  });
});
