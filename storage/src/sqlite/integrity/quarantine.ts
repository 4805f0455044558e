import { existsSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { keptOf } from './meta-mirror.ts';
import { noteOf } from './wal-watermark.ts';
import { StoreLock } from '../store-lock.ts';
import { isDamage } from '../errors.ts';

/**
 * A damaged file is set aside, not repaired and not deleted: the pod starts with an empty one beside it, under another disk id,
 * and is refilled by the others (protocol.md, rule 13). What is left in the old file is for an operator to look at, should the
 * others have lost it too; there is room for one.
 *
 *     store.sqlite  --damaged-->  store.sqlite.damaged
 */
export function openOrSetAside<T>(
  path: string,
  open: () => T,
  setAside: (path: string, why: string) => void,
): T {
  if (existsSync(markOf(path))) {
    moveAside(path);
    setAside(asideOf(path), 'it was found damaged while it was in use');
  }
  try {
    return open();
  } catch (error) {
    if (!isDamage(error)) throw error;
    // Should this be cut short, the next life goes on with it.
    remember(path, error);
    moveAside(path);
    setAside(asideOf(path), error instanceof Error ? error.message : String(error));
    return open();
  }
}

/** The process is about to end for this reason: when it is damage, its next life must not open the file again. */
export function remember(path: string, error: unknown): void {
  if (!isDamage(error)) return;
  try {
    writeFileSync(markOf(path), String(error));
  } catch {
    // A disk that takes no file at all: the next life meets the damage itself, sooner or later.
  }
}

function moveAside(path: string): void {
  const lock = new StoreLock(path);
  try {
    moveFiles(path);
  } finally {
    lock.release();
  }
}

function moveFiles(path: string): void {
  // Begun before, and cut short behind the first name: what lies aside is this very file.
  if (existsSync(path)) {
    rmSync(`${asideOf(path)}-wal`, { force: true });
    renameSync(path, asideOf(path));
  }
  if (existsSync(`${path}-wal`)) renameSync(`${path}-wal`, `${asideOf(path)}-wal`);
  rmSync(`${path}-shm`, { force: true });
  for (const file of [noteOf(path), keptOf(path)]) rmSync(file, { force: true });
  rmSync(markOf(path), { force: true });
}

const asideOf = (path: string) => `${path}.damaged`;
export const markOf = (path: string) => `${path}.is-damaged`;
