import { closeSync, existsSync, fdatasyncSync, openSync, readFileSync } from 'node:fs';

/** A small file as the next process would find it after a power cut, too: whoever wrote it may have been killed before it was synced. */
export function readSynced(path: string): Buffer {
  if (!existsSync(path)) return Buffer.alloc(0);
  const file = openSync(path, 'r');
  try {
    fdatasyncSync(file);
    return readFileSync(file);
  } finally {
    closeSync(file);
  }
}
