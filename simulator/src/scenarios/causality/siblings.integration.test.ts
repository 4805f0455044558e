// A key has exactly one sibling for each write that no later write has seen (invariant 4): no false siblings
// under read-modify-write, and none lost under blind puts, up to the limits on their number and size.

import { cases } from '@circlet/shared/testing/cases.ts';
import { describe, expect, it } from 'vitest';
import type { ClientCall } from '../../world/call.ts';
import { Story } from '../story.ts';

describe('sibling counts (invariant 4)', () => {
  it('two clients that read, modify and write one key hundreds of times never see more than two siblings', () => {
    const story = new Story({ seed: 1 });
    const { world } = story;
    const clients = ['p', 'q'].map((via) => ({ via, call: undefined as ClientCall | undefined, written: 0 }));
    let most = 0;
    while (clients.some((client) => client.written < cases(500))) {
      for (const client of clients) {
        const { call, via } = client;
        if (call !== undefined && !call.isDone) continue;
        if (call?.request.kind === 'get') {
          const { values, context } = story.found(call);
          most = Math.max(most, values.length);
          client.call = story.put(via, `${via} ${client.written}`, { context });
        } else {
          if (call !== undefined) {
            story.written(call);
            client.written++;
          }
          client.call = story.get(via);
        }
      }
      world.run(world.random.next());
    }
    expect(most).toBeLessThanOrEqual(2);
    expect(most).toBe(2);
    story.settle();
    expect(story.found(story.get('p', { r: 3 })).values.length).toBeLessThanOrEqual(2);
    // The history has one actor per lead, however many writes there were.
    expect(story.stateAt(story.A)?.history.actors.length).toBeLessThanOrEqual(3);
    // A superseded id is kept only for a write that was read before it was known to be single-attempt.
    expect(story.stateAt(story.A)?.supersededIds.length).toBeLessThan(cases(50));
  });

  it('two read-modify-write clients never see more than two siblings, although the lead hangs now and then', () => {
    const story = new Story({ seed: 2 });
    const { world, A } = story;
    const clients = ['p', 'q'].map((via) => ({ via, context: story.found(story.get(via)).context }));
    for (let i = 0; i < 60; i++) {
      const calls = clients.map(({ via, context }) =>
        story.put(via, `${via} ${i}`, { context, timeoutMs: 1_000 }),
      );
      if (i % 7 === 3) world.freeze(A);
      for (const call of calls) story.written(call);
      world.thaw(A);
      clients.forEach((client) => {
        const { values, context } = story.found(story.get(client.via));
        expect(values.length).toBeLessThanOrEqual(2);
        client.context = context;
      });
    }
  });

  it('every blind put is a sibling up to the limit, and the next one is refused', () => {
    const siblingsMax = cases(1_000);
    const story = new Story({ seed: 3, siblingsMax });
    const { world } = story;
    const names = Array.from({ length: siblingsMax }, (_, i) => `value ${String(i).padStart(4, '0')}`);
    for (let i = 0; i < names.length; i += 50) {
      const calls = names.slice(i, i + 50).map((name, k) => story.put(k % 2 === 0 ? 'p' : 'q', name));
      for (const call of calls) story.written(call);
    }
    world.run(2_000);
    const { values, context } = story.found(story.get('q', { r: 3 }));
    expect(values).toEqual(names);
    expect(story.ownersAgree()).toBe(true);
    expect(story.failed(story.put('p', 'one more'))).toEqual({ code: 'too_many_siblings' });
    story.written(story.put('p', 'resolved', { context }));
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['resolved']);
  });

  // Every part of every copy, repair and hint rewrites the whole row, so an unbounded row would stall all
  // other keys.
  it('a put that would exceed the byte limit on siblings is rejected, but a put that resolves them succeeds', () => {
    const story = new Story({ seed: 1, storage: 4 });
    const value = (n: number) => new Uint8Array(500 * 1024).fill(n);
    for (let n = 0; n < 16; n++) story.written(story.put('p', value(n)));
    expect(story.failed(story.put('p', value(16)))).toEqual({ code: 'too_many_siblings' });
    story.settle();
    const { context } = story.found(story.get('q'));
    story.written(story.put('q', 'one', { context }));
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['one']);
  }, 60_000);
});
