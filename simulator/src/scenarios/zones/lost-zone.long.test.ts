import { expect, it } from 'vitest';
import { keyNamed } from '../story.ts';
import { DEFAULT_REPAIR, inThreeZones, nodesIn } from './traffic.ts';

const SECONDS = 3_600;
const HINTS_MAX = 50;

it('thirty nodes serve through an hour without a zone, although the hints fill, and then have equal replicas', () => {
  const story = inThreeZones(30, { repair: DEFAULT_REPAIR, hintKeysMax: HINTS_MAX });
  const { world } = story;
  const lost = nodesIn(world, 'z3');
  const keys = Array.from({ length: SECONDS }, (_, n) => keyNamed(`k${n}`));
  for (const name of lost) world.crash(name);
  for (const key of keys) {
    expect(story.found(story.get('q', { key })).values).toEqual([]);
    story.written(story.put('p', 'V', { key }));
    expect(story.found(story.get('q', { key })).values).toEqual(['V']);
    world.run(1_000);
  }
  expect(story.hints()).toBe(20 * HINTS_MAX);

  for (const name of lost) world.start(name);
  const isWhole = () => story.hints() === 0 && keys.every((key) => story.ownersAgree(key));
  let seconds = 0;
  for (; seconds < 600 && !isWhole(); seconds += 5) world.run(5_000);
  expect(seconds).toBeLessThan(120);
  expect(world.alarms).toEqual([]);
}, 600_000);
