// A coordinator prefers the replicas of its zone, but never at the price of an answer.
// @rule 46

import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import { AtomicCalls, increment } from '../atomic/atomic-story.ts';
import { keyNamed, type Story } from '../story.ts';
import { requestsOf } from './requests.ts';
import { costOf, inThreeZones } from './traffic.ts';

const ownerIn = ({ owners, world }: Story, zone: string) =>
  must(
    owners.find((name) => world.zoneOf(name) === zone),
    'each zone has an owner',
  );

/** Returns the latencies of puts and gets of one key in turn, a hundred a second. */
function latenciesOver(story: Story, seconds: number): readonly number[] {
  const calls = Array.from({ length: 100 * seconds }, (_, n) => {
    const call = n % 2 === 0 ? story.get('p') : story.put('p', 'V', { key: keyNamed(`k${n}`) });
    story.world.run(10);
    return call;
  });
  story.world.run(5_000);
  expect(calls.filter(({ response }) => response?.kind === 'failed')).toEqual([]);
  return calls.map(({ tookMs }) => tookMs);
}

describe('when the replica in the zone of the coordinator', () => {
  const FAULTS = {
    'is frozen': ({ world }: Story, node: string) => world.freeze(node),
    'is cut off': ({ world }: Story, node: string) => world.isolate(node),
    'is slow': ({ world }: Story, node: string) => world.slow(node, 50),
  };
  it.each(Object.entries(FAULTS))('%s, no request fails, and others soon take its place', (_, fault) => {
    const story = inThreeZones(3, { vnodes: 16 });
    story.written(story.put('p', 'V', { w: 3 }));
    latenciesOver(story, 2);
    fault(story, ownerIn(story, 'z1'));
    const latencies = latenciesOver(story, 8);
    expect(Math.max(...latencies)).toBeLessThan(600);
    expect(latencies.slice(-200).filter((ms) => ms > 10).length).toBeLessThanOrEqual(2);
  });
});

it('a frozen replica in the zone of the coordinator holds up only the writes that it would lead without zones', () => {
  const story = inThreeZones(3, { vnodes: 16 });
  latenciesOver(story, 2);
  story.world.freeze('n1');
  story.world.run(1);
  const puts = Array.from({ length: 20 }, (_, n) => {
    const key = keyNamed(`k${n}`);
    const call = story.put('p', 'V', { key });
    story.world.run(10);
    return { call, isLedByFrozen: story.preferences(key).lead === 'n1' };
  });
  story.settle();
  const others = puts.slice(3).filter(({ isLedByFrozen }) => !isLedByFrozen);
  expect(others.length).toBeGreaterThan(5);
  expect(others.filter(({ call }) => call.tookMs > 10)).toEqual([]);
});

it('short pauses of the replica in the zone of the coordinator send only the values of that moment across zones', () => {
  const story = inThreeZones(3, { vnodes: 16 });
  const { world } = story;
  const { put, get } = requestsOf(story, 'k');
  put(0);
  const { crossBytes } = costOf(story, 500, (n) => {
    if (n % 50 === 0) {
      world.freeze('n1');
      world.time.after(10, () => world.thaw('n1'));
    }
    get(0);
  });
  expect(crossBytes).toBeLessThan(1_000);
});

it('a slow replica in another zone does not slow gets', () => {
  const story = inThreeZones(3, { vnodes: 16 });
  story.written(story.put('p', 'V', { w: 3 }));
  story.world.slow(ownerIn(story, 'z2'), 50);
  latenciesOver(story, 5);
  expect(costOf(story, 100, () => story.found(story.get('p'))).ms).toBeLessThan(2.5);
});

it.each(['z1', 'z2', 'z3'])('gets in z1 repair a stale owner in %s', (zone) => {
  const story = inThreeZones(3, { vnodes: 16 });
  const stale = ownerIn(story, zone);
  const missed = story.world.tap({ to: stale, kind: ['lead', 'merge'] }, 'drop');
  story.written(story.put('q', 'V'));
  story.settle(6_000);
  missed.stop();
  expect(story.holds(stale)).toEqual([]);
  for (let i = 0; i < 3; i++) expect(story.found(story.get('p')).values).toEqual(['V']);
  story.settle();
  expect(story.holds(stale)).toEqual(['V']);
});

