// A node that restarts with an empty disk is refilled automatically (rule 13). It has forgotten writes that
// it acknowledged, so it counts towards read quorums only after it has merged the data of every other owner.

import { describe, expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const strict = { sloppy: false };
const keys = Array.from({ length: 40 }, (_, i) => keyNamed(`k${i}`));

// @rule 13
describe('a node that restarts with an empty disk (rule 13)', () => {
  it('a node with an empty disk is refilled without an operator, while strict reads and writes continue', () => {
    const story = new Story({ seed: 1, storage: 3 });
    const { world, A, B, C } = story;
    for (const key of keys) story.written(story.put('p', 'before', { key, w: 3 }));
    story.settle();
    world.crash(A);
    world.wipe(A);
    world.start(A);
    for (let i = 0; world.memberState(A) !== 'active'; i++) {
      const key = keys[i % keys.length] ?? keyNamed('k0');
      const { context } = story.found(story.get('q', { key, ...strict }));
      story.written(story.put('p', `during ${i}`, { key, context, ...strict }));
      world.run(200);
      if (world.nowMs > 200_000) throw new Error('it was never refilled');
    }
    world.run(5_000);
    for (const key of keys) {
      expect(story.found(story.get('q', { key, r: 3, ...strict })).values).toHaveLength(1);
      expect(story.ownersAgree(key)).toBe(true);
    }
    expect([A, B, C].map((node) => world.store(node).count('rows'))).toEqual([40, 40, 40]);
  });

  it("a refilled node reuses no dot of its old disk, and does not mistake those dots for a clone's", () => {
    const story = new Story({ seed: 3, storage: 3 });
    const { world, A } = story;
    let context = story.written(story.put('p', 'v0', { w: 3 }));
    for (let i = 1; i < 5; i++) context = story.written(story.put('p', `v${i}`, { context, w: 3 }));
    story.settle();
    world.crash(A);
    world.wipe(A);
    world.start(A);
    world.until(() => world.memberState(A) === 'active', 60_000);
    world.run(3_000);
    context = story.written(story.put('p', 'after', { context, w: 3 }));
    story.settle();
    expect(story.found(story.get('q', { r: 3, ...strict })).values).toEqual(['after']);
    expect(world.alarms.map(({ notice }) => notice.event)).not.toContain('identity_clone');
  });

  it.each(['lost its disk', 'replaced a dead member'])(
    'a node that %s receives under 1.05 times the data it needs, even with anti-entropy running',
    (how) => {
      const repair = { everyMs: 5_000, bytesPerSecond: 20_000, scrubRowsPerSecond: 500 };
      const story = new Story({ seed: 11, storage: 4, repair });
      const { world } = story;
      for (const key of keys) story.written(story.put('p', 'v'.repeat(10_000), { key, w: 3 }));
      story.settle();
      const node = how === 'lost its disk' ? 'n2' : 'n9';
      const responses = world.tap({ to: node, kind: ['refillResponse', 'rowsResponse'] }, 'watch');
      world.crash('n2');
      if (node === 'n2') {
        world.wipe(node);
        world.start(node);
      } else {
        world.addStorage(node, node);
        world.start(node);
        world.run(60_000);
        expect(world.operator.change('n1', { verb: 'replace', names: ['n2', node] })).toBeUndefined();
      }
      world.until(() => world.store(node).count('rows') > 0 && world.memberState(node) === 'active', 600_000);
      world.run(20_000);
      const bytesOf = (states: readonly { readonly state: Uint8Array }[]) =>
        states.reduce((sum, { state }) => sum + state.length, 0);
      const wanted = bytesOf(keys.flatMap((key) => story.row(node, 'rows', key) ?? []));
      const sent = responses.frames.flatMap(({ messages }) =>
        messages.flatMap((message) =>
          message.kind === 'refillResponse' || message.kind === 'rowsResponse' ? message.entries : [],
        ),
      );
      expect(wanted).toBeGreaterThan(100_000);
      expect(bytesOf(sent)).toBeGreaterThanOrEqual(wanted);
      expect(bytesOf(sent)).toBeLessThan(1.05 * wanted);
    },
  );
});
