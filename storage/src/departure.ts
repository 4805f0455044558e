import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { STORE_FILE } from './sqlite/store-file.ts';
import { syncDirectory } from './sync-directory.ts';

/**
 * What stays in the data directory of a pod that has left. Only its store kept a founder from signing once more (protocol.md,
 * rule 12): founders that have all left would found a second, empty cluster beside the one that has their rows.
 */
export const DEPARTED_FILE = 'has-left';

export const hasDeparted = (dataDir: string) => existsSync(join(dataDir, DEPARTED_FILE));

/** Removes the store, with its log and whatever was set aside; nothing else that is in the directory. */
export function depart(dataDir: string): void {
  // Durable before the store goes: no crash leaves neither. Empty, as the disk may be full.
  writeFileSync(join(dataDir, DEPARTED_FILE), '', { flush: true });
  syncDirectory(dataDir);
  for (const name of readdirSync(dataDir)) if (name.startsWith(STORE_FILE)) rmSync(join(dataDir, name));
}
