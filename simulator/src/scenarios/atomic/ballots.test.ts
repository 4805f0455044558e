// Two leads compete for an atomic key, because coordinators reach different owners. A value that a client has
// been shown must survive every later lead.

import { describe, expect, it } from 'vitest';
import type { Command } from '../../checks/atomic/model.ts';
import { AtomicStory, increment, nameOf, put } from './atomic-story.ts';

/** Returns a cluster in which A holds the key and all owners have `value`. */
function settled(value: string | number) {
  const atomic = new AtomicStory();
  atomic.written('p', put(value));
  atomic.story.settle();
  return atomic;
}

/** Lets B claim the key with C through q, and holds the request that would make B write under that claim. */
function claimByB(atomic: AtomicStory, command: Command) {
  const { world, B } = atomic;
  const held = world.tap(
    { from: 'q', to: B, where: (message) => message.kind === 'propose' && message.promised !== undefined },
    'hold',
  );
  const call = atomic.send('q', command);
  expect(world.until(() => held.seen > 0, 100)).toBeDefined();
  world.freeze('q');
  const resume = () => {
    held.release();
    world.thaw('q');
    return atomic.result(call);
  };
  return { resume };
}

// @rule 26, 27, 28
describe('competing leads of an atomic key', () => {
  it("a replica that stores a value after promising a higher ballot does not count towards the value's majority", () => {
    const atomic = settled(0);
    const { A, B } = atomic;
    atomic.cutOff({ p: [B], q: [A] });
    const { resume } = claimByB(atomic, increment(100));
    atomic.written('p', increment(1));
    resume();
    atomic.cutOff({ r: [A] });
    expect([1, 101]).toContain(atomic.read('r'));
  });

  it('a lead that has lost the key does not refuse a compare-and-set from its own stale row', () => {
    const atomic = settled('old');
    const { A } = atomic;
    atomic.cutOff({ q: [A] });
    const { etag = '' } = atomic.written('q', put('new'));
    expect(atomic.holds(A)).toBe('old');
    expect(nameOf(atomic.run('p', put('newer', { condition: etag })))).toBe('written');
  });

  it('a value that a new lead has shown is not replaced by one that a single replica holds under a later ballot', () => {
    const atomic = settled('old');
    const { world, A, B, C } = atomic;
    atomic.strand('p', put('X'));
    atomic.cutOff({ q: [A] });
    const lost = world.tap(
      { from: 'q', where: (message) => message.kind === 'vote' && !message.wantsState },
      'drop',
    );
    atomic.run('q', put('Y'), { timeoutMs: 100 });
    lost.stop();
    expect([A, B, C].map((node) => atomic.holds(node))).toEqual(['X', 'Y', 'old']);
    atomic.cutOff({ r: [B] });
    expect(atomic.read('r')).toBe('X');
    atomic.cutOff({ q: [A] });
    expect(atomic.read('q')).toBe('X');
  });

  it('a get does not show a value that reached a majority only after a rival claim', () => {
    const atomic = settled('old');
    const { world, story, A, B, C } = atomic;
    atomic.cutOff({ p: [B], q: [A], r: [B] });
    const { resume } = claimByB(atomic, put('never', { condition: 'absent' }));
    atomic.strand('p', put('X'));
    // An ordinary read copies rows as anti-entropy would.
    story.response(story.get('p', { key: atomic.key, sloppy: false }));
    world.run(20);
    expect([A, B, C].map((node) => atomic.holds(node))).toEqual(['X', 'old', 'X']);
    const shown = atomic.read('r');
    resume();
    atomic.cutOff({ q: [A] });
    expect(shown).toBe('X');
    expect(atomic.read('q')).toBe('X');
  });
});
