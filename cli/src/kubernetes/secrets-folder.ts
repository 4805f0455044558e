import {
  existsSync,
  linkSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { EXIT } from '../output/exit-codes.ts';
import { Failure, fileFailure } from '../output/failure.ts';
import { readText } from './files.ts';
import { type Changes, jsonText, SecretStore } from './secret-store.ts';

/** Holds a change of several files until all of them are written. */
const JOURNAL = 'unfinished.json';

/** The secrets/ of an overlay. Opening it completes a change that was interrupted. */
export class SecretsFolder extends SecretStore {
  readonly needsApply = true;
  /** What this command has read, and so has based its changes on. */
  private readonly seen = new Map<string, string>();

  constructor(directory: string) {
    super(directory);
    if (this.has(JOURNAL)) this.complete(this.json(JOURNAL) as Changes);
  }

  has(name: string): boolean {
    return existsSync(this.path(name));
  }

  list(folder: string): string[] {
    return this.has(folder) ? readdirSync(this.path(folder)).toSorted() : [];
  }

  read(name: string): string {
    if (!this.seen.has(name) && !this.has(name))
      throw new Failure(
        `cannot read ${this.path(name)}: no such file. Git ignores the secrets, so a clone needs your copy of that folder, or kubectl's access to the cluster.`,
        EXIT.failure,
      );
    const text = this.seen.get(name) ?? readText(this.path(name));
    this.seen.set(name, text);
    return text;
  }

  reload(): void {
    this.seen.clear();
  }

  change(changes: Changes): void {
    writePrivately(this.path(JOURNAL), jsonText(changes), (temporary, path) => {
      if (this.has(JOURNAL) || [...this.seen].some(([name, text]) => readText(this.path(name)) !== text))
        throw new Failure(`another command has changed ${this.path('')}. Run this one again.`, EXIT.failure);
      // Unlike a rename, this fails if another command has just written its journal.
      linkSync(temporary, path);
    });
    this.complete(changes);
  }

  /** Writes the files one by one. Only the owner can read them. */
  put(changes: Changes): void {
    for (const [name, text] of Object.entries(changes)) {
      if (text === null) rmSync(this.path(name), { force: true });
      else writePrivately(this.path(name), text, renameSync);
    }
  }

  private complete(changes: Changes): void {
    this.put({ ...changes, [JOURNAL]: null });
    this.reload();
  }
}

function writePrivately(
  path: string,
  text: string,
  publish: (temporary: string, path: string) => void,
): void {
  const target = existsSync(path) ? realpathSync(path) : path;
  const temporary = `${target}.${process.pid}.tmp`;
  try {
    mkdirSync(dirname(target), { recursive: true, mode: 0o700 });
    writeFileSync(temporary, text, { mode: 0o600, flush: true });
    publish(temporary, target);
  } catch (error) {
    throw error instanceof Failure ? error : fileFailure(`write ${path}`, error);
  } finally {
    if (existsSync(temporary)) rmSync(temporary);
  }
}
