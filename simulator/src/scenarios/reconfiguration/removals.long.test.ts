// @rule 45

import { expect, it } from 'vitest';
import { keyNamed, Story } from '../story.ts';

const KEYS_PER_NODE = 40;
const VALUE = new Uint8Array(10_000);
const REPAIR = { everyMs: 3_600_000, bytesPerSecond: 10_000, scrubRowsPerSecond: 0 };

/** Returns the virtual seconds from the removal of a node with 1.2 MB until all keys have three copies again. */
function secondsToHeal(storage: number): number {
  const story = new Story({ seed: 45, storage, vnodes: 256, repair: REPAIR });
  const { world } = story;
  for (let i = 0; i < KEYS_PER_NODE * storage; i++)
    story.written(story.put('p', VALUE, { key: keyNamed(`k${i}`) }));
  world.crash('n2');
  world.run(20_000);
  expect(world.operator.change('n1', { verb: 'remove', names: ['n2'] })).toBeUndefined();
  return (world.until(() => world.newest?.move?.phase === 'switching', 600_000) ?? Number.NaN) / 1000;
}

it('with the same data and bandwidth on each node, a larger cluster restores the copies of a removed node sooner', () => {
  const [six, twelve, thirty] = [secondsToHeal(6), secondsToHeal(12), secondsToHeal(30)];
  expect(twelve).toBeLessThan(0.8 * six);
  expect(thirty).toBeLessThan(0.8 * twelve);
});
