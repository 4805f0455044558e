// What requests and upkeep cost must not grow with the cluster, whether or not a zone is down.

import { beforeAll, describe, expect, it } from 'vitest';
import type { Story } from '../story.ts';
import { requestsOf } from './requests.ts';
import { costOf, inThreeZones, isRequest, nodesIn, readsDuring, trafficOf } from './traffic.ts';

const HINTS_MAX = 60;

// The tests of one size share a cluster, and run in order.
describe.each([12, 30])('with %i nodes in three zones', (nodes) => {
  let story: Story;
  beforeAll(() => void (story = inThreeZones(nodes, { hintKeysMax: HINTS_MAX })), 60_000);

  it('a put sends its value across zones twice, and a get never', () => {
    const { put, get } = requestsOf(story, 'a');
    const [puts, gets] = [costOf(story, 300, put), costOf(story, 300, get)];
    expect(puts.crossings).toBeCloseTo(4);
    expect(puts.crossBytes).toBeLessThan(21_000);
    expect(gets.crossBytes).toBeLessThan(500);
    expect(Math.max(puts.ms, gets.ms)).toBeLessThan(2.5);
  });

  it('a page of ten keys loads eleven rows on each node of two zones', () => {
    const { rows } = readsDuring(story.world, requestsOf(story, 'a')['page of 10 keys']);
    expect(rows).toBeGreaterThan(20);
    expect(rows).toBeLessThanOrEqual((11 * 2 * nodes) / 3);
  });

  // @rule 39
  it('a node that writes sends and receives fewer than 20 background messages a second', () => {
    const { put } = requestsOf(story, 'b');
    const writeForTenSeconds = () => {
      for (let n = 0; n < 10 * nodes; n++) {
        put(n);
        story.world.run(1_000 / nodes - 2);
      }
    };
    const { frames } = trafficOf(story.world, (kind) => !isRequest(kind), 10 * nodes, writeForTenSeconds);
    expect(frames).toBeLessThan(20);
  });

  // @rule 7
  it('while a zone is down, a get of a missing key takes at most 16 messages', () => {
    for (const name of nodesIn(story.world, 'z3')) story.world.crash(name);
    story.world.run(3_000);
    const { put, miss } = requestsOf(story, 'c');
    costOf(story, 20 * nodes, put);
    story.world.run(2_000);
    expect(costOf(story, 100, miss).frames).toBeLessThanOrEqual(16);
  });

  // @rule 6
  it('once the hints are full, a put takes at most 12 messages', () => {
    const { put } = requestsOf(story, 'd');
    costOf(story, 2 * HINTS_MAX * nodes, put);
    expect(story.hints()).toBeGreaterThan((0.9 * HINTS_MAX * 2 * nodes) / 3);
    expect(costOf(story, 100, requestsOf(story, 'e').put).frames).toBeLessThanOrEqual(12);
  });

  it('when the zone returns, a holder reads each hint at most twice', () => {
    const held = story.hints();
    const { hints } = readsDuring(story.world, () => {
      for (const name of nodesIn(story.world, 'z3')) story.world.start(name);
      while (story.hints() > 0) story.world.run(100);
    });
    expect(hints).toBeGreaterThan(0.9 * held);
    expect(hints).toBeLessThanOrEqual(2 * held);
  });
});
