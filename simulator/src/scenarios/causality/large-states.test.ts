// A key state that exceeds one frame travels in parts (rule 3). If a part carried the whole history, its
// receiver would take the siblings in the other parts for deleted.

import { VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

/** Writes six siblings of 512 KiB to one key, which is three times the size of a frame. */
function writeLargeSiblings(story: Story): readonly string[] {
  const values: string[] = [];
  for (let i = 0; i < 6; i++) {
    const value = new Uint8Array(VALUE_BYTES_MAX).fill(32);
    const name = `value ${String(i).padStart(2, '0')}`;
    new TextEncoder().encodeInto(name, value);
    story.written(story.put('p', value));
    values.push(name);
  }
  return values;
}

const trimmed = (values: readonly string[]) => values.map((value) => value.trim());

// @rule 3
describe('a state that is larger than a frame (rule 3)', () => {
  it('a hint in parts is delivered completely, and spares a sibling that the fallback never saw', () => {
    const story = new Story({ seed: 2 });
    const { world, A, B, C } = story;
    // B and C get one write that the fallback for A misses.
    world.crash(A);
    const values = writeLargeSiblings(story);
    for (const node of story.fallbacks) world.crash(node);
    story.written(story.put('q', 'small'));
    for (const node of story.fallbacks) world.restart(node);
    world.restart(A);
    world.run(3_000);
    story.untilDrained();
    expect(trimmed(story.holds(A))).toEqual(values);
    expect(trimmed(story.found(story.get('q', { r: 3 })).values)).toEqual(['small', ...values]);
    story.settle();
    expect(trimmed(story.holds(B))).toEqual(['small', ...values]);
    expect(trimmed(story.holds(C))).toEqual(['small', ...values]);
    expect(story.ownersAgree()).toBe(true);
  });

  it('no sibling is lost when some parts of a read repair are dropped', () => {
    const story = new Story({ seed: 3, storage: 3 });
    const { world, C } = story;
    world.isolate(C);
    const values = writeLargeSiblings(story);
    world.heal();
    world.run(3_000);
    let n = 0;
    const lossy = world.tap({ to: C, kind: 'merge', where: () => n++ % 3 === 1 }, 'drop');
    story.found(story.get('q', { r: 3 }));
    story.settle();
    expect(lossy.seen).toBeGreaterThan(1);
    lossy.stop();
    expect(trimmed(story.found(story.get('q', { r: 3 })).values)).toEqual(values);
    story.settle();
    expect(trimmed(story.holds(C))).toEqual(values);
    expect(story.ownersAgree()).toBe(true);
  });
});
