// On a slow disk, a lead sends its dot before its sync ends. These scenarios take the write from it afterwards.

import { afterEach, expect, it } from 'vitest';
import { SqliteDisk } from '../../world/disks/sqlite-disk.ts';
import { Story } from '../story.ts';

const SYNC_MS = 20;
const REPAIR = { everyMs: 1_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 100 };
const disks: SqliteDisk[] = [];

afterEach(() => {
  for (const disk of disks.splice(0)) disk.remove();
});

function cluster(storage = 3) {
  const story = new Story({
    seed: 1,
    storage,
    syncMs: SYNC_MS,
    repair: REPAIR,
    disks: (id) => {
      const disk = new SqliteDisk(id);
      disks.push(disk);
      return disk;
    },
  });
  const { world } = story;
  const { lead } = story.preferences(story.key);
  const others = story.owners.filter((name) => name !== lead);
  // A node's first write also stores a meta record, and so is synced at once.
  // The coordinator needs the others to learn its latency.
  for (let i = 0; i < 20; i++) story.written(story.put('p', 'warm', { key: story.anotherKey(), w: 3 }));
  story.settle();
  const early = world.tap({ kind: 'earlyDot' }, 'watch');
  const untilDotIsSent = () => expect(world.until(() => early.seen > 0, 1_000)).toBeDefined();
  return { story, world, lead, others, early, untilDotIsSent };
}

// @rule 57
it.each([
  ['one sync', 'watch', 1],
  ['two syncs if the early dot is lost', 'drop', 2],
] as const)('a put waits for %s', (_, action, syncs) => {
  const { story, world } = cluster();
  world.tap({ kind: 'earlyDot' }, action);
  const merges = world.tap({ kind: 'merge' }, 'watch');
  const sentMs = world.nowMs;
  story.written(story.put('p', 'X', { w: 3 }));
  expect(Math.floor((world.nowMs - sentMs) / SYNC_MS)).toBe(syncs);
  story.settle();
  expect(merges.seen).toBe(2);
});

// @rule 57
it('a lead does not count towards W until its sync has ended', () => {
  const { story, world, lead, others, untilDotIsSent } = cluster();
  world.tap({ to: others[1]!, kind: 'merge' }, 'drop');
  const put = story.put('p', 'X', { sloppy: false });
  untilDotIsSent();
  world.run(SYNC_MS / 2);
  world.cutPower(lead);
  expect(story.failed(put)).toMatchObject({ outcome: 'unknown' });
});

// @rule 57
it('a write that its lead loses is acknowledged by the others, and survives the next write of that lead', () => {
  const { story, world, lead, untilDotIsSent } = cluster();
  const put = story.put('p', 'X');
  untilDotIsSent();
  world.run(SYNC_MS / 2);
  world.cutPower(lead);
  story.written(put);
  expect(story.holds(lead)).toEqual([]);
  world.start(lead);
  story.settle();
  story.written(story.put('q', 'Y', { w: 3 }));
  story.settle(10_000);
  expect(story.owners.map((node) => story.holds(node).join())).toEqual(['X,Y', 'X,Y', 'X,Y']);
  expect(story.duplicateDots([story.key])).toEqual([]);
});

// @rule 57
it('a lead that restarts after its early dot gets a copy, and mints no second dot', () => {
  const { story, world, lead, others, untilDotIsSent } = cluster();
  const requests = world.tap({ kind: 'lead', times: 1 }, 'watch');
  // Repair must not bring the lead its copy before the coordinator does.
  world.tap({ to: lead, kind: 'rowsResponse' }, 'drop');
  const put = story.put('p', 'X', { w: 3, timeoutMs: 40_000 });
  untilDotIsSent();
  world.run(SYNC_MS / 2);
  // The coordinator must not hear of the crash before the duplicate of its request is refused.
  world.freeze('p');
  world.cutPower(lead);
  world.start(lead);
  world.run(2_000);
  requests.replay();
  world.run(10);
  world.thaw('p');
  story.written(put);
  const dotsAt = (node: string) => story.stateAt(node)?.siblings.flatMap(({ dots }) => dots);
  expect(dotsAt(lead)).toHaveLength(1);
  expect(dotsAt(lead)).toEqual(dotsAt(others[0]!));
});

// @rule 57
it('a lead sends no early dot for a write that it already holds', () => {
  const { story, world, early } = cluster();
  const puts = [1, 2].map(() => story.put('p', 'X', { idempotencyKey: 'once' }));
  for (const put of puts) story.written(put);
  world.run(100);
  expect(early.frames.flatMap(({ messages }) => messages)).toMatchObject([{ outcome: 'minted' }]);
});

// @rule 57
it('a lead whose disk is full sends no early dot', () => {
  const { story, world, lead, early } = cluster();
  world.fill(lead, true);
  story.written(story.put('p', 'X'));
  expect(early.frames.map(({ from }) => from)).not.toContain(lead);
});

// @rule 57
it('a write to all owners is not delayed for long if a NATS server loses the reply after the early dot', () => {
  const { story, world, lead, untilDotIsSent } = cluster();
  const sentMs = world.nowMs;
  const put = story.put('p', 'X', { w: 3 });
  untilDotIsSent();
  world.run(SYNC_MS / 2);
  world.bus.failOver(lead, 100);
  story.written(put);
  expect(world.nowMs - sentMs).toBeLessThan(500);
});

// @rule 14, 57
it('a fallback takes the place of a lead that hangs after its early dot', () => {
  const { story, world, lead, untilDotIsSent } = cluster(5);
  const sentMs = world.nowMs;
  const put = story.put('p', 'X', { w: 3 });
  untilDotIsSent();
  world.freeze(lead);
  story.written(put);
  expect(world.nowMs - sentMs).toBeLessThan(600);
});
