import { existsSync, mkdirSync, realpathSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileFailure } from '../output/failure.ts';
import { readText } from './files.ts';
import type { Changes } from './secret-store.ts';

/** The secrets/ of an overlay. It has copies for people to hand out or keep, and no command or apply reads them. */
export class SecretsFolder {
  readonly directory: string;

  constructor(directory: string) {
    this.directory = directory;
  }

  path(name: string): string {
    return join(this.directory, 'secrets', name);
  }

  has(name: string): boolean {
    return existsSync(this.path(name));
  }

  read(name: string): string {
    return readText(this.path(name));
  }

  /** Writes the files one by one. Only the owner can read them. */
  put(changes: Changes): void {
    for (const [name, text] of Object.entries(changes)) {
      if (text === null) rmSync(this.path(name), { force: true });
      else writePrivately(this.path(name), text);
    }
  }
}

function writePrivately(path: string, text: string): void {
  const target = existsSync(path) ? realpathSync(path) : path;
  const temporary = `${target}.${process.pid}.tmp`;
  try {
    mkdirSync(dirname(target), { recursive: true, mode: 0o700 });
    writeFileSync(temporary, text, { mode: 0o600, flush: true });
    renameSync(temporary, target);
  } catch (error) {
    throw fileFailure(`write ${path}`, error);
  } finally {
    if (existsSync(temporary)) rmSync(temporary);
  }
}
