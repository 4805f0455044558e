// Replicas refuse state that was read before a reap round began, so a coordinator with a write in flight must
// have its lead reconfirm it (rule 8). These scenarios show that the response stays truthful when the lead
// has lost the write or the write is superseded.

import type { Context } from '@circlet/shared/causality/context.ts';
import { describe, expect, it } from 'vitest';
import type { ClientCall } from '../../world/call.ts';
import { Story } from '../story.ts';

const REPAIR = { everyMs: 3_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100, reapEveryMs: 100_000 };
const skew = () => ({ monoMs: 0, wallMs: 1.8e12 });

/** Returns a story whose key is not led by the node that proposes reap rounds. */
function ledByAnother(): Story {
  for (let i = 0; ; i++) {
    const story = new Story({ seed: 5, storage: 3, repair: REPAIR, skew }, `key ${i}`);
    if (story.preferences(story.key).lead !== story.world.storage[0]) return story;
  }
}

// @rule 8
describe('a write that only its lead has when a reap round begins', () => {
  it.each(['lost', 'replaced by an older copy'])(
    'a write that only its lead had is acknowledged only if it is stored, when the disk of the lead was %s',
    (how) => {
      const story = ledByAnother();
      const { world } = story;
      const { lead } = story.preferences(story.key);
      // Give the round a tombstone to reap, and the key a row.
      const other = story.anotherKey();
      const context = story.written(story.put('q', 'dead', { key: other, w: 3 }));
      story.written(story.remove('q', { key: other, context, w: 3 }));
      story.written(story.put('q', 'V', { w: 3 }));
      world.run(62_000 - world.nowMs);
      const others = world.storage.filter((name) => name !== lead);
      const copies = others.map((to) => world.tap({ from: 'p', to, kind: 'merge' }, 'drop'));
      const older = world.cloneDisk(lead);
      const put = story.put('p', 'X', { timeoutMs: 60_000 });
      expect(world.until(() => story.holds(lead).includes('X'), 1_000)).toBeDefined();
      world.run(100);
      // Freeze p, or it would learn of the new disk and send the write again.
      if (how === 'lost') world.freeze('p');
      world.crash(lead);
      if (how === 'lost') world.wipe(lead);
      else world.replaceDisk(lead, older);
      world.start(lead);
      expect(world.until(() => world.memberState(lead) === 'active', 30_000)).toBeDefined();
      expect(world.until(() => world.newest?.reaping !== undefined, 50_000)).toBeDefined();
      if (how === 'lost') world.run(1_000);
      expect(world.storage.map((node) => story.holds(node))).toEqual([['V'], ['V'], ['V']]);
      for (const tap of copies) tap.stop();
      if (how === 'lost') world.thaw('p');
      const response = story.response(put);
      world.run(5_000);
      // The put may succeed or fail, but X must be stored exactly if it succeeds.
      const { values } = story.found(story.get('q', { r: 3 }));
      expect(values).toEqual(response.kind === 'written' ? ['V', 'X'] : ['V']);
    },
  );
});

// @rule 8
it('the retry of a superseded write succeeds although a reap round begins while it is in flight', () => {
  const story = new Story({ seed: 5, storage: 3, repair: REPAIR, skew });
  const { world } = story;
  const { lead } = story.preferences(story.key);
  story.written(story.put('p', 'X', { idempotencyKey: 'k', w: 3 }));
  const { context } = story.found(story.get('q'));
  story.written(story.put('q', 'Y', { context, w: 3 }));
  world.run(62_000 - world.nowMs);
  const others = world.storage.filter((name) => name !== lead);
  const copies = others.map((to) => world.tap({ from: 'p', to, kind: 'merge' }, 'drop'));
  const led = world.tap({ to: 'p', kind: 'leadReply' }, 'watch');
  const again = story.put('p', 'X', { idempotencyKey: 'k', timeoutMs: 60_000 });
  expect(world.until(() => led.seen > 0, 1_000)).toBeDefined();
  expect(world.until(() => world.newest?.reaping !== undefined, 50_000)).toBeDefined();
  for (const tap of copies) tap.stop();
  story.written(again);
  expect(story.found(story.get('q', { r: 3 })).values).toEqual(['Y']);
});

// @rule 8, 33
describe('a write that replicates what it has read, when a reap round begins', () => {
  const timeoutMs = 60_000;
  const keyed = { idempotencyKey: 'k', condition: { kind: 'matches', etags: ['*'] }, timeoutMs } as const;

  /** Drops the request's copies, or their replies, until its coordinator is about to learn of the round. */
  function interrupted(
    send: (story: Story, first: Context) => ClientCall,
    lost: 'merge' | 'mergeReply' = 'merge',
  ) {
    const story = new Story({ seed: 5, storage: 3, repair: REPAIR, skew });
    const { world } = story;
    const key = story.anotherKey();
    story.written(story.remove('q', { key, context: story.written(story.put('q', 'dead', { key })) }));
    const first = story.written(story.put('q', 'first'));
    story.written(story.put('q', 'V', { ...keyed, context: first }));
    world.run(62_000 - world.nowMs);
    const copies = world.tap({ [lost === 'merge' ? 'from' : 'to']: 'p', kind: lost }, 'drop');
    const call = send(story, first);
    expect(world.until(() => world.newest?.reaping !== undefined, 50_000)).toBeDefined();
    expect(call.isDone).toBe(false);
    copies.stop();
    return { story, call };
  }

  it('a touch reads again, and sets the expiry', () => {
    const { story, call } = interrupted((each) => each.touch('p', 60, { timeoutMs }));
    expect(story.found(call).values).toEqual(['V']);
    story.world.run(60_000);
    expect(story.found(story.get('q')).values).toEqual([]);
  });

  it('a touch that reads again undoes no later touch or put', () => {
    for (const value of ['V', 'new']) {
      const { story, call } = interrupted((each) => {
        const touch = each.touch('p', 60, { timeoutMs });
        each.settle(100);
        const { context } = each.found(each.get('q'));
        each.response(value === 'V' ? each.touch('q', 3_600) : each.put('q', value, { context }));
        return touch;
      }, 'mergeReply');
      story.response(call);
      story.world.run(70_000);
      expect(story.found(story.get('q')).values).toEqual([value]);
    }
  });

  it('the retry of a conditional put reads again, and counts once', () => {
    const { story, call } = interrupted((each, context) => each.put('p', 'V', { ...keyed, context }));
    expect(story.response(call)).toMatchObject({ kind: 'written', isReplayed: true });
    expect(story.found(story.get('q', { r: 3 })).values).toEqual(['V']);
  });

  it('the outcome of a touch stays unknown if its second read fails', () => {
    const { story, call } = interrupted((each) => each.touch('p', 60, { timeoutMs }));
    story.world.tap({ from: 'p', kind: 'read' }, 'drop');
    expect(story.failed(call)).toMatchObject({ outcome: 'unknown' });
  });
});
