// Lead requests can be duplicated, lost or delayed (rule 14). These scenarios show that a failure says `none`
// only if no lead can have committed, even if the lead restarts in between.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

// @rule 14
describe('the outcome of a failed write (rule 14)', () => {
  it('a write fails with outcome unknown if its lead committed, restarted and refused a duplicate of the request', () => {
    const story = new Story({ seed: 12 });
    const { world, A, B, C, D, E } = story;
    for (const node of [B, C, D, E]) world.crash(node);
    world.run(3_000);
    // A commits the request and crashes. The duplicate reaches A's next boot, which is not ready yet.
    const copies = world.tap({ to: A, kind: 'lead', times: 1 }, { copyAfterMs: 60 });
    world.crashOn(A, { kind: 'lead' }, 'afterCommit');
    const put = story.put('p', 'X', { w: 1 });
    world.until(() => copies.seen === 1 && !world.isRunning(A), 1_000);
    world.restart(A);
    expect(story.failed(put)).toMatchObject({ outcome: 'unknown' });

    for (const node of [B, C, D, E]) world.restart(node);
    world.run(3_000);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['X']);
  });

  it('a write succeeds with one dot if its restarted lead already holds it', () => {
    const story = new Story({ seed: 13, storage: 1, replicas: 1 });
    const { world, A } = story;
    const copies = world.tap({ to: A, kind: 'lead', times: 1 }, { copyAfterMs: 3_000 });
    world.crashOn(A, { kind: 'lead' }, 'afterCommit');
    const put = story.put('p', 'X', { w: 1, r: 1 });
    world.until(() => copies.seen === 1 && !world.isRunning(A), 1_000);
    world.restart(A);
    story.written(put);
    expect(story.stateAt(A)?.siblings).toHaveLength(1);
    expect(story.stateAt(A)?.siblings[0]?.dots).toHaveLength(1);
  });

  it('a write fails at once when a replica that W needs refuses it', () => {
    const story = new Story({ seed: 14 });
    const { world, C } = story;
    const copy = world.tap({ to: C, kind: 'merge', times: 1 }, 'hold');
    const put = story.put('p', 'X', { w: 3, sloppy: false });
    world.until(() => copy.seen === 1, 1_000);
    // After the restart C is not ready yet.
    world.restart(C);
    world.run(1);
    copy.release();
    const failure = story.failed(put);
    expect(failure).toMatchObject({ code: 'quorum_unavailable', need: 3, outcome: 'unknown' });
    expect(put.tookMs).toBeLessThan(1_000);
  });
});

// @rule 14
describe('an attempt that an earlier boot of the lead may have committed', () => {
  it('a write that a crashed lead committed never fails with outcome none, even if that lead refused it first', () => {
    const story = new Story({ seed: 1, storage: 3, replicas: 1 });
    const { world, A } = story;
    // A's clock jumps, so A refuses the first request as expired, and the coordinator resends it with a
    // corrected deadline.
    world.jump(A, 20_000);
    let leads = 0;
    const isSecond = () => ++leads === 2;
    world.tap({ from: 'p', to: A, kind: 'lead' }, { copyAfterMs: 40 });
    world.crashOn(A, { kind: 'lead', where: isSecond }, 'afterCommit');
    const call = story.put('p', 'X', { sloppy: false, w: 1, timeoutMs: 4_000 });
    world.until(() => !world.isRunning(A), 1_000);
    expect(story.holds(A)).toEqual(['X']);
    world.start(A);
    const response = story.response(call);
    story.settle(3_000);
    const { values } = story.found(story.get('q', { r: 1 }));
    expect({ response, values }).not.toMatchObject({
      response: { failure: { outcome: 'none' } },
      values: ['X'],
    });
  });
});
