// A corrupt row may have held a write that this replica acknowledged and that is still in flight to the other
// owner of its quorum. A repaired row is therefore suspect: it counts towards read quorums again only after a
// read of every other owner, taken when no such write can be in flight.

import { TIMEOUT_MS_MAX } from '@circlet/shared/protocol/limits.ts';
import { describe, expect, it } from 'vitest';
import { Story } from '../story.ts';

describe('a repaired corrupt row', () => {
  // A leads and acknowledges U. Its row becomes corrupt, and a read repairs it from B and C, which lack U.
  // Then C receives U, so the write succeeds with A and C. If A were authoritative now, a read of A and B
  // would miss U although R + W > N.
  it('a repaired row is not authoritative while a write that it acknowledged may still be in flight', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world, A, B, C } = story;
    const strict = { sloppy: false };
    const slow = { ...strict, timeoutMs: TIMEOUT_MS_MAX };
    story.written(story.put('p', 'V', { w: 3 }));
    story.settle();
    const toB = world.tap({ from: 'p', to: B, kind: 'merge' }, 'drop');
    const toC = world.tap({ from: 'p', to: C, kind: 'merge' }, 'hold');
    const call = story.put('p', 'U', slow);
    world.until(() => toC.seen > 0, 1_000);
    expect(story.holds(A)).toEqual(['U', 'V']);
    story.corrupt(A);
    for (let i = 0; i < 28; i++) {
      expect(story.found(story.get('q', { ...slow, r: 2 })).values).toEqual(['V']);
      world.run(2_000);
    }
    expect(story.isSuspect(A)).toBe(true);
    expect(story.holds(A)).toEqual(['V']);
    toC.release();
    story.written(call);
    toB.stop();
    world.isolate(C);
    for (let i = 0; i < 100; i++) {
      expect(story.failed(story.get('q', strict))).toMatchObject({ got: 1, need: 2 });
      world.run(2_000);
    }
    world.heal();
    world.run(3_000);
    story.found(story.get('q', strict));
    story.settle();
    expect(story.isSuspect(A)).toBe(false);
    expect(story.holds(A)).toEqual(['U', 'V']);
  });

  it('a coordinator that was frozen does not clear a suspect row with replies from before the freeze', () => {
    const story = new Story({ seed: 2, storage: 3 });
    const { world, A, C } = story;
    story.written(story.put('p', 'V', { w: 3 }));
    story.settle();
    story.corrupt(A);
    story.found(story.get('q'));
    story.settle();
    const late = world.tap({ from: C, to: 'q', kind: 'readReply' }, 'hold');
    const call = story.get('q');
    world.until(() => late.seen > 0, 1_000);
    world.run(50);
    world.freeze('q');
    late.release();
    story.untilRepairable();
    world.thaw('q');
    world.run(100);
    expect(call.isDone).toBe(true);
    expect(story.isSuspect(A)).toBe(true);
  });

  it('a suspect row keeps a short history through many writes without a read', () => {
    const story = new Story({ seed: 4, storage: 3 });
    const { A } = story;
    let context = story.written(story.put('p', 'first'));
    story.corrupt(A);
    for (let i = 0; i < 50; i++) context = story.written(story.put('p', `v${i}`, { context }));
    expect(story.isSuspect(A)).toBe(true);
    expect(story.stateAt(A)?.history.actors.length).toBeLessThan(5);
    expect(story.found(story.get('q')).values).toEqual(['v49']);
  });

  // If each waited for the other to be authoritative, both would wait forever, and waiting cannot recover
  // what both have lost.
  it("a suspect row becomes authoritative again although a second owner's row was corrupt too", () => {
    const story = new Story({ seed: 6, storage: 3 });
    const { A, B } = story;
    const read = () => {
      story.response(story.get('q', { r: 3 }));
      story.settle();
    };
    story.written(story.put('p', 'V', { w: 3 }));
    story.settle();
    story.corrupt(A);
    story.corrupt(B);
    story.written(story.put('p', 'W', { w: 3 }));
    read();
    expect(story.isSuspect(A)).toBe(true);
    expect(story.isSuspect(B)).toBe(true);
    story.untilRepairable();
    read();
    expect(story.isSuspect(A)).toBe(false);
    expect(story.isSuspect(B)).toBe(false);
    expect(story.found(story.get('p', { r: 3, sloppy: false })).values).toEqual(['V', 'W']);
    expect(story.ownersAgree()).toBe(true);
  });

  it('a write that only a suspect row has is repaired onto the other owners', () => {
    const story = new Story({ seed: 7, storage: 3 });
    const { world, A, B, C } = story;
    story.written(story.put('p', 'V', { w: 3 }));
    story.settle();
    story.corrupt(A);
    const lost = world.tap({ to: [B, C], kind: 'merge', times: 2 }, 'drop');
    story.written(story.put('p', 'W', { w: 1 }));
    world.until(() => lost.seen === 2, 1_000);
    lost.stop();
    world.run(6_000);
    expect(story.holds(A)).toEqual(['W']);
    expect(story.holds(B)).toEqual(['V']);
    expect(story.holds(C)).toEqual(['V']);
    story.found(story.get('q'));
    story.settle();
    expect(story.holds(B)).toEqual(['V', 'W']);
    expect(story.holds(C)).toEqual(['V', 'W']);
    expect(story.isSuspect(A)).toBe(true);
  });

  it('a suspect replica sends only a digest once it matches, and does not prevent a hedge', () => {
    const story = new Story({ seed: 8, storage: 3 });
    const { world, A, C } = story;
    const context = story.written(story.put('p', 'V', { w: 3 }));
    story.settle();
    for (let i = 0; i < 30; i++) story.found(story.get('q'));
    story.corrupt(C);
    story.written(story.put('p', new Uint8Array(300_000), { context, w: 3 }));
    story.settle();
    story.found(story.get('q'));
    story.settle();
    expect(story.isSuspect(C)).toBe(true);
    const fromC = world.tap({ from: C, to: 'q', kind: 'readReply' }, 'watch');
    for (let i = 0; i < 10; i++) story.found(story.get('q'));
    expect(fromC.frames.reduce((sum, { bytes }) => sum + bytes.length, 0)).toBeLessThan(10_000);
    // The owner that sends the state is slow. The suspect's reply is no reason to skip the hedge.
    world.tap({ from: A, to: 'q', kind: 'readReply' }, { delayMs: 3_000 });
    const call = story.get('q', { r: 1 });
    story.found(call);
    expect(call.tookMs).toBeLessThan(100);
  });

  // C may hold a write that only it and A had, so without C there is no telling what A has lost.
  it('a suspect row stays suspect while another owner is down: sloppy reads of a value succeed, strict reads and "not found" fail', () => {
    const story = new Story({ seed: 5, storage: 3 });
    const { world, A, B, C } = story;
    const strict = { sloppy: false };
    const context = story.written(story.put('p', 'V', { w: 3 }));
    story.settle();
    world.crash(C);
    story.corrupt(A);
    world.run(3_000);
    const written = story.written(story.put('p', 'W', { context, ...strict }));
    for (let i = 0; i < 3; i++) {
      expect(story.found(story.get('q')).values).toEqual(['W']);
      expect(story.found(story.get('q', { context: written })).values).toEqual(['W']);
      expect(story.failed(story.get('q', strict))).toMatchObject({
        code: 'quorum_unavailable',
        need: 2,
        got: 1,
      });
      story.untilRepairable();
    }
    const deleted = story.written(story.remove('p', { context: written, ...strict }));
    expect(story.row(A)?.digest).toBe(story.row(B)?.digest);
    expect(story.failed(story.get('q'))).toMatchObject({ code: 'quorum_unavailable', need: 2, got: 1 });
    expect(story.failed(story.remove('q'))).toMatchObject({ outcome: 'none' });
    // Writes that send a context need no read, so they still succeed.
    const again = story.written(story.put('p', 'X', { context: deleted, ...strict }));
    story.written(story.remove('p', { context: again, ...strict }));
    world.restart(C);
    world.run(3_000);
    story.found(story.get('q'));
    story.settle();
    expect(story.isSuspect(A)).toBe(false);
    expect(story.found(story.get('q', { ...strict, r: 3 }))).toMatchObject({ values: [], tombstones: 1 });
  });
});
