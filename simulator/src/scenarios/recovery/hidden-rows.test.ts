// A flipped bit in an interior B-tree page can hide rows from lookups while scans still find them and every
// row checksum holds. The node must detect this by itself, or it would answer "not found" for keys that it
// has (invariant 14).

import { must } from '@circlet/shared/assert.ts';
import { expect, it, onTestFinished } from 'vitest';
import { memoryDisk } from '../../world/disk.ts';
import { SqliteDisk } from '../../world/disks/sqlite-disk.ts';
import { keyNamed, Story } from '../story.ts';

const KEYS = Array.from({ length: 200 }, (_, i) => keyNamed(`k${i}`));
/**
 * Page 3 is the root of `rows`. Each of its cells is a four-byte child page number and a key
 * (sqlite.org/fileformat2.html, section 1.6).
 */
const ROOT = 2 * 4096;

it('a bit flip that hides rows from lookups but not from scans is detected without a client read (invariant 14)', () => {
  let disk: SqliteDisk | undefined;
  onTestFinished(() => disk?.remove());
  const story = new Story({
    seed: 1,
    storage: 3,
    repair: { everyMs: 5_000, bytesPerSecond: 8_000_000, scrubRowsPerSecond: 500 },
    disks: (id) => (disk === undefined ? (disk = new SqliteDisk(id)) : memoryDisk(id)),
  });
  const { world } = story;
  for (const key of KEYS) story.written(story.put('p', 'X'.repeat(200), { key, w: 3 }));
  world.stop('n1');
  world.changeDisk('n1', () =>
    must(disk, 'the first pod has it').damage((file, bytes) => {
      if (file !== 'main') return bytes;
      const page = Buffer.from(bytes.buffer, bytes.byteOffset + ROOT, 4096);
      const at = page.readUInt16BE(12 + 2 * (page.readUInt16BE(3) - 2)) + 4 + 1;
      page.writeUInt8(page.readUInt8(at) ^ 0x10, at);
      return bytes;
    }),
  );
  // Restart the node when it exits, as an orchestrator would.
  for (let i = 0; i < 10; i++) {
    if (!world.isRunning('n1')) world.start('n1');
    world.run(10_000);
  }
  expect(world.logCount('refilled')).toBeGreaterThan(0);
  expect(KEYS.filter((key) => !story.ownersAgree(key))).toEqual([]);
});
