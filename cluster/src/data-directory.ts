import { existsSync, readdirSync, realpathSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { makeDirectory, UnwritableError, whyUnwritable } from '@circlet/shared/io/file-errors.ts';
import { createPrivately } from '@circlet/storage/engines/private-files.ts';

export const DEFAULT_DATA_DIR = '.circlet';

/**
 * Creates a local cluster's directory, and keeps its data and secrets from other users and out of Git. `dataDir` is
 * absolute. It sets the umask, so only an entry point may call it.
 */
export function prepareDataDirectory(dataDir: string): void {
  createPrivately();
  makeDirectory(dataDir);
  const why = whyUnwritable(dataDir);
  if (why !== undefined) throw new UnwritableError(dataDir, why);
  const ignoreFile = join(dataDir, '.gitignore');
  if (isOwn(dataDir) && !existsSync(ignoreFile)) writeFileSync(ignoreFile, '*\n');
}

/** Any other directory has files of the user, or will have, which Git must go on seeing. */
function isOwn(dataDir: string): boolean {
  return (
    basename(dataDir) === DEFAULT_DATA_DIR ||
    (readdirSync(dataDir).length === 0 && realpathSync(dataDir) !== process.cwd())
  );
}
