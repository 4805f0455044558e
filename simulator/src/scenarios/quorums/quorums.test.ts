// Sloppy quorums: fallbacks keep a key available while its owners are dead.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

/**
 * Returns a cluster in which the nodes that `dead` picks have been down long enough for the coordinators to
 * notice.
 */
function withDeadNodes(seed: number, dead: (story: Story) => readonly string[], storage = 5): Story {
  const story = new Story({ seed, storage });
  for (const node of dead(story)) story.world.crash(node);
  story.world.run(3_000);
  return story;
}

describe('R and PR', () => {
  it('a fallback that holds the key counts towards R, but never towards PR or in a strict read', () => {
    const story = withDeadNodes(11, ({ A }) => [A]);
    story.written(story.put('p', 'X', { w: 3 }));
    expect(story.found(story.get('p', { r: 3 })).values).toEqual(['X']);
    expect(story.failed(story.get('p', { r: 3, pr: 3 }))).toMatchObject({ need: 3, got: 2, from: 'owners' });
    expect(story.failed(story.get('p', { r: 3, sloppy: false }))).toMatchObject({
      need: 3,
      got: 2,
      from: 'owners',
    });
  });
});

describe('sloppy quorums on five nodes', () => {
  it('sloppy writes continue with two of three owners dead, and all reach the owners after they return', () => {
    const story = new Story({ seed: 20 });
    const { world, A, B } = story;
    const values: string[] = [];
    const put = (value: string) => {
      values.push(value);
      story.written(story.put(values.length % 2 === 0 ? 'p' : 'q', value, { w: 3 }));
    };
    put('before');
    for (const node of [A, B]) world.crash(node);
    for (let i = 0; i < 50; i++) put(`during ${String(i).padStart(2, '0')}`);
    for (const node of [A, B]) world.restart(node);
    story.untilDrained();
    put('then after');
    story.settle();
    for (const owner of story.owners) expect(story.holds(owner)).toEqual(values);
    expect(story.ownersAgree()).toBe(true);
    expect(story.hints()).toBe(0);
  });

  it('sloppy reads and writes continue with all three owners dead', () => {
    const story = withDeadNodes(21, ({ A, B, C }) => [A, B, C]);
    story.written(story.put('p', 'X'));
    const { context } = story.found(story.get('q'));
    story.written(story.put('q', 'Y', { context }));
    for (const owner of story.owners) story.world.restart(owner);
    story.untilDrained();
    expect(story.found(story.get('p')).values).toEqual(['Y']);
  });
});
