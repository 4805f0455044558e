import { expect, it } from 'vitest';
import { SteadyLoad } from '../quorums/steady-load.ts';
import { Story } from '../story.ts';
import { DEFAULT_REPAIR } from '../zones/traffic.ts';

const ABSENCE_MS = 10_000;
/** A volume stores 300 entries a second, so four nodes take 400 puts. */
const commitMs = (_node: string, entries: number) => entries && 2 + (1_000 * entries) / 300;

function afterAbsence(perSecond: number, storage = 4) {
  const options = { storage, coordinators: 1, requestsMax: 2_000, commitMs, repair: DEFAULT_REPAIR };
  const story = new Story({ seed: 1, ...options });
  const load = new SteadyLoad(story, 'plain');
  load.run(perSecond, 3_000);
  story.world.crash('n1');
  load.run(perSecond, ABSENCE_MS);
  return { story, load };
}

it('a lost pull is repeated while the pages of other holders wait', () => {
  const { story, load } = afterAbsence(500);
  story.world.tap({ kind: 'hintPull', to: 'n2', times: 1 }, 'drop');
  const pages = story.world.tap({ kind: 'hintPage', from: 'n2' }, 'watch');
  story.world.start('n1');
  load.run(500, 7_000);
  expect(pages.seen).toBeGreaterThan(0);
});

it.each([
  ['four saturated', 2, 4, 500],
  ['six saturated', 5.5, 6, 750],
  ['six half idle', 1.5, 6, 300],
])('one of %s nodes catches up within %d times its absence', (_, times, storage, perSecond) => {
  const { story, load } = afterAbsence(perSecond, storage);
  const missed = story.hints();
  expect(missed).toBeGreaterThan(1_000);
  story.world.start('n1');
  load.run(perSecond, times * ABSENCE_MS);
  expect(story.hints()).toBeLessThan(missed / 20);
  // A write can time out if two of its owners lag by seconds.
  const { written = 0, 'overloaded, none': _refused, 'timeout, unknown': late = 0, ...others } = load.counts;
  expect(others).toEqual({});
  expect(late).toBeLessThan(written / 10_000);
});
