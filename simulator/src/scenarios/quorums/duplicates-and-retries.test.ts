// Lead requests can be duplicated, lost or delayed (rule 14). These scenarios show that a duplicate mints no
// second dot, that a failure says `none` only if no lead can have committed, and when the coordinator tries
// another lead.

import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

// @rule 14
describe('duplicated lead requests (rule 14)', () => {
  it('a duplicate that arrives right after a lead request mints no second dot', () => {
    const story = new Story({ seed: 1 });
    story.world.tap({ kind: 'lead' }, { copyAfterMs: 3 });
    const context = story.written(story.put('p', 'X'));
    expect(context.writes).toMatchObject([{ singleAttempt: true }]);
    story.settle();
    expect(story.stateAt(story.A)?.siblings[0]?.dots).toHaveLength(1);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['X']);
  });

  it('a duplicate lead request does not bring back a deleted single-attempt write, whose id no replica remembers', () => {
    const story = new Story({ seed: 2 });
    const leads = story.world.tap({ kind: 'lead', times: 1 }, 'watch');
    const context = story.written(story.put('p', 'X'));
    story.written(story.remove('q', { context }));
    story.settle();
    expect(story.stateAt(story.A)?.supersededIds).toEqual([]);
    leads.replay();
    story.settle();
    for (const node of story.owners) expect(story.holds(node)).toEqual([]);
    expect(story.found(story.get('q', { r: 3 })).values).toEqual([]);
  });

  it('a lead that has restarted refuses a duplicate of a request to its previous boot', () => {
    const story = new Story({ seed: 3 });
    const { world, A } = story;
    const leads = world.tap({ kind: 'lead', times: 1 }, 'watch');
    const context = story.written(story.put('p', 'X'));
    story.written(story.remove('q', { context }));
    world.restart(A);
    world.run(2_000);
    leads.replay();
    story.settle();
    expect(story.holds(A)).toEqual([]);
    expect(world.logCount('request_refused')).toBeGreaterThan(0);
  });

  it('a duplicate lead request has no effect a minute later, when the lead has forgotten the original', () => {
    const story = new Story({ seed: 4 });
    const { world } = story;
    const leads = world.tap({ kind: 'lead', times: 1 }, 'watch');
    const context = story.written(story.put('p', 'X'));
    story.written(story.remove('q', { context }));
    // A later write makes the lead forget its expired replies.
    world.run(60_000);
    story.written(story.put('p', 'other', { key: story.key, context: story.found(story.get('p')).context }));
    leads.replay();
    story.settle();
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['other']);
  });
});

// @rule 14
describe('the outcome of a failed write (rule 14)', () => {
  it('a write whose attempts were all refused fails with outcome none, and never appears', () => {
    const story = new Story({ seed: 10, hintKeysMax: 0 });
    const { world, owners } = story;
    for (const owner of owners) world.crash(owner);
    world.run(3_000);
    expect(story.failed(story.put('p', 'X'))).toMatchObject({ code: 'overloaded', outcome: 'none' });
    for (const owner of owners) world.restart(owner);
    world.run(3_000);
    expect(story.found(story.get('p', { r: 3 })).values).toEqual([]);
  });

  it('a write fails with outcome unknown if any lead did not reply', () => {
    const story = new Story({ seed: 11 });
    const { world, A, B, C } = story;
    // A hangs before it replies. B and C crash when they receive the request.
    world.freeze(A);
    world.crashOn(B, { kind: 'lead' }, 'beforeCommit');
    world.crashOn(C, { kind: 'lead' }, 'beforeCommit');
    const failure = story.failed(story.put('p', 'X', { sloppy: false, timeoutMs: 1_000 }));
    expect(failure).toMatchObject({ outcome: 'unknown' });
    world.thaw(A);
    story.settle();
  });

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

const secondLeadAfterMs = (seed: number, timeoutMs: number) => {
  const story = new Story({ seed });
  const { world, A } = story;
  const leads = world.tap({ kind: 'lead' }, 'watch');
  world.tap({ from: A, to: 'p', kind: 'leadReply' }, 'drop');
  const put = story.put('p', 'X', { timeoutMs });
  world.until(() => leads.seen === 2, timeoutMs);
  const afterMs = world.nowMs - put.sentMs;
  story.written(put);
  return afterMs;
};

// @rule 14
describe('trying another lead (rule 14)', () => {
  it('a coordinator tries another lead after a quarter of the timeout without a reply', () => {
    expect(secondLeadAfterMs(20, 4_000)).toBeGreaterThanOrEqual(1_000);
    expect(secondLeadAfterMs(20, 4_000)).toBeLessThan(1_600);
    expect(secondLeadAfterMs(21, 1_000)).toBeGreaterThanOrEqual(250);
    expect(secondLeadAfterMs(21, 1_000)).toBeLessThan(450);
  });

  it('a coordinator tries another lead at once when the bus reports no responders', () => {
    const story = new Story({ seed: 22 });
    story.world.crash(story.A);
    const put = story.put('p', 'X');
    story.written(put);
    expect(put.tookMs).toBeLessThan(10);
  });

  it('a coordinator tries no other lead when the first replies within a quarter of the timeout', () => {
    const story = new Story({ seed: 23 });
    const { world, A } = story;
    const leads = world.tap({ kind: 'lead' }, 'watch');
    world.tap({ from: A, to: 'p', kind: 'leadReply' }, { delayMs: 900 });
    expect(story.written(story.put('p', 'X', { timeoutMs: 4_000 })).writes).toMatchObject([
      { singleAttempt: true },
    ]);
    expect(leads.seen).toBe(1);
  });

  it('a coordinator tries no third lead after two did not reply', () => {
    const story = new Story({ seed: 24 });
    const { world } = story;
    const leads = world.tap({ kind: 'lead' }, 'drop');
    expect(story.failed(story.put('p', 'X'))).toMatchObject({ code: 'timeout', outcome: 'unknown' });
    expect(leads.seen).toBe(2);
  });

  it('a late refusal from the first lead does not make the coordinator try a third', () => {
    const story = new Story({ seed: 25 });
    const { world, A, B } = story;
    // The request to A is held until B is tried. B is slow, but replies.
    const leads = world.tap({ kind: 'lead' }, 'watch');
    const first = world.tap({ to: A, kind: 'lead', times: 1 }, 'hold');
    world.tap({ from: B, to: 'p', kind: 'leadReply' }, { delayMs: 700 });
    const put = story.put('p', 'X', { timeoutMs: 4_000 });
    world.until(() => leads.seen === 2, 4_000);
    // A's new boot refuses the held request.
    world.restart(A);
    world.run(1);
    first.release();
    story.written(put);
    expect(leads.frames.map((frame) => frame.to)).not.toContain(story.C);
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
