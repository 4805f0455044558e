import { closeSync, fsyncSync, openSync } from 'node:fs';

export function syncFile(path: string): void {
  const file = openSync(path, 'r');
  fsyncSync(file);
  closeSync(file);
}

/** A file that was created or renamed only survives a power cut once its directory has been synced. */
export function syncDirectory(path: string): void {
  syncFile(path);
}
