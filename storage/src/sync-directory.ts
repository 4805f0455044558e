import { closeSync, fsyncSync, openSync } from 'node:fs';

/** A file that was made or renamed is there after a power cut only when its directory has been synced. */
export function syncDirectory(path: string): void {
  const directory = openSync(path, 'r');
  fsyncSync(directory);
  closeSync(directory);
}
