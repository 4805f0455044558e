// During a move a slot has two nodes, its owner and its transition replica (rule 10). These scenarios let the
// new node miss a write after it was filled, and then destroy another copy. The write must survive, and no
// quorum may report it as not found.

import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it } from 'vitest';
import { slotsOf } from '../../checks/topologies.ts';
import { keyNamed, Story } from '../story.ts';

const strict = { sloppy: false };
const keys = Array.from({ length: 60 }, (_, i) => keyNamed(`k${i}`));

/**
 * Starts a join in which n4 takes one key's slot from n1, and holds it in `phase` after n4 has fetched
 * everything.
 */
function stoppedIn(phase: 'filling' | 'switching') {
  const story = new Story({ seed: 1, storage: 3 });
  const { world } = story;
  world.addStorage('n4', 'n4');
  world.start('n4');
  world.run(3_000);
  expect(world.operator.change('n1', { verb: 'join', names: ['n4'] })).toBeUndefined();
  expect(world.until(() => world.newest?.move?.phase === phase, 60_000)).toBeDefined();
  const nextStep = world.tap({ kind: 'epochPrepare' }, 'drop');
  world.run(10_000);
  const ring = must(world.coordinator('p').ring, 'p knows the cluster');
  const key = must(
    keys.find((each) =>
      slotsOf(ring, each).some(
        ({ owner, transitionReplica }) =>
          [owner, transitionReplica].includes('n1') && transitionReplica !== undefined,
      ),
    ),
    'n4 takes a slot from n1',
  );
  return { story, world, key, nextStep };
}

// @rule 10
describe("a write that a slot's new owner misses after it was filled (rule 10)", () => {
  it('a write that the new owner missed is never reported as not found, although an acknowledging owner loses its disk', () => {
    const { story, world, key, nextStep } = stoppedIn('filling');
    const lostWrites = world.tap(
      { to: 'n4', kind: ['lead', 'merge', 'hintPage', 'rowsResponse', 'refillResponse'] },
      'drop',
    );
    story.written(story.put('p', 'X', { key, ...strict }));
    world.crash('n3');
    world.wipe('n3');
    expect(world.newest?.move?.phase).toBe('filling');
    nextStep.stop();
    expect(world.until(() => world.newest?.move?.phase === 'switching', 60_000)).toBeDefined();

    // Of the nodes that serve reads now, only n2 has X. n3 and n4 must not form a quorum that says "not
    // found".
    expect(story.row('n4', 'rows', key)).toBeUndefined();
    const lostReads = world.tap({ to: 'n2', kind: 'read' }, 'drop');
    const lostRefill = world.tap({ to: 'n3', kind: ['rowsResponse', 'refillResponse'] }, 'drop');
    world.start('n3');
    expect(world.until(() => world.memberState('n3') === 'refilling', 60_000)).toBeDefined();
    world.run(2_000);
    expect(story.response(story.get('q', { key, ...strict })).kind).toBe('failed');

    for (const tap of [lostWrites, lostReads, lostRefill]) tap.stop();
    expect(world.until(() => world.newest?.move === undefined, 120_000)).toBeDefined();
    for (const owner of ['n2', 'n3', 'n4']) expect(story.row(owner, 'rows', key)).toBeDefined();
    expect(story.found(story.get('q', { key, ...strict })).values).toEqual(['X']);
  });

  it('a write that the new owner missed survives a disk loss and the old owner dropping its row', () => {
    const { story, world, key, nextStep } = stoppedIn('switching');
    const lostWrites = world.tap({ to: 'n4', kind: ['lead', 'merge', 'hintPage', 'rowsResponse'] }, 'drop');
    story.written(story.put('p', 'X', { key, ...strict }));
    world.crash('p');
    world.run(50);
    expect(['n1', 'n4'].map((node) => story.holds(node, key))).toEqual([['X'], []]);
    world.crash('n3');
    world.wipe('n3');
    nextStep.stop();
    expect(world.until(() => story.row('n1', 'rows', key) === undefined, 60_000)).toBeDefined();
    lostWrites.stop();
    world.start('n3');
    expect(world.until(() => world.memberState('n3') === 'active', 120_000)).toBeDefined();
    world.crash('n2');
    world.run(5_000);
    expect(story.found(story.get('q', { key, ...strict })).values).toEqual(['X']);
  });
});