it('of two puts at once in different zones, one is warned of its sibling', () => {
  const story = inThreeZones(3, { vnodes: 16 });
  const calls = [story.put('p', 'X'), story.put('q', 'Y')];
  expect(calls.map((call) => story.response(call))).toContainEqual(
    expect.objectContaining({ hasSibling: true }),
  );
});

// @rule 31
it('coordinators in three zones use one lead for an atomic key', () => {
  const atomic = new AtomicCalls({ zones: 3 });
  const leads = new Set<string>();
  atomic.world.tap({ kind: 'propose', where: (_, { to }) => leads.add(to).size < 0 }, 'watch');
  for (const via of ['p', 'q', 'r', 'p', 'q', 'r']) atomic.written(via, increment());
  expect(leads.size).toBe(1);
});

it('a coordinator in a zone without nodes spreads its gets over all zones', () => {
  const zoneOf = (pod: string) => ({ n1: 'z1', n2: 'z2', n3: 'z3' })[pod] ?? 'elsewhere';
  const story = inThreeZones(3, { zoneOf });
  const { put, get } = requestsOf(story, 'k');
  costOf(story, 60, put);
  const sources = new Set<string>();
  story.world.tap(
    { kind: 'readReply', where: (_, { from, bytes }) => bytes.length > 10_000 && sources.add(from).size < 0 },
    'watch',
  );
  costOf(story, 60, get);
  expect(sources).toEqual(new Set(['n1', 'n2', 'n3']));
});

it('with unequal zones, and one node alone in its zone, a get still sends no value across zones', () => {
  const zoneOf = (pod: string) => ({ n1: 'z1', p: 'z1', n2: 'z2', n3: 'z2' })[pod] ?? 'z3';
  const story = inThreeZones(7, { zoneOf, vnodes: 16 });
  const { put, get } = requestsOf(story, 'k');
  costOf(story, 50, put);
  expect(costOf(story, 50, get).crossBytes).toBeLessThan(500);
});

describe('a listing', () => {
  it.each(['z1', 'z2'])('avoids a slow node in %s', (zone) => {
    const story = inThreeZones(6, { vnodes: 16 });
    const requests = requestsOf(story, 'k');
    costOf(story, 30, requests.put);
    costOf(story, 30, requests['page of 10 keys']);
    story.world.slow(ownerIn(story, zone), 50);
    expect(costOf(story, 50, requests['page of 10 keys']).ms).toBeLessThan(5);
  });

  it('takes one of its two copies from the zone of the coordinator', () => {
    const story = inThreeZones(6, { vnodes: 16 });
    const { frames, crossings } = costOf(story, 20, requestsOf(story, 'k')['page of 10 keys']);
    expect({ frames, crossings }).toEqual({ frames: 8, crossings: 4 });
  });

  it('waits for its turn while the windows are full or 256 have stalled, and is refused after half of its timeout', () => {
    const { world, wallMs } = inThreeZones(3, { vnodes: 16 });
    const outcomes: string[] = [];
    const list = (timeoutMs: number) =>
      world.list(
        'p',
        { from: keyNamed('a'), end: keyNamed('z'), limit: 10, r: 2, atMs: wallMs, timeoutMs },
        (response) => outcomes.push(response.kind === 'listed' ? response.kind : response.why),
      );
    const held = world.tap({ kind: 'browse' }, 'hold');
    for (let i = 0; i < 256; i++) list(20_000);
    world.run(5);
    const sentTo = (node: string) => held.frames.flatMap(({ to, messages }) => (to === node ? messages : []));
    expect(Math.max(...world.storage.map((node) => sentTo(node).length))).toBeLessThanOrEqual(16);
    world.run(1_000);
    list(400);
    world.run(500);
    expect(outcomes).toEqual(['overloaded']);
    held.release();
    world.run(1_000);
    expect(outcomes.slice(1)).toEqual(Array.from({ length: 256 }, () => 'listed'));
  });
});
