import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Flips a bit wherever a text occurs in the database or the table files of a stopped node, and returns how often that was.
 * SQLite can keep outdated copies of a row in the unused part of a page.
 */
export function flipBitIn(dataDir: string, text: string): number {
  let flips = 0;
  for (const name of globSync(['store.sqlite', 'store.rocksdb/*.sst'], { cwd: dataDir })) {
    const bytes = readFileSync(join(dataDir, name));
    const before = flips;
    for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text, at), flips++)
      bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
    if (flips > before) writeFileSync(join(dataDir, name), bytes);
  }
  return flips;
}
