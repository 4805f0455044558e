import { statSync } from 'node:fs';

/** Throws if the file system cannot tell. `existsSync` returns false then, and a store would pass for a new one. */
export function exists(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false }) !== undefined;
}
