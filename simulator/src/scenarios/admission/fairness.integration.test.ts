// @rule 58
// A flood beside a quiet application. A node writes 1,000 entries a second, so a request on an idle cluster takes about 5 ms.

import type { Grant, LockAction, LockResult } from '@circlet/coordinator/core/locks/contract.ts';
import { describe, expect, it } from 'vitest';
import { idOf } from '../locks/lock-story.ts';
import { Machines } from '../slow-nodes/machines.ts';
import type { Story } from '../story.ts';
import {
  acquire,
  Application,
  clusterOf,
  get,
  increment,
  overwrite,
  put,
  putWith,
  type Send,
  transaction,
} from './application.ts';

const PLACES = 500;
const cluster = (options = {}) => clusterOf(1_000, 1, { requestsMax: PLACES, ...options });

/** Sends 30 requests a second, and has done so for a while. */
function quietIn(story: Story, options: Application['options'] = { bucket: 'quiet' }) {
  const quiet = new Application(story, options).every(100, put).every(100, increment()).every(100, get);
  story.world.run(2_500);
  quiet.forget();
  return quiet;
}

/** Acquires a lock, and returns the request that renews it. */
function leaseOf(app: Application, name: string, ttlSeconds: number): Send {
  const { story } = app;
  const send = (action: LockAction, done: (result: LockResult) => void) => {
    const request = { caller: app.options.caller, key: app.atomicKey(name), action, atMs: story.wallMs };
    story.world.submitLock('p', request, ({ result }) => done(result));
  };
  const terms = { ttlSeconds, value: undefined };
  const atOnce = { isRepeatable: true, waitMs: 0, takesShortLease: false, reserveMs: undefined };
  let grant: LockResult | undefined;
  send(
    { kind: 'acquire', contender: idOf('a', ttlSeconds), ...atOnce, ...terms },
    (result) => (grant = result),
  );
  story.world.until(() => grant !== undefined, 300);
  const { holder } = grant as Grant;
  return (_app, _via, done) =>
    send({ kind: 'renew', holder, ...terms }, ({ kind }) => done(kind === 'granted' ? 'ok' : kind));
}

describe('beside a flood that one slower node cannot follow', () => {
  it('twelve leases are all renewed, whichever node leads them', () => {
    const story = clusterOf((node) => (node === 'n2' ? 400 : 800), 1);
    const jobs = new Application(story, { caller: 'jobs', bucket: 'jobs' });
    for (let i = 0; i < 12; i++) jobs.every(2_000, leaseOf(jobs, `job ${i}`, 6));
    new Application(story, { caller: 'events', bucket: 'events' }).flood(400, put);
    story.world.run(9_500);
    expect(jobs.counts).toEqual({ ok: 4 * 12 });
  });

  it("puts that need that node pass the flood's copies there, although its window stays full", () => {
    const story = clusterOf((node) => (node === 'n2' ? 200 : 2_000), 1);
    new Application(story, { bucket: 'busy' }).every(3, put);
    story.world.run(2_000);
    const quiet = new Application(story, { bucket: 'quiet' });
    // The first is alone, and passes the windows anyway.
    for (let i = 0; i < 2; i++) quiet.send(putWith({ w: 3 }));
    story.world.run(2_500);
    expect(quiet.counts).toEqual({ ok: 2 });
    expect(quiet.percentileMs(1)).toBeLessThan(1_000);
  });
});

it('an application keeps its rate of overwrites when it also reads a second bucket', () => {
  const [one = 0, two = 0] = ['events', 'settings'].map((bucket) => {
    const story = clusterOf(2_000, 5);
    new Application(story, { bucket }).every(500, get);
    const app = new Application(story, { bucket: 'events' }).every(500, put);
    story.world.run(2_000);
    app.flood(128, putWith({ isLww: true }));
    story.world.run(1_500);
    app.forget();
    story.world.run(2_000);
    return app.served / 2;
  });
  expect(one).toBeGreaterThan(1_300);
  expect(two / one).toBeGreaterThan(0.95);
});

