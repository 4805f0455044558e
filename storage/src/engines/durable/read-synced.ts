import { closeSync, fdatasyncSync, openSync, readFileSync } from 'node:fs';
import { exists } from '../../exists.ts';

/**
 * Syncs a small file and then reads it, so that the result also survives a power cut. Its writer may have
 * been killed before syncing.
 */
export function readSynced(path: string): Buffer {
  if (!exists(path)) return Buffer.alloc(0);
  const file = openSync(path, 'r');
  try {
    fdatasyncSync(file);
    return readFileSync(file);
  } finally {
    closeSync(file);
  }
}
