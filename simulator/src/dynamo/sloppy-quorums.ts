import assert from 'node:assert/strict';
import { Narrator, WRITES } from './narration/narrator.ts';
import { count } from './narration/wording.ts';
import type { Scenario } from './scenario.ts';

/** While two of a key's three owners are down, a put succeeds if other nodes can make up its W copies. */
export const sloppyQuorums: Scenario<{ nodes: number; W: number; sloppy: boolean }> = {
  title: 'Sloppy quorums (Dynamo, sections 4.5 and 4.6)',
  settings: { nodes: 5, W: 2, sloppy: true }, // Try nodes: 3, and then W: 1 as well.
  choices: { nodes: [3, 4, 5], W: [1, 2, 3], sloppy: [true, false] },

  play(stage, { nodes, W, sloppy }) {
    const narrator = new Narrator(stage, { storage: nodes });
    const { world, B, C, fallbacks } = narrator.story;

    narrator.say('A, B and C own the cart. B and C crash, and a moment later a client puts "tea".', WRITES);
    world.crash(B);
    world.crash(C);
    const first = narrator.put('tea', { w: W, sloppy });

    narrator.say('Ten seconds later, B and C are still down. The client puts "coffee".', WRITES);
    world.run(10_000);
    const second = narrator.put('coffee', { w: W, sloppy, ...(first.context && { context: first.context }) });

    const counting = sloppy ? 1 + fallbacks.length : 1;
    const succeeds = counting >= W;
    assert.equal(first.context !== undefined, succeeds);
    assert.equal(second.context !== undefined, succeeds);
    // Hints count only once the owners are down (rule 44), and a put fails only once they could have reconnected.
    if (W > 1) assert.equal(first.seconds, succeeds ? 4.5 : 1.5);
    else assert.equal(first.seconds, 0);
    assert.equal(second.seconds, 0, 'a later put does not wait again');
    narrator.say(
      `Both puts ${succeeds ? 'succeeded' : 'failed'}: W is ${W}, and ${count(counting, 'node')} could count towards it.`,
    );
    narrator.showDisks();
  },
};
