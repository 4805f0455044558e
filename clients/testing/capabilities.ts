import { drop, edit, type Fault, loseResponse, respond } from '@circlet/cluster/testing/fault-proxy.ts';
import { expect } from 'vitest';
import { all, range } from '../../client/testing/helpers.ts';
import {
  ATOMIC,
  expectFailure,
  FORBIDDEN,
  LISTED_KEYS,
  NO_VALUE,
  ODD_KEY,
  ONE,
  problem,
  type SCENARIOS,
  soon,
  tokenOf,
  untilEvent,
  whileAway,
} from './scenarios.ts';
import { EXPIRY } from './expiry.ts';
import { MANY } from './many.ts';
import { TRANSACTIONS } from './transactions.ts';

const REFUSED = { code: 'precondition_failed', unknown: false };
const INVALID = { code: 'invalid_parameter' };
const KINDS = [false, true];

type Version = Record<'etag' | 'revision', string>;

/** Each title begins with a row of the table in docs/reference/clients.md. */
export const CAPABILITIES: typeof SCENARIOS = {
  async 'Get, set, touch and delete: values are set, replaced, touched and deleted'({ call, proxy }) {
    for (const atomic of [false, true]) {
      expect(await call('get', { atomic })).toBeNull();
      expect(await call('touch', { atomic, ttl: 60 })).toBe(false);
      for (const value of [1, 2]) await call('set', { atomic, value, ttl: 1000 });
      expect(await call('get', { atomic })).toBe(2);
      expect(await call('ttl', { atomic })).toBeCloseTo(1000, -2);
      expect(await call('touch', { atomic, ttl: 5000 })).toBe(true);
      expect(await call('ttl', { atomic })).toBeCloseTo(5000, -2);
      expect(await call('delete', { atomic })).toBe(true);
      expect(await call('delete', { atomic })).toBe(false);
      await call('add', { atomic, value: [3] });
      expect(await call('get', { atomic })).toEqual([3]);
    }
    expect(new Set(proxy.seen.map(({ headers }) => headers.authorization))).toEqual(
      new Set(['Bearer secret']),
    );
  },

  async 'Update, and merge siblings: siblings are a conflict unless they are equal or merged'({
    call,
    direct,
    bucket,
  }) {
    for (const _ of range(2)) await direct.raw.put(bucket, 'k', '[1]');
    expect(await call('get')).toEqual([1]);
    await direct.raw.put(bucket, 'k', '[2]');
    await expectFailure(call('get'), { code: 'conflict' });
    expect(await call('items', { merge: true })).toEqual([['k', [1, 2]]]);
    await call('add', { merge: true, value: [3] });
    expect(await call('get')).toEqual([1, 2, 3]);
    await call('delete');
    await direct.raw.put(bucket, 'k', '[4]');
    await expectFailure(call('get'), { code: 'conflict' });
    expect(await call('get', { merge: true })).toEqual([4]);
  },

  async 'Compare and set or delete: compare-and-set tells its own lost attempt from a rival'({
    call,
    proxy,
    direct,
    bucket,
  }) {
    const rival: Fault = (forward) => direct.atomic(bucket).set('k', [7]).then(forward);
    proxy.failNext('PUT', loseResponse, rival, drop, rival, rival);
    expect(await call('swap', ONE)).toBe(true);
    expect(await call('swap', ONE)).toBe(false);
    await direct.atomic(bucket).delete('k');
    expect(await call('add', { atomic: true, value: [8] })).toEqual([7, 8]);
    proxy.failNext('DELETE', rival);
    expect(await call('remove', ATOMIC)).toBe(false);
    expect(await call('remove', ATOMIC)).toBe(true);
  },

  async 'List a range of keys: a listing follows its pages and bounds'({ call }) {
    const bucket = 'listed';
    expect(await call('keys', { bucket })).toEqual(LISTED_KEYS);
    const bounds = { start: 'day 1001', end: 'day 1003', reverse: true };
    expect(await call('keys', { bucket, range: bounds })).toEqual(['day 1002', 'day 1001']);
  },

  async 'List a range of keys: values that cannot be read are reported, and do not count for the limit'({
    call,
    begin,
    direct,
    bucket,
  }) {
    for (const atomic of KINDS) {
      for (const [key, text] of Object.entries({ a: '1', b: 'no JSON', c: 'no JSON', d: '1', e: '1' }))
        await direct.raw.put(bucket, key, text, { atomic });
      await expectFailure(call('items', { atomic }), { code: 'invalid_value' });
      const listing = begin('readable', { atomic, range: { limit: 2 } });
      expect(await listing.done).toEqual(['a', 'd']);
      expect(listing.events).toEqual([
        ['b', 'invalid_value'],
        ['c', 'invalid_value'],
      ]);
    }
    await direct.raw.put(bucket, 'd', '2');
    await direct.atomic(bucket).set('e', { name: 'Ada' });
    for (const [given, code] of [
      [{}, 'conflict'],
      [{ atomic: true, schema: true }, 'invalid_value'],
    ] as const) {
      const listing = begin('readable', { ...given, range: { start: 'd' } });
      expect([await listing.done, listing.events]).toEqual([['e'], [['d', code]]]);
    }
  },

  async 'List a range of keys: a page that fails is not skipped like a value'({ begin, proxy }) {
    proxy.next(undefined, FORBIDDEN);
    const listing = begin('readable', { bucket: 'listed' });
    await expectFailure(listing.done, { code: 'forbidden' });
    expect(listing.events).toEqual([]);
  },

  async 'Hold a lock: a lock is acquired and released twice although responses are lost'({
    call,
    begin,
    proxy,
  }) {
    for (const _ of range(2)) {
      proxy.next(loseResponse);
      const lock = begin('lock', { atomic: true, ttl: 600, wait: 30 });
      await tokenOf(lock);
      proxy.next(loseResponse);
      await call('unlock');
      expect(await lock.done).toBeNull();
    }
  },

  async 'Ask whether a key exists: a value of 0 counts'({ call }) {
    for (const atomic of KINDS) {
      expect(await call('has', { atomic })).toBe(false);
      await call('set', { atomic, value: 0 });
      expect(await call('has', { atomic })).toBe(true);
    }
  },

  async 'Update without a change: it returns the value, and only reads'({ call, proxy }) {
    for (const atomic of KINDS) {
      expect(await call('keep', { atomic })).toBeNull();
      await call('set', { atomic, value: [1] });
      expect(await call('keep', { atomic })).toEqual([1]);
    }
    expect(proxy.sent('PUT')).toHaveLength(2);
  },

  async 'Get, set and delete many keys: atomic keys are read also through a proxy that refuses batches'({
    call,
    proxy,
  }) {
    await call('set', ONE);
    proxy.fault = ({ path }) => (path === '/v1/batch' ? respond(405) : undefined);
    expect(await call('getMany', { ...ATOMIC, keys: ['k', 'missing'] })).toEqual({ k: 1 });
  },

  async 'Get, set and delete many keys: an atomic key that times out in every batch is read alone'({
    call,
    proxy,
  }) {
    await call('set', ONE);
    const timeout = { type: 'urn:circlet:problem:timeout', code: 'timeout', status: 504, detail: 'Made up.' };
    const timesOut = edit(() => ({ results: [{ status: 504, problem: timeout }] }));
    proxy.fault = ({ path }) => (path === '/v1/batch' ? timesOut : undefined);
    expect(await call('getMany', { ...ATOMIC, keys: ['k'] })).toEqual({ k: 1 });
  },

  async 'Get, set and delete many keys: atomic keys are read alone if there is no room for their batch'({
    call,
    proxy,
  }) {
    await call('set', ONE);
    proxy.fault = ({ path }) => (path === '/v1/batch' ? problem(429, 'overloaded', {}) : undefined);
    expect(await call('getMany', { ...ATOMIC, keys: ['k', 'missing'] })).toEqual({ k: 1 });
    expect(proxy.sent('POST')).toHaveLength(1);
  },

  async "Get, set and delete many keys: a batch that exceeds the token's rate is sent again whole"({
    call,
    proxy,
  }) {
    await call('set', ONE);
    proxy.next(problem(429, 'overloaded', { reason: 'rate' }));
    expect(await call('getMany', { ...ATOMIC, keys: ['k', 'missing'] })).toEqual({ k: 1 });
    expect(proxy.sent('POST')).toHaveLength(2);
  },

  async 'Get, set and delete many keys: other keys stay'({ call }) {
    const keys = ['k', ODD_KEY, 'gone'];
    for (const atomic of KINDS) {
      for (const value of [1, 2]) await call('setMany', { atomic, keys, value, ttl: 1000 });
      await call('deleteMany', { atomic, keys: ['gone', 'missing', 'gone'] });
      expect(await call('getMany', { atomic, keys })).toEqual({ k: 2, [ODD_KEY]: 2 });
      expect(await call('ttl', { atomic })).toBeCloseTo(1000, -2);
    }
  },

  async 'Delete a prefix or a bucket: other keys stay, and an empty prefix is refused'({ call }) {
    for (const atomic of KINDS)
      await call('setMany', { atomic, keys: ['a+/1', 'a+/2', 'a /1', 'a+'], value: 1 });
    for (const atomic of KINDS) {
      await expectFailure(call('deleteAll', { atomic, range: { prefix: '' } }), INVALID);
      expect(await call('deleteAll', { atomic, range: { prefix: 'a+/' } })).toBe(2);
      expect(await call('keys', { atomic })).toEqual(['a /1', 'a+']);
      expect(await call('deleteAll', { atomic })).toBe(2);
      expect(await call('keys', { atomic })).toEqual([]);
    }
  },

  async 'Delete a prefix or a bucket: a failure after the first batch says that keys are gone'({
    call,
    proxy,
    direct,
    bucket,
  }) {
    await direct.atomic(bucket).setMany([...range(256), 'last'].map((key) => [String(key), 1] as const));
    proxy.fault = ({ path }) => (path.endsWith('/last') ? FORBIDDEN : undefined);
    await expectFailure(call('deleteAll', { atomic: true, deadline: 120 }), {
      code: 'batch_failed',
      unknown: true,
    });
    expect(await all(direct.atomic(bucket).keys())).toEqual(['last']);
  },

  async 'Write only if the key exists or is absent: a refusal changes nothing'({ call }) {
    await expectFailure(call('patch', { ...ONE, if: 'exists' }), REFUSED);
    await expectFailure(call('set', { ...ONE, if: 'exists' }), REFUSED);
    await call('set', { atomic: true, value: 2, if: 'absent' });
    await call('set', { atomic: true, value: 3, if: 'exists' });
    await expectFailure(call('set', { atomic: true, value: 4, if: 'absent' }), REFUSED);
    expect(await call('get', ATOMIC)).toBe(3);
  },

  async 'See revisions: writes, reads and listings agree'({ call, direct, bucket }) {
    for (const op of ['put', 'patch'] as const) {
      const written = await call(op, { atomic: true, value: {} });
      const stored = await direct.atomic(bucket).getEntry('k');
      const version = { etag: stored?.etag, revision: String(stored?.revision) };
      expect([written, await call('entry', ATOMIC), await call('entries', ATOMIC)]).toMatchObject([
        version,
        version,
        [version],
      ]);
    }
  },

  async 'Write only at a revision or ETag: an earlier one is refused'({ call, proxy }) {
    for (const field of ['revision', 'etag'] as const) {
      const given = { atomic: true, value: {}, ttl: 1000 };
      const stale = ((await call('put', given)) as Version)[field];
      const present = async () => ((await call('entry', ATOMIC)) as Version)[field];
      proxy.failNext('PUT', loseResponse);
      for (const op of ['set', 'patch', 'touch'] as const) {
        await call(op, { ...given, if: await present() });
        await expectFailure(call(op, { ...given, if: stale }), REFUSED);
      }
      expect(await call('remove', { atomic: true, if: stale })).toBe(false);
      expect(await call('remove', { atomic: true, if: await present() })).toBe(true);
    }
  },

  async 'Increment and patch: they create a missing key'({ call }) {
    expect(await call('increment', { ...ONE, key: 'count' })).toBe(1);
    await call('patch', ONE);
    expect(await call('get', ATOMIC)).toEqual({ field: 1 });
  },

  async 'Increment and patch: with a schema, a patch creates no key, and an increment does'({
    call,
    direct,
    bucket,
  }) {
    const given = { ...ONE, schema: true };
    await expectFailure(call('patch', given), NO_VALUE);
    expect(await call('has', ATOMIC)).toBe(false);
    const { etag } = await direct.atomic(bucket).set('k', { name: 'Ada' });
    await expectFailure(call('patch', { ...given, ttl: 1000 }), INVALID);
    await call('patch', given);
    expect(await call('get', ATOMIC)).toEqual({ name: 'Ada', field: 1 });
    const stale = { ...REFUSED, message: expect.not.stringContaining('no value') };
    await expectFailure(call('patch', { ...given, if: etag }), stale);
    expect(await call('increment', { ...given, key: 'count' })).toBe(1);
  },

  async 'Take a value: neither a rival nor a lost response loses it'({ call, proxy, direct, bucket }) {
    await call('set', ONE);
    proxy.failNext('DELETE', (forward) => direct.atomic(bucket).set('k', 2).then(forward), loseResponse);
    expect(await call('take', ATOMIC)).toBe(2);
    expect(await call('take', ATOMIC)).toBeNull();
  },

  async 'See the exact expiry: it is right to the millisecond'({ call, direct, bucket }) {
    for (const atomic of KINDS) {
      await call('set', { atomic, value: 1, ttl: 1000 });
      const { siblings } = await direct.raw.get(bucket, 'k', { atomic });
      const entry = { expiresAt: Date.parse(siblings[0]?.expiresAt ?? '') };
      expect([await call('entry', { atomic }), await call('entries', { atomic })]).toMatchObject([
        entry,
        [entry],
      ]);
      await call('set', { atomic, value: 1 });
      expect(await call('entry', { atomic })).toMatchObject({ expiresAt: 0 });
    }
  },

  async 'Store a content type and metadata: text cannot become a header'({ call }) {
    const labels = { contentType: 'application/ld+json', meta: { city: 'Zürich' } };
    for (const atomic of KINDS) {
      await call('set', { atomic, value: 1, ...labels });
      expect([await call('entry', { atomic }), await call('entries', { atomic })]).toMatchObject([
        labels,
        [labels],
      ]);
    }
    await expectFailure(call('set', { value: 1, meta: { city: 'Bern\r\nCirclet-TTL: 1' } }), INVALID);
  },

  async 'Repeat a write from another process: it gets the first result'({ call }) {
    for (const _ of range(2)) {
      expect(await call('increment', { ...ONE, idempotencyKey: 'add' })).toBe(1);
      expect(await call('delete', { atomic: true, idempotencyKey: 'delete' })).toBe(true);
      await call('increment', ONE);
    }
    expect(await call('get', ATOMIC)).toBe(2);
  },

  async 'Choose a quorum: every request has it, and an update does not lower it'({ call, proxy }) {
    const quorum = { r: 'all', w: 'all', pr: 'one', pw: 'one', sloppy: false } as const;
    proxy.next(problem(504, 'timeout', { need: 3, got: 1, ownersDown: true }));
    for (const op of ['add', 'set', 'get', 'getMany', 'delete'] as const)
      await call(op, { quorum, merge: true, value: [1], keys: ['k'] });
    for (const { query } of proxy.seen)
      expect(Object.fromEntries(query)).toMatchObject({ ...quorum, sloppy: expect.stringMatching(/false/i) });
  },

  async 'List folders: they stand in order among the keys, and count for the limit'({ call }) {
    for (const atomic of KINDS) {
      await call('setMany', { atomic, keys: ['a', 'b/1', 'b/c/1', 'b/c/2', 'c'], value: 1 });
      expect(await call('folders', { atomic })).toEqual(['a', 'b/', 'c']);
      expect(await call('folders', { atomic, range: { prefix: 'b/' } })).toEqual(['b/1', 'b/c/']);
      expect(await call('folders', { atomic, range: { reverse: true, limit: 2 } })).toEqual(['c', 'b/']);
    }
  },

  async 'Watch, with the ETag: a change has the version of its write'({ begin, direct, bucket }) {
    const { etag, revision } = await direct.atomic(bucket).set('k', 1);
    await untilEvent(
      begin('follow', ATOMIC),
      expect.objectContaining({ value: 1, etag, revision: String(revision) }),
    );
  },

  async 'Resume a watch: it begins after the cursor'({ begin, proxy, direct, bucket }) {
    const first = begin('follow');
    await untilEvent(first, expect.stringMatching(/./));
    const cursor = first.events.find(Boolean) as string;
    await direct.bucket(bucket).set('k', 1);
    await untilEvent(begin('follow', { cursor }), expect.objectContaining({ value: 1 }));
    expect(proxy.seen.map(({ query }) => query.get('cursor'))).toContain(cursor);
    expect(first.events[0]).toBe('');
  },

  async 'Give a lock a value, and change it: the token stays'({ call, begin, proxy, direct, bucket }) {
    const lock = begin('lock', { atomic: true, ttl: 600, value: ODD_KEY });
    const token = await tokenOf(lock);
    expect(await direct.atomic(bucket).holder('k')).toEqual({ token, value: ODD_KEY });
    await expectFailure(call('setLockValue', { value: 'ü'.repeat(1501) }), INVALID);
    for (const value of ['ü'.repeat(1500), '']) {
      proxy.next(loseResponse);
      await call('setLockValue', { value });
      expect(await direct.atomic(bucket).holder('k')).toEqual({ token, value });
    }
    await direct.atomic(bucket).delete('k');
    await expectFailure(call('setLockValue', { value: 'late' }), { code: 'lock_lost' });
    await untilEvent(lock, 'lost');
    await Promise.all([call('unlock'), expectFailure(lock.done, { code: 'lock_lost' })]);
  },

  async 'Give a lock a value, and change it: a renewal makes up for a change that failed'({
    call,
    begin,
    proxy,
    direct,
    bucket,
  }) {
    const lock = begin('lock', ATOMIC);
    const token = await tokenOf(lock);
    proxy.fault = () => problem(400, 'bad_request', { outcome: 'none' });
    await expectFailure(call('setLockValue', { value: 'new' }), { code: 'bad_request' });
    proxy.next();
    await soon(async () => expect(await direct.atomic(bucket).holder('k')).toEqual({ token, value: 'new' }));
    await Promise.all([call('unlock'), lock.done]);
  },

  async 'See who holds a lock: a get and a refusal name the holder'({ call, direct, bucket }) {
    expect(await call('holder', ATOMIC)).toEqual([]);
    await using owner = await direct.atomic(bucket).lock('k', { value: 'secret', ttlSeconds: 600 });
    const holder = [String(owner.token), 'secret'];
    expect(await call('holder', ATOMIC)).toEqual(holder);
    const message = expect.not.stringContaining('secret');
    for (const wait of [0, 3])
      await expectFailure(call('lock', { atomic: true, wait }), { code: 'lock_held', holder, message });
  },

  async 'Watch who holds a lock: it yields each state once, also through an outage'({
    begin,
    proxy,
    direct,
    bucket,
  }) {
    const watch = begin('watchHolder', ATOMIC);
    await untilEvent(watch, []);
    const owner = await direct.atomic(bucket).lock('k', { value: 'a', ttlSeconds: 600 });
    const states = ['a', 'b'].map((value) => [String(owner.token), value]);
    await untilEvent(watch, states[0]);
    await owner.renew();
    await whileAway(proxy, () => owner.setValue('b'));
    await untilEvent(watch, states[1]);
    await owner.release();
    await soon(() => expect(watch.events).toEqual([[], ...states, []]));
    proxy.fault = () => FORBIDDEN;
    proxy.cut();
    await expectFailure(watch.done, { code: 'forbidden' });
  },

  async 'Call any other route: only a read is repeated after a lost response'({ call, proxy, bucket }) {
    const path = `/v1/kv/${bucket}/k?w=all`;
    proxy.next(loseResponse, loseResponse);
    await expectFailure(call('request', { method: 'PUT', path, value: '[1]' }), { unknown: true });
    expect(await call('request', { method: 'GET', path })).toEqual([200, '[1]']);
    expect(proxy.sent('PUT').map(({ query }) => String(query))).toEqual(['w=all']);
  },

  ...MANY,
  ...EXPIRY,
  ...TRANSACTIONS,
};
