import assert from 'node:assert/strict';
import { positionHex, positionOf } from '@circlet/shared/ring/position.ts';
import { Narrator } from './narration/narrator.ts';
import { count } from './narration/wording.ts';
import type { Scenario } from './scenario.ts';

const KEYS = 1_000;

/** Two owners find the one key in which they differ, and send no other. */
export const merkleTrees: Scenario<{ missesWrite: boolean }> = {
  title: 'Merkle trees (Dynamo, section 4.7)',
  settings: { missesWrite: true }, // Try false.
  choices: { missesWrite: [true, false] },

  play(stage, { missesWrite }) {
    const repair = { everyMs: 5_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 1 };
    const narrator = new Narrator(stage, { storage: 3, vnodes: 1, repair });
    const { story } = narrator;
    const { world, A, B, C } = story;
    // Every owner starts comparisons. To follow a single one, drop the first message of all others.
    world.tap({ kind: 'treeRoots', from: [B, C] }, 'drop');
    world.tap({ kind: 'treeRoots', to: B }, 'drop');
    const notYet = world.tap({ kind: 'treeRoots' }, 'drop');
    narrator.fill(KEYS - 1);
    const context = story.written(story.put('p', 'tea', { w: 3 }));

    const hash = positionHex(positionOf(story.key)).slice(0, 8);
    narrator.say(`A, B and C own a vnode of ${KEYS} keys. One is the cart, whose hash is ${hash}...`);
    narrator.say(
      `A client replaces "tea" with "coffee"${missesWrite ? ", and the network loses C's copy" : ''}.`,
    );
    if (missesWrite) world.tap({ kind: 'merge', to: C }, 'drop');
    story.written(story.put('p', 'coffee', { context }));
    story.settle();
    narrator.showDisks();

    narrator.say('A compares its tree with that of C.', [
      'treeRoots',
      'treeNodes',
      'treeRows',
      'rowsRequest',
      'rowsResponse',
    ]);
    const transfers = world.tap({ kind: 'rowsResponse' }, 'watch');
    notYet.stop();
    world.run(15_000);

    const sent = transfers.frames
      .flatMap(({ messages }) => messages)
      .flatMap((message) => (message.kind === 'rowsResponse' ? message.entries : []));
    assert.equal(sent.length, missesWrite ? 1 : 0);
    assert.equal(world.rootOf(C, 0), world.rootOf(A, 0));
    assert.deepEqual(story.holds(C), ['coffee']);
    narrator.say(
      `Both have "coffee" and the same root hash. They sent ${count(sent.length, 'value')} out of ${KEYS}.`,
    );
  },
};
