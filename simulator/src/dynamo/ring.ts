import assert from 'node:assert/strict';
import { must } from '@circlet/shared/assert.ts';
import { positionHex, positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { Narrator, WRITES } from './narration/narrator.ts';
import type { Scenario } from './scenario.ts';

/** A key's hash decides its owners, and a new node takes over its share without moving any other data. */
export const ring: Scenario<{ vnodes: number }> = {
  title: 'The ring (Dynamo, sections 4.2, 4.3 and 6.2)',
  settings: { vnodes: 16 }, // Try 2.
  choices: { vnodes: [2, 4, 8, 16] },

  play(stage, { vnodes }) {
    const narrator = new Narrator(stage, { storage: 6, spares: 1, vnodes });
    const { story, wording } = narrator;
    const { world, A, B, C } = story;
    const F = must(narrator.nodes[5], 'a sixth node');
    narrator.fill(199);

    const position = positionOf(story.key);
    const hash = positionHex(position).slice(0, 8);
    narrator.say(
      `A client puts "tea" in the cart. The key's hash, ${hash}..., lies in vnode ${vnodeOf(position, vnodes)}.`,
      WRITES,
    );
    narrator.put('tea');
    assert.deepEqual(
      narrator.nodes.filter((node) => story.holds(node).length > 0),
      [A, B, C],
    );

    narrator.say('Five nodes share 200 keys. Each vnode has three owners, marked x.');
    const before = showOwners(narrator);

    narrator.say('An operator adds the node F.');
    assert.equal(world.operator.change(A, { verb: 'join', names: [F] }), undefined);
    world.run(30_000);
    const after = showOwners(narrator);

    const receivers = after.flatMap((owners, vnode) =>
      owners.filter((node) => !before[vnode]?.includes(node)),
    );
    assert.deepEqual(new Set(receivers), new Set([F]), 'no data moves between the old nodes');
    assert.equal(receivers.length, (3 * vnodes) / 6, 'the new node gets a sixth');
    narrator.say(
      `${wording.name(F)} took over ${receivers.length} of the ${3 * vnodes} copies of vnodes, and no other copy moved.`,
    );
  },
};

/** Prints the coordinator's ring and the number of keys on each disk. Returns the owners of each vnode. */
function showOwners(narrator: Narrator): readonly (readonly string[])[] {
  const { world } = narrator.story;
  const current = must(world.coordinator('p').ring, 'the coordinator has a ring');
  const owners = Array.from({ length: current.vnodes }, (_, vnode) => current.owners(vnode));
  narrator.note(`vnode${owners.map((_, vnode) => String(vnode).padStart(3)).join('')}`);
  for (const node of narrator.nodes.filter((name) => current.member(name) !== undefined)) {
    const marks = owners.map((names) => (names.includes(node) ? '  x' : '  .')).join('');
    const keys = String(world.store(node).count('rows')).padStart(6);
    narrator.note(`${narrator.wording.name(node).padEnd(5)}${marks}${keys} keys`);
  }
  return owners;
}
