// An acknowledged hint is never dropped (rule 6). Limits apply when a hint is accepted, a hint follows its
// slot to a new owner, and only an operator can discard one.

import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const large = (letter: string) => letter.repeat(2_000);

// @rule 6
describe('the byte limit on hints (rule 6)', () => {
  it('a fallback at its byte limit refuses writes that add bytes, and the coordinator uses the next fallback', () => {
    const story = new Story({ seed: 1, storage: 6, hintBytesMax: 3_000 });
    const { world, A, D, E } = story;
    const [, , F = ''] = story.fallbacks;
    world.crash(A);
    world.run(3_000);
    const first = story.written(story.put('p', large('x'), { w: 3 }));
    const second = story.anotherKey();
    story.written(story.put('p', large('x'), { key: second, w: 3 }));
    story.settle(100);
    const held = (pod: string, key = story.key) =>
      story
        .holds(pod, key)
        .map(([letter]) => letter)
        .join('');
    expect([held(D), held(D, second), held(E, second)]).toEqual(['x', '', 'x']);
    // Replacing the first value adds almost no bytes and fits. A sibling beside it does not.
    story.written(story.put('p', large('y'), { w: 3, context: first }));
    story.settle(100);
    expect(held(D)).toBe('y');
    story.written(story.put('p', large('x'), { w: 3 }));
    story.settle(100);
    expect([held(D), held(E), held(F)]).toEqual(['y', '', 'x']);
    world.restart(A);
    world.run(3_000);
    story.untilDrained();
    expect([held(A), held(A, second)]).toEqual(['xy', 'x']);
  });
});

// @rule 6
describe('a hint whose owner never returns', () => {
  it('a hint for a dead owner is delivered to the node that replaces it', () => {
    const story = new Story({ seed: 2 });
    const { world, A, B, C, D } = story;
    world.addStorage('x', 'x');
    world.start('x');
    world.crash(A);
    world.run(30_000);
    // Only D gets the write. B and C are kept from pulling it, so x can get it from D alone.
    for (const pod of [B, C]) world.crash(pod);
    world.run(3_000);
    story.written(story.put('p', 'V', { w: 1 }));
    expect(story.holds(D)).toEqual(['V']);
    for (const pod of [B, C]) world.restart(pod);
    for (const to of [B, C]) world.tap({ to, kind: 'hintOffer' }, 'drop');
    world.run(5_000);
    expect(world.operator.change(D, { verb: 'replace', names: [A, 'x'] })).toBeUndefined();
    world.until(() => story.holds('x').length > 0, 120_000);
    expect([story.holds('x'), story.holds(B), story.holds(C)]).toEqual([['V'], [], []]);
  });
});

// @rule 6
describe('hints that an operator discards', () => {
  const keys = Array.from({ length: 1_500 }, (_, i) => keyNamed(`k${i}`));

  it('a discard removes only the hints that its preview showed, and a restart of the holder invalidates the preview', () => {
    const story = new Story({ seed: 3, storage: 4, vnodes: 1 });
    const { world, A, D } = story;
    const { operator } = world;
    world.crash(A);
    world.run(3_000);
    for (const put of keys.map((key) => story.put('p', 'old', { key, w: 3 }))) story.written(put);
    const shown = operator.discardHints(D, A);
    expect(shown).toMatchObject({ status: 'shown', keys: 1_500 });

    // The first 500 hints are discarded, and then the holder restarts.
    expect(operator.discardHints(D, A, shown.previewId)).toMatchObject({ status: 'losing', keys: 500 });
    world.restart(D);
    world.run(3_000);
    expect(operator.discardHints(D, A, shown.previewId)).toMatchObject({ status: 'outdated' });
    const again = operator.discardHints(D, A);
    expect(again).toMatchObject({ status: 'shown', keys: 1_000 });

    // Hints that gain a write after the preview must be spared.
    const newer = keys.slice(0, 200);
    for (const put of newer.map((key) => story.put('q', 'new', { key, w: 3 }))) story.written(put);
    const left = newer.length;
    let result = operator.discardHints(D, A, again.previewId);
    while (result.status === 'losing') result = operator.discardHints(D, A, again.previewId);
    expect(result.status).toBe('lost');
    expect(world.store(D).count('hints')).toBe(left);
    expect(world.logCount('hints_discarded')).toBeGreaterThan(2);
    world.restart(A);
    world.run(3_000);
    story.untilDrained();
    expect(keys.filter((key) => story.holds(A, key).includes('new'))).toEqual(newer);
    expect(world.store(A).count('rows')).toBe(left);
  });
});

// @rule 6
describe('a duplicated hint acknowledgement', () => {
  // D has restarted, so it no longer recognises the duplicate, and the retry's hint is byte for byte the one
  // that A acknowledged. A's row is corrupt by then, and B loses its disk, so the hint is the last copy.
  it('a duplicate of an old acknowledgement does not delete the identical hint of a retried write', () => {
    const story = new Story({ seed: 3, storage: 4, replicas: 2 });
    const { world, A, B } = story;
    const put = () => story.written(story.put('p', 'X', { idempotencyKey: 'k', w: 2 }));
    world.crash(A);
    world.run(5_000);
    put();
    const acks = world.tap({ from: A, kind: 'hintAck' }, { copyAfterMs: 60_000 });
    world.start(A);
    expect(world.until(() => acks.seen > 0, 20_000)).toBeDefined();
    acks.stop();
    story.untilDrained();
    story.corrupt(A);
    world.crash(A);
    world.run(5_000);
    put();
    const D = must(
      world.storage.find((node) => story.row(node, 'hints') !== undefined),
      'a holder',
    );
    world.restart(D);
    world.run(90_000);
    expect(story.hints()).toBe(1);
    world.crash(B);
    world.wipe(B);
    world.start(A);
    world.start(B);
    world.run(300_000);
    expect(story.found(story.get('q')).values).toEqual(['X']);
  });
});
