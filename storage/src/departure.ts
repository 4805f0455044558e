import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { exists } from './exists.ts';
import { removePlaceholder } from './engines/data-directory.ts';
import type { StoreFiles } from './engines/durable/durable-engine.ts';
import { syncDirectory } from './sync-directory.ts';

/**
 * The marker that stays in the data directory of a node that has left. Only its store kept a founder from
 * signing a founding again (rule 12). Without the marker, founders that have all left would found a second,
 * empty cluster next to the one that holds their data.
 */
export const DEPARTED_FILE = 'has-left';

/** What follows the store's name in the directories that an engine creates. */
const OWN_DIRECTORY = /^(?:|\.damaged(?:-\d+)?|\.restoring|\.copy|\.unreadable)$/;

export const hasDeparted = (dataDir: string) => exists(join(dataDir, DEPARTED_FILE));

/** Removes the store, its side files and any quarantined copy, and nothing else in the directory. */
export function depart(files: StoreFiles, dataDir: string): void {
  // Make the marker durable first, so that a crash leaves at least one of the two. It is empty because the
  // disk may be full.
  writeFileSync(join(dataDir, DEPARTED_FILE), '', { flush: true });
  syncDirectory(dataDir);
  for (const entry of readdirSync(dataDir, { withFileTypes: true })) {
    const isOwnDirectory =
      files.isDirectory === true && OWN_DIRECTORY.test(entry.name.slice(files.name.length));
    const isOwn = entry.name.startsWith(files.name) && (!entry.isDirectory() || isOwnDirectory);
    if (isOwn) rmSync(join(dataDir, entry.name), { recursive: true });
  }
  removePlaceholder(dataDir);
}
