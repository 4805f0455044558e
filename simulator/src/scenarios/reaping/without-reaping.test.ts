// Only a reap round removes anything from a key state (design principle 6). With reaping off, a tombstone
// stays forever, so no old copy can bring its value back, however much time has passed.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';
import { DAY_MS } from '../../world/world.ts';

/** Restarts every pod with its wall clock a year ahead. */
function aYearPasses({ world }: Story): void {
  const later = { monoMs: 0, wallMs: 1.8e12 + 365 * DAY_MS };
  for (const id of [...world.storage, ...world.coordinators]) world.restart(id, later);
  world.run(3_000);
}

/** Reads and deletes the key, and lets replication finish. */
function readAndDelete(story: Story): void {
  const { context } = story.found(story.get('p'));
  story.written(story.remove('q', { context, w: 3 }));
  story.settle();
}

describe('tombstones without reap rounds (design principle 6)', () => {
  it('a disk from before a delete does not bring the value back a year later', () => {
    const story = new Story({ seed: 1 });
    const { world, A, owners } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    story.settle();
    const yesterday = world.cloneDisk(A);
    readAndDelete(story);
    world.crash(A);
    world.replaceDisk(A, yesterday);
    aYearPasses(story);
    expect(story.holds(A)).toEqual(['X']);
    story.untilRecovered();
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
    story.settle();
    for (const node of owners) expect(story.stateAt(node)?.siblings).toMatchObject([{ deleted: true }]);
  });

  it('a hint from before a delete does not bring the value back a year later', () => {
    const story = new Story({ seed: 2 });
    const { world, A, D, owners } = story;
    world.crash(A);
    story.written(story.put('p', 'X', { w: 3 }));
    expect(story.holds(D)).toEqual(['X']);
    const disk = world.cloneDisk(D);
    world.restart(A);
    world.run(3_000);
    story.untilDrained();
    readAndDelete(story);
    // Give D back the disk that still has the hint.
    world.crash(D);
    world.replaceDisk(D, disk);
    aYearPasses(story);
    story.untilDrained();
    for (const node of owners) expect(story.holds(node)).toEqual([]);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
  });

  it('a deleted key that is written again keeps its new value when an old disk returns', () => {
    const story = new Story({ seed: 3 });
    const { world, B } = story;
    story.written(story.put('p', 'X', { w: 3 }));
    story.settle();
    const yesterday = world.cloneDisk(B);
    readAndDelete(story);
    aYearPasses(story);
    story.written(story.put('p', 'Y', { w: 3 }));
    world.crash(B);
    world.replaceDisk(B, yesterday);
    world.restart(B);
    world.run(3_000);
    story.untilRecovered();
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['Y']);
    story.settle();
    expect(story.ownersAgree()).toBe(true);
  });
});
