import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';

/** RocksDB keeps its table files open itself. It closes a full WAL before that is flushed. */
const NEEDED = /^(?:\d+\.log|CURRENT|MANIFEST-\d+|OPTIONS-\d+)$/;

/** Keeps a store's files open, so that an operator can still copy all of them from the process once they are deleted. */
export class HeldFiles {
  private descriptors: readonly number[] = [];

  /** Holds the needed ones of these files in place of the earlier ones. If one has gone, it changes nothing, and returns false. */
  replace(directory: string, names: Iterable<string>): boolean {
    const opened: number[] = [];
    try {
      for (const name of names) if (NEEDED.test(name)) opened.push(openSync(join(directory, name), 'r'));
    } catch (error) {
      for (const descriptor of opened) closeSync(descriptor);
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
      throw error;
    }
    this.close();
    this.descriptors = opened;
    return true;
  }

  close(): void {
    for (const descriptor of this.descriptors) closeSync(descriptor);
    this.descriptors = [];
  }
}
