import { closeSync, fsyncSync, openSync } from 'node:fs';

/**
 * Syncs a directory. A file that was created or renamed only survives a power cut once this has been done.
 */
export function syncDirectory(path: string): void {
  const directory = openSync(path, 'r');
  fsyncSync(directory);
  closeSync(directory);
}
