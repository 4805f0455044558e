import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { removePlaceholder } from './engines/data-directory.ts';
import type { StoreFiles } from './engines/durable/durable-engine.ts';
import { syncDirectory } from './sync-directory.ts';

/**
 * The marker that stays in the data directory of a node that has left. Only its store kept a founder from
 * signing a founding again (rule 12). Without the marker, founders that have all left would found a second,
 * empty cluster next to the one that holds their data.
 */
export const DEPARTED_FILE = 'has-left';

export const hasDeparted = (dataDir: string) => existsSync(join(dataDir, DEPARTED_FILE));

/** Removes the store, its side files and any quarantined copy, and nothing else in the directory. */
export function depart(files: StoreFiles, dataDir: string): void {
  // Make the marker durable first, so that a crash leaves at least one of the two. It is empty because the
  // disk may be full.
  writeFileSync(join(dataDir, DEPARTED_FILE), '', { flush: true });
  syncDirectory(dataDir);
  const stores = files.isDirectory ? ['', '.damaged', '.restoring'].map((end) => files.name + end) : [];
  for (const entry of readdirSync(dataDir, { withFileTypes: true })) {
    const isOwn = entry.isDirectory() ? stores.includes(entry.name) : entry.name.startsWith(files.name);
    if (isOwn) rmSync(join(dataDir, entry.name), { recursive: true });
  }
  removePlaceholder(dataDir);
}
