import { closeSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileFailure } from '../output/failure.ts';

/** Texts by relative path, with forward slashes. */
export type Files = Readonly<Record<string, string>>;

export function under(folder: string, files: Files): Files {
  return Object.fromEntries(Object.entries(files).map(([path, text]) => [`${folder}/${path}`, text]));
}

/** Creates all of the files or none, and never overwrites one. Only the owner can read those that are secret. */
export function createFiles(directory: string, files: Files, isSecret: (path: string) => boolean): void {
  const created: string[] = [];
  try {
    for (const [name, text] of Object.entries(files)) {
      const path = join(directory, name);
      const folder = mkdirSync(dirname(path), { recursive: true, mode: isSecret(name) ? 0o700 : 0o777 });
      if (folder !== undefined) created.push(folder);
      closeSync(openSync(path, 'wx', isSecret(name) ? 0o600 : 0o666));
      created.push(path);
      writeFileSync(path, text, { flush: isSecret(name) });
    }
  } catch (error) {
    for (const path of created.toReversed()) rmSync(path, { recursive: true });
    throw error;
  }
}

export function readText(path: string): string {
  return readBytes(path).toString();
}

export function readBytes(path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    throw fileFailure(`read ${path}`, error);
  }
}
