// Random corruption of one node's real SQLite files, in 250 rounds of damage and restart. No read may return
// a wrong value, the damage must not spread, and the node must end up equal to the others (invariant 14).

import { must } from '@circlet/shared/assert.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { afterAll, expect, it } from 'vitest';
import { memoryDisk } from '../../world/disk.ts';
import { SqliteDisk } from '../../world/disks/sqlite-disk.ts';
import { keyNamed, Story } from '../story.ts';

const disks: SqliteDisk[] = [];
afterAll(() => {
  for (const disk of disks) disk.remove();
});

const ROUNDS = 250;
const FLIPS_MAX = 150;
const KEYS = Array.from({ length: 120 }, (_, i) => keyNamed(`k${i}`));

/** Flips random bits in the database file and the WAL, or truncates them. Returns the number of faults. */
function rot(disk: SqliteDisk, random: () => number): number {
  let done = 0;
  disk.damage((_, bytes) => {
    if (bytes.length === 0) return bytes;
    if (random() < 0.1) {
      done++;
      return bytes.subarray(0, Math.floor(random() * bytes.length));
    }
    for (let flips = Math.ceil(random() ** 3 * FLIPS_MAX); flips > 0; flips--) {
      const bit = Math.floor(random() * bytes.length * 8);
      bytes[bit >> 3] = must(bytes[bit >> 3], 'a byte') ^ (1 << (bit & 7));
      done++;
    }
    return bytes;
  });
  return done;
}

it('thousands of bit flips in the files of one of three replicas change no response, do not spread, and are repaired (invariant 14)', () => {
  const story = new Story({
    seed: 14,
    storage: 3,
    repair: { everyMs: 2_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 200 },
    disks: (id) => {
      if (disks.length > 0) return memoryDisk(id);
      const disk = new SqliteDisk(id);
      disks.push(disk);
      return disk;
    },
  });
  const { world } = story;
  const random = new Prng(7).next;
  const first = must(disks[0], 'the first pod has it');
  const written = KEYS.map((key, i) => {
    const value = `value ${i}`.padEnd(i % 10 === 0 ? 9_000 : 20, '.');
    return { key, value, context: story.written(story.put('p', value, { key, w: 3 })) };
  });
  story.settle();
  const pick = (at: number) => must(written[at % written.length], 'there are keys');

  let faults = 0;
  let answered = 0;
  let refused = 0;
  for (let round = 0; round < ROUNDS; round++) {
    if (round % 3 === 0) world.stop('n1');
    else world.crash('n1');
    world.changeDisk('n1', () => {
      faults += rot(first, random);
    });
    world.start('n1');
    for (let i = 0; i < 12; i++) {
      const { key, value } = pick(Math.floor(random() * KEYS.length));
      const call = story.get(i % 2 === 0 ? 'p' : 'q', { key, sloppy: i % 3 === 0 });
      if (story.response(call).kind === 'read') {
        answered++;
        expect(story.found(call).values).toEqual([shown(value)]);
      } else {
        refused++;
      }
      world.run(i === 5 ? 10_000 : 300);
    }
    // Write in every boot, so that the WAL is never empty.
    for (let i = 0; i < 4; i++) {
      const entry = pick(7 * round + i);
      entry.value = `round ${round}`.padEnd(20 + 50 * i, '.');
      entry.context = story.written(story.put('p', entry.value, { key: entry.key, context: entry.context }));
    }
    // Every fifth round, let the node finish its recovery before the next damage.
    if (round % 5 === 4) world.until(() => world.memberState('n1') === 'active', 120_000);
  }
  expect(faults).toBeGreaterThan(10_000);
  // Both kinds of repair happened: of single rows, and of a quarantined file by a refill.
  for (const event of ['row_suspect', 'refilled'])
    expect(world.logCounts.get(event) ?? 0).toBeGreaterThan(15);
  expect(answered).toBeGreaterThan(0.95 * (answered + refused));

  // Restart the node when it exits, as an orchestrator would.
  for (let i = 0; i < 60; i++) {
    if (!world.isRunning('n1')) world.start('n1');
    world.run(10_000);
  }
  expect(world.memberState('n1')).toBe('active');
  for (const { key, value } of written) {
    expect(story.ownersAgree(key)).toBe(true);
    const { values } = story.found(story.get('q', { key, r: 3, sloppy: false }));
    expect(values).toEqual([shown(value)]);
  }
}, 120_000);

/** `Story` truncates values to 40 bytes. */
const shown = (value: string) => value.slice(0, 40);
