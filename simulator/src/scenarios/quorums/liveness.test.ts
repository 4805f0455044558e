// Availability and latency under load when pods crash, hang or restart. Requests that the failure does not
// directly affect must neither fail nor slow down.

import { describe, expect, it } from 'vitest';
import type { ClientCall } from '../../world/call.ts';
import { keyNamed, Story } from '../story.ts';

const keyNumber = (i: number) => keyNamed(`key ${i % 40}`);

/** Sends `n` gets and puts, spread over 40 keys and both coordinators, one every `everyMs`. */
function load(story: Story, n: number, everyMs: number): readonly ClientCall[] {
  return Array.from({ length: n }, (_, i) => {
    const key = keyNumber(i);
    const via = i % 2 === 0 ? 'p' : 'q';
    const call = i % 3 === 0 ? story.get(via, { key }) : story.put(via, `value ${i}`, { key });
    story.world.run(everyMs);
    return call;
  });
}

const isGood = (call: ClientCall) => call.response?.kind === 'written' || call.response?.kind === 'read';

describe('failures under load', () => {
  it('a node crash under load fails no request and delays none beyond 20 ms', () => {
    const story = new Story({ seed: 1 });
    load(story, 100, 2);
    story.world.crash('n2');
    const calls = load(story, 300, 3);
    story.settle();
    expect(calls.filter((call) => !isGood(call))).toEqual([]);
    // Even requests that were sent to the dead node do not wait for a timeout: the bus reports that it has no
    // responders.
    expect(calls.filter((call) => call.tookMs > 20)).toEqual([]);
    story.world.restart('n2');
    story.untilDrained();
  });

  it('a hung node fails no request, and delays requests only until the coordinators stop using it', () => {
    const story = new Story({ seed: 2 });
    load(story, 100, 2);
    story.world.freeze('n2');
    const calls = load(story, 600, 5);
    story.world.run(6_000);
    expect(calls.filter((call) => !isGood(call))).toEqual([]);
    const slow = calls.filter((call) => call.tookMs > 100);
    for (const call of slow) expect(call.tookMs).toBeLessThan(2_600);
    const late = calls.filter((call) => call.sentMs > (calls[0]?.sentMs ?? 0) + 1_400 && call.tookMs > 20);
    expect(late.length).toBe(0);
    story.world.thaw('n2');
    story.world.run(5_000);
    story.untilDrained();
  });

  it('a coordinator still replaces a hung lead in time after one very slow reply from it', () => {
    const story = new Story({ seed: 3 });
    const { world, A } = story;
    for (let i = 0; i < 20; i++) story.written(story.put('p', String(i), { key: keyNumber(i) }));
    // One reply takes 14 s. It then dominates the lead's p99.9 latency, which is the worst of the last 256
    // replies.
    world.freeze(A);
    const slow = story.put('p', 'slow', { timeoutMs: 60_000, w: 3, sloppy: false });
    world.run(14_000);
    world.thaw(A);
    story.written(slow);
    world.run(3_000);
    for (let i = 0; i < 100; i++) story.written(story.put('p', String(i)));
    world.freeze(A);
    const put = story.put('p', 'X', { timeoutMs: 2_000 });
    story.written(put);
    expect(put.tookMs).toBeLessThan(1_500);
  });

  it('a coordinator crash does not affect requests through the other coordinator', () => {
    const story = new Story({ seed: 4 });
    load(story, 100, 1);
    story.world.crash('p');
    const calls = load(story, 100, 2).filter((call) => call.coordinator === 'q');
    story.settle();
    expect(calls.filter((call) => !isGood(call) || call.tookMs > 20)).toEqual([]);
  });

  it('a rolling restart of all nodes fails no request', () => {
    const story = new Story({ seed: 5 });
    const { world } = story;
    const calls: ClientCall[] = [];
    for (const node of world.storage) {
      world.crash(node);
      calls.push(...load(story, 60, 10));
      world.restart(node);
      calls.push(...load(story, 120, 10));
    }
    story.settle(6_000);
    expect(calls.filter((call) => !isGood(call))).toEqual([]);
    story.untilDrained();
  });

  it('a cluster that lost power serves again with every acknowledged write', () => {
    const story = new Story({ seed: 6 });
    const { world } = story;
    const calls = load(story, 300, 1);
    for (const pod of [...world.storage, ...world.coordinators]) world.crash(pod);
    world.run(60_000);
    world.startAll();
    const written = calls.filter((call) => call.response?.kind === 'written');
    expect(written.length).toBeGreaterThan(150);
    for (const { request } of written) {
      const value = request.kind === 'write' ? request.write.writeId : '';
      const response = story.response(story.get('q', { key: request.key }));
      const ids = response.kind === 'read' ? response.read.state.siblings.map(({ writeId }) => writeId) : [];
      expect(ids).toContain(value);
    }
  });
});

// @rule 7
it('a read whose reply was lost sends the request again instead of waiting for its deadline', () => {
  const story = new Story({ seed: 4, storage: 3 });
  const { world, A, B, C } = story;
  story.written(story.put('p', 'V', { w: 3 }));
  story.settle();
  world.crash(C);
  world.run(3_000);
  world.tap({ from: [A, B], to: 'q', kind: 'readReply', times: 1 }, 'drop');
  const call = story.get('q', { sloppy: false });
  expect(story.found(call).values).toEqual(['V']);
  expect(call.tookMs).toBeLessThan(2_000);
});
