import { describe, expect, it } from 'vitest';
import { Story } from '../scenarios/story.ts';

/** Returns the trace digest of a short run with one crash. */
function traceOf(seed: number): string {
  const story = new Story({ seed });
  story.written(story.put('p', 'X'));
  story.world.crash(story.A);
  story.written(story.put('q', 'Y'));
  story.world.restart(story.A);
  story.settle();
  expect(story.world.trace.events).toBeGreaterThan(200);
  return story.world.trace.digest;
}

describe('the simulated world', () => {
  it('a put through one simulated coordinator is read back through the other', () => {
    const story = new Story({ seed: 1 });
    const context = story.written(story.put('p', 'X'));
    expect(context.writes).toHaveLength(1);
    expect(story.found(story.get('q')).values).toEqual(['X']);
  });

  it('the same seed gives the same trace, and another seed gives a different one', () => {
    expect(traceOf(7)).toBe(traceOf(7));
    expect(traceOf(7)).not.toBe(traceOf(8));
  });

  it('a world advances virtual time by exactly the requested amount', () => {
    const story = new Story({ seed: 2 });
    const { nowMs } = story.world;
    story.world.run(12_345);
    expect(story.world.nowMs).toBe(nowMs + 12_345);
  });
});

describe('simulated processes', () => {
  it('a crash before the commit stores nothing, a crash after it stores the write, and neither sends a reply', () => {
    for (const point of ['beforeCommit', 'afterCommit'] as const) {
      const story = new Story({ seed: 3 });
      const { world, A } = story;
      const replies = world.tap({ from: A, kind: 'leadReply' }, 'watch');
      world.crashOn(A, { kind: 'lead' }, point);
      story.put('p', 'X');
      world.run(10);
      expect(world.isRunning(A)).toBe(false);
      expect(replies.seen).toBe(0);
      expect(story.holds(A)).toEqual(point === 'beforeCommit' ? [] : ['X']);
    }
  });

  it('a frozen process sends nothing, and works off its backlog when it thaws', () => {
    const story = new Story({ seed: 4 });
    const { world, A } = story;
    const acks = world.tap({ from: A, kind: 'heartbeatAck' }, 'watch');
    world.freeze(A);
    const before = acks.seen;
    world.run(5_000);
    expect(acks.seen).toBe(before);
    world.thaw(A);
    world.run(1);
    expect(acks.seen).toBeGreaterThan(before + 1);
  });
});

describe('the virtual bus', () => {
  it('the bus reports a missing subscriber at once, but drops partitioned frames silently', () => {
    const story = new Story({ seed: 5 });
    const { world, A, B } = story;
    world.crash(A);
    world.partition('p', B);
    const put = story.put('p', 'X', { w: 1 });
    story.written(put);
    expect(put.tookMs).toBeGreaterThan(1_000);
    const next = story.put('p', 'Y', { w: 1 });
    story.written(next);
    expect(next.tookMs).toBeLessThan(20);
  });

  it('a one-way partition drops frames in only one direction', () => {
    const story = new Story({ seed: 6 });
    const { world, A } = story;
    world.partitionOneWay(A, 'p');
    const put = story.put('p', 'X', { w: 3, sloppy: false, timeoutMs: 500 });
    expect(story.failed(put)).toMatchObject({ need: 3, got: 2 });
    expect(story.holds(A)).toEqual(['X']);
  });

  it('the bus keeps the frames between two pods in order, except those that a tap delays', () => {
    const story = new Story({ seed: 7 });
    const { world } = story;
    const delivered: number[] = [];
    const delayed = world.tap({ kind: 'lead', times: 1 }, { delayMs: 5 });
    world.bus.onDelivery = (frame) => {
      for (const message of frame.messages) if (message.kind === 'lead') delivered.push(message.id);
    };
    const puts = ['1', '2', '3', '4'].map((value) => {
      const put = story.put('p', value);
      world.run(0.5);
      return put;
    });
    for (const put of puts) story.written(put);
    const [first] = delayed.frames
      .flatMap((frame) => frame.messages)
      .flatMap((m) => (m.kind === 'lead' ? [m.id] : []));
    expect(delivered.at(-1)).toBe(first);
    expect(delivered.slice(0, -1)).toEqual(delivered.slice(0, -1).toSorted((a, b) => a - b));
  });

  it('a tap replays its frames to the receiving pod', () => {
    const story = new Story({ seed: 8 });
    const { world, A } = story;
    const leads = world.tap({ kind: 'lead', to: A }, 'watch');
    story.written(story.put('p', 'X'));
    const seen = world.trace.events;
    leads.replay();
    world.run(1);
    expect(world.trace.events).toBeGreaterThan(seen);
    expect(story.stateAt(A)?.siblings[0]?.dots).toHaveLength(1);
  });
});