describe('where CPU is the limit', () => {
  const machines = () => new Machines({ coordinators: 1, zones: 1 }, { iops: 1e6, syncMs: 0.5, core: 0.5 });
  const rateOf = (story: Story, ...floods: Application[]) => {
    story.world.run(1_200);
    for (const flood of floods) flood.forget();
    story.world.run(1_000);
    return floods.reduce((sum, { served }) => sum + served, 0);
  };

  it('a quiet application keeps the queues of a flood short, for as long as it sends', () => {
    const story = machines();
    const quiet = new Application(story, { bucket: 'quiet' }).every(100, put);
    story.world.run(2_000);
    const idleMs = quiet.percentileMs(0.5);
    const flood = new Application(story, { bucket: 'busy' }).flood(256, put);
    quiet.forget();
    const beside = rateOf(story, flood);
    expect(quiet.percentileMs(0.5)).toBeLessThan(5 * idleMs);
    quiet.stop();
    expect(beside / rateOf(story, flood)).toSatisfy((share: number) => share > 0.7 && share < 0.98);
  });
});

describe('beside a flood in another bucket', () => {
  it.each<[string, number, Send]>([
    ['puts', 400, put],
    ['more puts than there are places', 2 * PLACES, put],
    ['increments of one counter', 400, increment('counter')],
    ['overwrites of one key', 400, overwrite],
    ['orders of one item', 400, transaction(3, 'item')],
    ['transactions of 12 keys', 100, transaction(12)],
    ['requests that would wait for a lock', 400, acquire],
  ])('no quiet request fails or queues behind %s', (_, clients, send) => {
    const story = cluster();
    const quiet = quietIn(story);
    const busy = new Application(story, { bucket: 'busy' }).flood(clients, send);
    story.world.run(2_000);
    expect(quiet.failures).toEqual({});
    expect(quiet.served).toBeGreaterThan(50);
    expect(quiet.percentileMs(0.5)).toBeLessThan(150);
    expect(quiet.percentileMs(0.95)).toBeLessThan(450);
    expect(busy.served).toBeGreaterThan(0);
    expect({ ...busy.failures, overloaded: 0 }).toEqual({ overloaded: 0 });
  });

  it('six clients, which are not a quiet application, do not queue behind puts', () => {
    const story = cluster();
    const few = new Application(story, { bucket: 'few' }).flood(6, put);
    new Application(story, { bucket: 'busy' }).flood(400, put);
    story.world.run(2_000);
    few.forget();
    story.world.run(2_000);
    expect(few.percentileMs(0.5)).toBeLessThan(150);
  });

  it('the increments of two clients stay fast beside a lasting flood over 20 buckets', () => {
    const story = cluster();
    const quiet = new Application(story, { bucket: 'quiet' }).flood(2, increment());
    story.world.run(1_000);
    for (let i = 0; i < 20; i++) new Application(story, { bucket: `customer ${i}` }).flood(20, put);
    // By then, the coordinator has forgotten the heartbeats of the idle cluster.
    story.world.run(11_000);
    quiet.forget();
    story.world.run(3_000);
    expect(quiet.failures).toEqual({});
    expect(quiet.percentileMs(0.5)).toBeLessThan(150);
  });

  it('a large value takes the room of many small ones at its owners', () => {
    const story = clusterOf(100, 1, { smallBytesMax: 16 * 1024 });
    const quiet = new Application(story, { bucket: 'quiet' }).every(200, put);
    story.world.run(2_000);
    new Application(story, { bucket: 'busy' }).flood(40, putWith({}, 'v'.repeat(130_000)));
    quiet.forget();
    story.world.run(1_500);
    expect(quiet.percentileMs(0.5)).toBeLessThan(150);
  });

  it('a quiet put is served while small puts fill --bytes-max', () => {
    const story = cluster({ bytesMax: 100_000, smallBytesMax: 16 * 1024 });
    const busy = new Application(story, { bucket: 'busy' }).flood(300, putWith({}, 'v'.repeat(8_000)));
    const quiet = new Application(story, { bucket: 'quiet' });
    story.world.run(2);
    quiet.send(putWith({}, 'v'.repeat(6_000)));
    story.world.run(500);
    expect(busy.failures['overloaded']).toBeGreaterThan(100);
    expect(quiet.counts).toEqual({ ok: 1 });
  });

  it('a burst is held back from its first moment', () => {
    const story = cluster();
    const quiet = new Application(story, { bucket: 'quiet' });
    quiet.send(put);
    story.world.run(100);
    const busy = new Application(story, { bucket: 'busy' });
    for (let i = 0; i < 400; i++) busy.send(put);
    story.world.run(2);
    quiet.send(put);
    story.world.run(1_000);
    expect(quiet.counts).toEqual({ ok: 2 });
    expect(quiet.percentileMs(1)).toBeLessThan(100);
  });

  it.each([
    ['both use three coordinators', ['p', 'q', 'r'], ['p', 'q', 'r'], 450],
    ['the flood uses another coordinator', ['p'], ['q'], 150],
  ])('a quiet request does not queue behind puts if %s', (_, busyVia, quietVia, msMax) => {
    const story = cluster({ coordinators: 3, requestsMax: 2_000 });
    const quiet = quietIn(story, { bucket: 'quiet', via: quietVia });
    new Application(story, { bucket: 'busy', via: busyVia }).flood(1_200, put);
    story.world.run(3_000);
    expect(quiet.failures).toEqual({});
    expect(quiet.percentileMs(0.5)).toBeLessThan(msMax);
  });
});

