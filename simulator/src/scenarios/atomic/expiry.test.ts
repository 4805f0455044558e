// The expiry of an atomic key changes apart from its value.

import { describe, expect, it } from 'vitest';
import { AtomicStory, increment, nameOf, put } from './atomic-story.ts';

const touch = (ttlSeconds: number) => ({ kind: 'touch', ttlSeconds }) as const;

// @rule 29, 30
describe('a touch of an atomic key', () => {
  it('a delayed attempt at a touch does not undo a later touch', () => {
    const atomic = new AtomicStory();
    const { world, A, B } = atomic;
    atomic.written('p', put(1));
    const late = world.tap({ from: 'p', to: A, kind: 'proposeTtl' }, 'hold');
    atomic.written('p', touch(1_000), { timeoutMs: 60_000 });
    // A takes the key back.
    atomic.cutOff({ q: [B] });
    const { expiresAtMs } = atomic.written('q', touch(5_000));
    late.release();
    atomic.story.settle();
    expect(late.seen).toBe(1);
    expect(atomic.written('q', increment()).expiresAtMs).toEqual(expiresAtMs);
  });

  it('a touch whose reply is lost reports its own result, and leaves a later value alone', () => {
    const atomic = new AtomicStory();
    const { world, story, A } = atomic;
    const { etag, revision } = atomic.written('p', put('old'));
    const lost = world.tap({ from: A, to: 'p', kind: 'proposeReply' }, 'drop');
    const expiresAtMs = story.wallMs + 60_000;
    const call = atomic.send('p', touch(60));
    world.until(() => lost.seen > 0, 100);
    atomic.written('q', put('new'));
    expect(atomic.result(call)).toMatchObject({
      isRepeat: true,
      etag,
      revision,
      expiresAtMs,
      counter: undefined,
    });
    expect(atomic.run('q', undefined)).toMatchObject({ kind: 'found', expiresAtMs: undefined });
  });

  it('an owner that missed a touch does not make the value expire at its earlier time', () => {
    const atomic = new AtomicStory();
    const { A, C } = atomic;
    atomic.written('p', put('session', { ttlSeconds: 10 }));
    atomic.cutOff({ p: [C] });
    atomic.written('p', touch(1_000));
    atomic.cutOff({ q: [A] });
    expect(atomic.read('q', { aheadMs: 100_000 })).toBe('session');
  });
});

describe('owners of a release that ignores proposeTtl', () => {
  it('a touch succeeds through the only owner that knows it, because the others still vote', () => {
    const atomic = new AtomicStory();
    atomic.written('p', put(1));
    atomic.world.tap({ to: [atomic.A, atomic.B], kind: 'proposeTtl' }, 'drop');
    const { expiresAtMs } = atomic.written('p', touch(60));
    expect(atomic.run('q', undefined)).toMatchObject({ kind: 'found', expiresAtMs });
  });

  it('a touch fails if all owners ignore it, and writes that keep no expiry go on', () => {
    const atomic = new AtomicStory();
    atomic.world.tap({ kind: 'proposeTtl' }, 'drop');
    atomic.written('p', put(1));
    expect(atomic.run('p', touch(60))).toMatchObject({ failure: { outcome: 'unknown' } });
    expect(nameOf(atomic.run('p', increment()))).toBe('written');
  });
});

it('an increment and its refusal each report the expiry after one round of votes, and a retry the present one', () => {
  const atomic = new AtomicStory();
  const once = { idempotencyKey: 'once' };
  const { expiresAtMs } = atomic.written('p', put(0, { ttlSeconds: 60 }));
  const requests = atomic.world.tap({ kind: ['read', 'propose', 'proposeTtl'] }, 'watch');
  const hit = increment(1, { max: 1 });
  expect(atomic.run('p', hit, once)).toMatchObject({ counter: 1, expiresAtMs });
  expect(atomic.run('p', hit)).toMatchObject({ failure: { code: 'out_of_range', expiresAtMs } });
  expect(requests.seen).toBe(2);
  const touched = atomic.written('p', touch(600));
  expect(atomic.run('q', hit, once)).toMatchObject({ counter: 1, expiresAtMs: touched.expiresAtMs });
});
