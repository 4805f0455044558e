import { type BigIntStats, statSync } from 'node:fs';
import { resolve } from 'node:path';

/**
 * Tells whether paths still lead to the files that the process has open. After `rm`, `mv` or a mount over their
 * directory, writes and syncs go on succeeding, but the next start will not find what they wrote.
 */
export class OpenFiles {
  private readonly files: readonly { readonly path: string; readonly opened: BigIntStats }[];

  /** The files must stay open, which keeps the system from giving their inodes to others. */
  constructor(paths: readonly string[]) {
    this.files = paths.map((path) => ({ path: resolve(path), opened: statSync(path, { bigint: true }) }));
  }

  /** Returns what has become of the first file that is not at its path, or undefined if all are. */
  findMissing(): string | undefined {
    for (const { path, opened } of this.files) {
      try {
        const found = statSync(path, { bigint: true, throwIfNoEntry: false });
        if (found === undefined) return `${path} was deleted, moved or mounted over`;
        if (found.ino !== opened.ino || found.dev !== opened.dev) return `${path} was replaced`;
      } catch (error) {
        return `${path} cannot be reached (${(error as NodeJS.ErrnoException).code})`;
      }
    }
    return undefined;
  }
}
