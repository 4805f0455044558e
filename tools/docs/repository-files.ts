import { readdirSync } from 'node:fs';
import { join } from 'node:path';

export const ROOT = join(import.meta.dirname, '../..');

/** Folders of installed or generated files. */
const SKIPPED = /(^|\/)(node_modules|dist|coverage|\.(?!ci$)[^/]+)$|^simulator\/(ledger|failures)$/;

/** Returns the paths of the repository's own files, relative to its root and sorted. */
export function repositoryFiles(folder = ''): readonly string[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true })
    .flatMap((entry) => {
      const path = folder === '' ? entry.name : `${folder}/${entry.name}`;
      if (!entry.isDirectory()) return entry.isFile() ? [path] : [];
      return SKIPPED.test(path) ? [] : repositoryFiles(path);
    })
    .toSorted();
}