describe('while an owner restarts', () => {
  it('a quiet put that needs it waits for it, although a flood holds all places', () => {
    const story = cluster();
    quietIn(story);
    const busy = new Application(story, { bucket: 'busy' }).flood(PLACES, put);
    story.world.run(500);
    story.world.crash('n1');
    story.world.run(300);
    const quiet = new Application(story, { bucket: 'quiet' });
    quiet.send(putWith({ w: 3 }));
    busy.stop();
    story.world.start('n1');
    story.world.run(3_000);
    expect(quiet.counts).toEqual({ ok: 1 });
  });

  it('a flood that needs it leaves places for the other requests of its bucket', () => {
    const story = cluster();
    quietIn(story);
    const busy = new Application(story, { bucket: 'busy' }).flood(PLACES, putWith({ w: 3 }));
    story.world.run(1_000);
    story.world.crash('n1');
    story.world.run(1_000);
    busy.stop();
    const others = new Application(story, { bucket: 'busy' });
    for (let i = 0; i < PLACES / 5; i++) others.send(put);
    story.world.run(500);
    expect(others.counts).toEqual({ ok: PLACES / 5 });
  });
});

describe('when frames are lost', () => {
  it('requests that fill the windows and get no reply hold up the others for only about a second', () => {
    const story = cluster();
    quietIn(story);
    story.world.tap({ from: 'p', kind: 'merge', where: (_, { bytes }) => bytes.length > 100_000 }, 'drop');
    const busy = new Application(story, { bucket: 'busy' });
    for (let i = 0; i < 2; i++) busy.send(putWith({}, 'v'.repeat(500_000)));
    story.world.run(1_300);
    const other = new Application(story, { bucket: 'other' });
    for (let i = 0; i < 20; i++) other.send(put);
    story.world.run(200);
    expect(other.counts).toEqual({ ok: 20 });
  });

  it('a large put that waits for a lost frame holds up no other for long', () => {
    const story = cluster({ smallBytesMax: 16 * 1024 });
    const large = putWith({}, 'v'.repeat(400_000));
    quietIn(story);
    const busy = new Application(story, { bucket: 'busy' }).flood(4, put);
    story.world.run(1_000);
    const lost = story.world.tap(
      { from: 'p', where: (_, { bytes }) => bytes.length > 100_000, times: 1 },
      'drop',
    );
    busy.send(large);
    story.world.run(100);
    expect(lost.frames).toHaveLength(1);
    const other = new Application(story, { bucket: 'other' });
    other.send(large);
    story.world.run(800);
    expect(other.counts).toEqual({ ok: 1 });
  });
});

