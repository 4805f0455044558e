import assert from 'node:assert/strict';
import { Narrator, WRITES } from './narration/narrator.ts';
import type { Scenario } from './scenario.ts';

/** A fallback keeps a write for an owner that is down, and deletes it only after the owner has stored it. */
export const hintedHandoff: Scenario<{ fallbackCrashes: boolean }> = {
  title: 'Hinted handoff (Dynamo, section 4.6)',
  settings: { fallbackCrashes: false }, // Try true.
  choices: { fallbackCrashes: [false, true] },

  play(stage, { fallbackCrashes }) {
    // Anti-entropy is off and no client reads, so only the hint can bring the write to C.
    const narrator = new Narrator(stage, { storage: 5 });
    const { story } = narrator;
    const { world, C, D } = story;

    narrator.say('A, B and C own the cart. While C is down, a client puts "tea".', WRITES);
    world.crash(C);
    world.run(20_000);
    narrator.put('tea');
    assert.deepEqual(story.holds(D), ['tea']);

    if (fallbackCrashes) {
      narrator.say('D crashes too.');
      world.crash(D);
    }
    narrator.say('C starts again.', ['hintOffer', 'hintPull', 'hintPage', 'hintAck']);
    world.start(C);
    world.run(20_000);

    assert.deepEqual(story.holds(C), fallbackCrashes ? [] : ['tea']);
    assert.deepEqual(story.holds(D), fallbackCrashes ? ['tea'] : []);
    narrator.say(
      fallbackCrashes
        ? "C still lacks the write, because its hint is waiting on D's disk."
        : 'All three owners have the write, and D has deleted its hint.',
    );
    narrator.showDisks();
  },
};
