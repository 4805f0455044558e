// A zone of two nodes is cut off, and goes on acknowledging writes that only those two have.

import type { ChangeRequest } from '@circlet/shared/api/changes.ts';
import { expect, it } from 'vitest';
import { SimulatedAdmin } from '../simulated-admin.ts';
import { Story } from '../story.ts';

function withCutOff(...nodes: readonly string[]) {
  const story = new Story({ seed: 1, storage: 6, zones: 3 });
  const { world } = story;
  const rest = world.storage.filter((node) => !nodes.includes(node));
  const spares = ['n8', 'n9'];
  for (const spare of spares) {
    world.addStorage(spare, spare);
    world.start(spare);
  }
  world.run(3_000);
  world.partition([...nodes, 'q'], [...rest, ...spares, 'p']);
  world.run(60_000);
  return { story, world, admin: new SimulatedAdmin(world, 'p') };
}

const replace = (name: string, by: string): ChangeRequest => ({ verb: 'replace', names: [name, by] });
const WAY_FORWARD = 'Bring a dead node back first, or commit with "loseData": true (--lose-data).';

// @rule 45
it('removing two members at once needs consent, although neither is known to hold a hint', async () => {
  const { story, admin } = withCutOff('n1', 'n4');
  story.written(story.put('q', 'X'));
  const removal: ChangeRequest = { verb: 'remove', names: ['n1', 'n4'] };
  const why = `n1 and n4 may have the only copies of acknowledged writes, because a write needs only 2 nodes. ${WAY_FORWARD}`;
  expect(await admin.commitWithoutConsent(removal)).toBe(why);
  expect(await admin.plan(removal)).toMatchObject({
    givenUp: ['n1', 'n4'].map((node) => ({ node, keys: 0 })),
    warnings: expect.arrayContaining([why]),
  });
  expect(await admin.commit(removal)).toBeUndefined();
});

// @rule 45
it.each([
  ['removed', { verb: 'remove', names: ['n1'] } satisfies ChangeRequest, 'n4 and the lost disk of n1'],
  ['replaced', replace('n1', 'n8'), 'n4 and a disk that may have been replaced during the outage'],
])('once one of the two is %s, giving up the other needs consent', async (_, first, disks) => {
  const { world, admin } = withCutOff('n1', 'n4');
  expect(await admin.commitWithoutConsent(first)).toBeUndefined();
  world.run(60_000);
  for (const second of [replace('n4', 'n9'), { verb: 'remove', names: ['n4'] } satisfies ChangeRequest])
    expect(await admin.commitWithoutConsent(second)).toContain(`${disks} may have the only copies`);
});

// @rule 45
it('a member that dies after another has been restored is replaced without consent', async () => {
  const { world, admin } = withCutOff('n1');
  expect(await admin.commitWithoutConsent(replace('n1', 'n8'))).toBeUndefined();
  world.run(60_000);
  expect(world.memberState('n8')).toBe('active');
  world.crash('n4');
  world.run(60_000);
  expect(await admin.commitWithoutConsent(replace('n4', 'n9'))).toBeUndefined();
});

it('two members that hand their data over leave without consent', async () => {
  const { admin } = withCutOff();
  const leave: ChangeRequest = { verb: 'leave', names: ['n1', 'n4'] };
  expect(await admin.plan(leave)).toMatchObject({ givenUp: [] });
  expect(await admin.commitWithoutConsent(leave)).toBeUndefined();
});