describe('two floods', () => {
  it('a caller gets half of the cluster beside one with eight buckets and eight times the clients', () => {
    const story = cluster({ requestsMax: 2_000 });
    const one = new Application(story, { caller: 'a', bucket: 'a' }).flood(150, put);
    const many = '12345678'
      .split('')
      .map((bucket) => new Application(story, { caller: 'b', bucket }).flood(150, put));
    story.world.run(3_000);
    const others = many.reduce((sum, { served }) => sum + served, 0);
    expect(one.served / others).toBeCloseTo(1, 0);
  });

  it('a transaction of 12 keys takes the turns of dozens of puts', () => {
    const story = cluster({ requestsMax: 2_000 });
    const heavy = new Application(story, { caller: 'a', bucket: 'a' }).flood(30, transaction(12));
    const light = new Application(story, { caller: 'b', bucket: 'b' }).flood(300, put);
    story.world.run(1_500);
    for (const app of [heavy, light]) app.forget();
    story.world.run(3_000);
    expect(light.served / heavy.served).toSatisfy((ratio: number) => ratio > 15 && ratio < 75);
  });

  it('when the places run out, the flood that holds most gives them up', () => {
    const story = cluster();
    const first = new Application(story, { caller: 'a', bucket: 'a' });
    const second = quietIn(story, { caller: 'b', bucket: 'b' });
    first.flood(PLACES, put);
    story.world.run(100);
    second.flood(PLACES / 3, put);
    story.world.run(1_500);
    expect(second.failures).toEqual({});
    expect(first.failures['overloaded']).toBeGreaterThan(100);
  });

  it('a caller that holds most gives up places, even if each of its requests is for another bucket', () => {
    const story = cluster();
    const first = new Application(story, { caller: 'a', bucket: 'a' });
    const second = quietIn(story, { caller: 'b', bucket: 'b' });
    let buckets = 0;
    first.flood(PLACES, (_, via, done) =>
      put(new Application(story, { caller: 'a', bucket: `${buckets++}` }), via, done),
    );
    story.world.run(100);
    second.flood(PLACES / 3, put);
    story.world.run(500);
    expect(second.failures).toEqual({});
    expect(first.failures['overloaded']).toBeGreaterThan(50);
  });
});

describe('in one bucket', () => {
  it.each<[string, Send]>([
    ['overwrites of one key', overwrite],
    ['increments of one counter', increment('counter')],
    ['orders of one item', transaction(0, 'item', 'shelf')],
  ])('more %s than there are places hold up no other key', (_, send) => {
    const story = cluster({ requestsMax: 1_000 });
    const others = quietIn(story, { bucket: 'shop' }).every(100, transaction(2));
    new Application(story, { bucket: 'shop' }).flood(1_500, send);
    story.world.run(100);
    others.forget();
    story.world.run(2_000);
    expect(others.failures).toEqual({});
    expect(others.percentileMs(0.5)).toBeLessThan(400);
  });

  it('orders that wait for a bestseller hold up their other item only while their own group runs', () => {
    const story = cluster();
    const others = new Application(story, { bucket: 'shop' }).every(100, transaction(1, 'other'));
    const orders = new Application(story, { bucket: 'shop' }).flood(300, transaction(1, 'best'));
    orders.flood(1, transaction(1, 'best', 'other'));
    story.world.run(4_000);
    expect(others.failures).toEqual({});
    // A group takes up to about two thirds of an order's time in the queue.
    expect(others.percentileMs(1)).toBeLessThan((3 / 4) * orders.percentileMs(0.5));
  });

  it("a lock is renewed at once beside its own application's flood", () => {
    const story = cluster();
    const app = new Application(story, { caller: 'a', bucket: 'jobs' });
    const renew = leaseOf(app, 'lock', 600);
    app.flood(2 * PLACES, put);
    story.world.run(1_000);
    const renewals = new Application(story, app.options).every(300, renew);
    story.world.run(1_800);
    expect(renewals.counts).toEqual({ ok: 5 });
    expect(renewals.percentileMs(1)).toBeLessThan(300);
  });
});

describe('a request that waits', () => {
  it('is refused within its timeout, and is not applied', () => {
    const story = clusterOf(100, 1);
    quietIn(story);
    const busy = new Application(story, { bucket: 'busy' }).flood(600, put);
    const key = busy.key('late');
    const sentMs = story.world.nowMs;
    expect(story.failed(story.put('p', 'v', { key, timeoutMs: 900 }))).toMatchObject({
      code: 'overloaded',
      outcome: 'none',
    });
    expect(story.world.nowMs - sentMs).toBeLessThan(0.8 * 900);
    busy.stop();
    story.world.run(6_000);
    expect(story.found(story.get('p', { key, r: 3 })).values).toEqual([]);
  });
});
