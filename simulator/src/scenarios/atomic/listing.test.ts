import { splitKey } from '@circlet/shared/ring/key.ts';
import { prefixEnd } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import { describe, expect, it } from 'vitest';
import { atomicKeyNamed } from '../atomic-calls.ts';
import { keyNamed } from '../story.ts';
import { AtomicStory, put } from './atomic-story.ts';

/** Lists the bucket's atomic or ordinary keys. A key that only a read can decide has a question mark. */
function names({ story }: AtomicStory, from: Uint8Array, atMs = story.wallMs): readonly string[] {
  return story
    .list('p', { from, end: prefixEnd(from), r: 2, atMs })
    .names.map(({ key, isUnsure }) => new TextDecoder().decode(splitKey(key).key) + (isUnsure ? '?' : ''));
}

describe('listing atomic keys', () => {
  it('a listing has the live atomic keys, and neither deleted, expired nor ordinary ones', () => {
    const atomic = new AtomicStory();
    const { story } = atomic;
    story.written(story.put('p', 'X', { key: keyNamed('ordinary') }));
    for (const name of ['deleted', 'lease', 'live']) {
      atomic.key = atomicKeyNamed(name);
      atomic.written('p', name === 'lease' ? put(1, { ttlSeconds: 60 }) : put(1));
      if (name === 'deleted') atomic.written('p', { kind: 'delete' });
    }
    story.settle();
    expect(names(atomic, atomicKeyNamed(''))).toEqual(['lease', 'live']);
    expect(names(atomic, atomicKeyNamed(''), story.wallMs + 60_000)).toEqual(['live']);
    expect(names(atomic, keyNamed(''))).toEqual(['ordinary']);
  });

  it('a listing leaves an atomic key under a pending claim to a read', () => {
    const atomic = new AtomicStory();
    const { world, A } = atomic;
    atomic.written('p', put(1));
    world.restart(A);
    world.run(4_000);
    const replies = world.tap({ kind: 'voteReply' }, 'drop');
    atomic.run('p', put(2), { timeoutMs: 100 });
    replies.stop();
    atomic.story.settle();
    expect(names(atomic, atomicKeyNamed(''))).toEqual(['key?']);
    expect(atomic.read('p')).toBe(1);
  });
});
