import { expect, it } from 'vitest';
import { SteadyLoad } from '../quorums/steady-load.ts';
import { keyNamed, Story } from '../story.ts';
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

/** Counts the copies that n1 lacks among the first keys. Hints do not tell, because a copy that is only late gets one too. */
function missingAtN1(story: Story, keys: number) {
  return Array.from({ length: keys }, (_, i) => keyNamed(`key ${i}`)).filter((key) => {
    const owners = story.ownersOf(key);
    const has = (node: string) => story.row(node, 'rows', key) !== undefined;
    return owners.includes('n1') && !has('n1') && owners.some(has);
  }).length;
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
  ['six saturated', 4, 6, 750],
  ['six half idle', 1.5, 6, 300],
])('one of %s nodes catches up within %d times its absence', (_, times, storage, perSecond) => {
  const { story, load } = afterAbsence(perSecond, storage);
  const missed = missingAtN1(story, (perSecond * (3_000 + ABSENCE_MS)) / 1_000);
  expect(missed).toBeGreaterThan(1_000);
  story.world.start('n1');
  load.run(perSecond, times * ABSENCE_MS);
  // The writes of the last three seconds may be on their way.
  expect(missingAtN1(story, (perSecond * (1 + times) * ABSENCE_MS) / 1_000)).toBeLessThan(missed / 20);
  const { written: _written, 'overloaded, none': _refused, ...failures } = load.counts;
  expect(failures).toEqual({});
});
