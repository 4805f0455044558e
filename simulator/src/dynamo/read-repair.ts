import assert from 'node:assert/strict';
import { Narrator } from './narration/narrator.ts';
import type { Scenario } from './scenario.ts';

/** A read that meets a stale owner updates it, after the client has its response. */
export const readRepair: Scenario<{ R: number }> = {
  title: 'Read repair (Dynamo, section 5)',
  settings: { R: 2 }, // Try 1.
  choices: { R: [1, 2, 3] },

  play(stage, { R }) {
    // Three nodes have no fallback, and anti-entropy is off, so only a read can repair A.
    const narrator = new Narrator(stage, { storage: 3 });
    const { story } = narrator;
    const { world, A } = story;
    // With an idempotency key, B and C record the replaced write's id. Otherwise the read would send them that too.
    const context = story.written(story.put('p', 'tea', { w: 3, idempotencyKey: 'first' }));

    narrator.say('A was down while a client replaced "tea" with "coffee", and has come back.');
    world.crash(A);
    story.written(story.put('p', 'coffee', { context }));
    story.settle();
    world.start(A);
    world.run(10_000);
    narrator.showDisks();
    assert.deepEqual(story.holds(A), ['tea']);

    narrator.say('Another client reads the cart.', ['read', 'readReply', 'merge', 'mergeReply']);
    const { values } = narrator.get({ r: R });

    // The write reached two owners of three, so any two owners include one that has it.
    assert.deepEqual(values, R >= 2 ? ['coffee'] : ['tea']);
    assert.deepEqual(story.holds(A), ['coffee']);
    narrator.say(
      `The client got the ${R >= 2 ? 'new' : 'stale'} value, "${values.join()}", and the read repaired A.`,
    );
    narrator.showDisks();
  },
};
