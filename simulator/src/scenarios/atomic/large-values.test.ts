// Every operation on an atomic key moves its whole value, so a coordinator admits it by the size of the row.

import { describe, expect, it } from 'vitest';
import type { Command } from '../../checks/atomic/model.ts';
import { AtomicStory, nameOf, put } from './atomic-story.ts';

const KIB = 1024;
const LARGE = { likes: 0, text: 'x'.repeat(500 * KIB) };
const like: Command = { kind: 'patch', edits: [{ op: 'increment', path: ['likes'], by: 1 }] };

function crowd(atomic: AtomicStory, command: Command | undefined): Record<string, number> {
  const counts: Record<string, number> = {};
  for (const call of Array.from({ length: 9 }, () => atomic.send('p', command))) {
    const name = nameOf(atomic.result(call));
    counts[name] = (counts[name] ?? 0) + 1;
  }
  atomic.story.settle();
  return counts;
}

describe('large atomic values', () => {
  it('small patches of a large value are admitted by its size, and a rejected one changes nothing', () => {
    const atomic = new AtomicStory({ bytesMax: 2_100 * KIB });
    atomic.written('q', put(LARGE));
    // In the first round the coordinator learns the size from the lead. In the second it knows the size already.
    for (let round = 0; round < 2; round++)
      expect(crowd(atomic, like)).toEqual({ written: 4, overloaded: 5 });
    // Gets fill the windows, so the later ones wait for their turn, and hold no memory meanwhile.
    expect(crowd(atomic, undefined)).toEqual({ found: 9 });
    expect(atomic.read('q')).toMatchObject({ likes: 8 });
  });

  it('writes count as small again once the large atomic value has been replaced', () => {
    const atomic = new AtomicStory({ bytesMax: 2_100 * KIB });
    atomic.written('q', put(LARGE));
    atomic.written('p', put({ likes: 0 }));
    expect(crowd(atomic, like)).toEqual({ written: 9 });
  });

  it('a new lead that lacks a large value gets it from a voter, and replaces it with another large one', () => {
    const atomic = new AtomicStory();
    const { A, B } = atomic;
    atomic.cutOff({ p: [B], q: [A] });
    atomic.written('p', put(LARGE));
    expect(atomic.holds(B)).toBeUndefined();
    expect(atomic.written('q', put({ ...LARGE, likes: 7 }, { condition: '*' })).existed).toBe(true);
    expect(atomic.read('r')).toMatchObject({ likes: 7 });
  });
});
