import { statSync } from 'node:fs';
import { dirname } from 'node:path';
import { makeDirectory, UnwritableError, whyUnwritable } from '@circlet/shared/io/file-errors.ts';
import { ballastPathOf } from './ballast.ts';
import { StoreUnusable } from '../errors.ts';
import type { StoreFiles } from './durable-engine.ts';
import { mirrorPathOf } from './meta-mirror.ts';

export const lockPathOf = (path: string) => `${path}.lock`;

/**
 * Creates a store's directory, and throws unless this process can write it and the store's files. An engine could
 * report such a file as an I/O error, or with the code of a corrupt header.
 */
export function ensureWritable(files: StoreFiles, path: string): void {
  const directory = dirname(path);
  makeDirectory(directory);
  const obstacle = whyUnwritable(directory);
  if (obstacle !== undefined) throw new UnwritableError(directory, obstacle);
  const sideFiles = [...files.logs, lockPathOf, ...files.sideFiles, mirrorPathOf, ballastPathOf].map((of) =>
    of(path),
  );
  for (const file of [path, ...sideFiles]) {
    const isDirectory = statSync(file, { throwIfNoEntry: false })?.isDirectory() === true;
    const mayBeDirectory = file === path && files.isDirectory === true;
    const why = isDirectory && !mayBeDirectory ? 'it is a directory' : whyUnwritable(file);
    if (why !== undefined) throw new StoreUnusable(`cannot write ${file}: ${why}`);
  }
}
