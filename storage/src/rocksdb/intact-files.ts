import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Database } from './database.ts';
import { withRecord } from './log-files.ts';

/** The tag of a manifest's record that removes a table file. Its level and its number follow. */
const DELETED_FILE = 6;

export const viewPathOf = (path: string) => `${path}.view`;

/**
 * Opens a read-only view of a store without some of its table files. The view has links to the store's files, and a
 * manifest of its own. It shows which keys the other files have, but its values may be outdated or deleted.
 */
export function openWithout(
  path: string,
  store: Database,
  tables: Iterable<string>,
  cacheKiB: number,
): Database {
  const view = viewPathOf(path);
  rmSync(view, { recursive: true, force: true });
  mkdirSync(view);
  const manifest = readFileSync(join(path, 'CURRENT'), 'latin1').trim();
  for (const name of readdirSync(path))
    if (name !== manifest && !name.startsWith('LO')) symlinkSync(resolve(path, name), join(view, name));
  let edits: Buffer = readFileSync(join(path, manifest));
  for (const name of tables) {
    const number = Number.parseInt(name, 10);
    const level = store.levelOf(number);
    if (level !== undefined) edits = withRecord(edits, [DELETED_FILE, level, ...varintOf(number)]);
  }
  writeFileSync(join(view, manifest), edits);
  return new Database(view, cacheKiB, false);
}

function varintOf(number: number): readonly number[] {
  return number < 128 ? [number] : [128 + (number % 128), ...varintOf(Math.floor(number / 128))];
}
