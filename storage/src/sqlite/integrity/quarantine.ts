import { existsSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { mirrorPathOf } from './meta-mirror.ts';
import { watermarkPathOf } from './wal-watermark.ts';
import { StoreLock } from '../store-lock.ts';
import { isCorruption } from '../errors.ts';

/**
 * Opens the store, first quarantining its file if that is corrupt. The file is neither repaired nor deleted.
 * The node starts with an empty store and a new disk id, and its peers refill it (rule 13). The old file
 * stays for an operator, in case the other replicas have lost the data too. Only the latest quarantined file
 * is kept.
 *
 *     store.sqlite  --corrupt-->  store.sqlite.damaged
 */
export function openOrQuarantine<T>(
  path: string,
  open: () => T,
  onQuarantine: (path: string, why: string) => void,
): T {
  if (existsSync(corruptMarkerPathOf(path))) {
    quarantine(path);
    onQuarantine(quarantinePathOf(path), 'it was found damaged while it was in use');
  }
  try {
    return open();
  } catch (error) {
    if (!isCorruption(error)) throw error;
    // Write the marker first, so that the next boot finishes the job if this one crashes.
    markIfCorrupt(path, error);
    quarantine(path);
    onQuarantine(quarantinePathOf(path), error instanceof Error ? error.message : String(error));
    return open();
  }
}

/**
 * Called with a fatal error. If it shows corruption, leaves a marker that makes the next boot quarantine the
 * file.
 */
export function markIfCorrupt(path: string, error: unknown): void {
  if (!isCorruption(error)) return;
  try {
    writeFileSync(corruptMarkerPathOf(path), String(error));
  } catch {
    // The disk accepts no new file. The next boot will run into the corruption itself.
  }
}

function quarantine(path: string): void {
  const lock = new StoreLock(path);
  try {
    moveFiles(path);
  } finally {
    lock.release();
  }
}

function moveFiles(path: string): void {
  // If the file is missing, an interrupted quarantine has already moved it, and that copy must be kept.
  if (existsSync(path)) {
    rmSync(`${quarantinePathOf(path)}-wal`, { force: true });
    renameSync(path, quarantinePathOf(path));
  }
  if (existsSync(`${path}-wal`)) renameSync(`${path}-wal`, `${quarantinePathOf(path)}-wal`);
  rmSync(`${path}-shm`, { force: true });
  for (const file of [watermarkPathOf(path), mirrorPathOf(path)]) rmSync(file, { force: true });
  rmSync(corruptMarkerPathOf(path), { force: true });
}

const quarantinePathOf = (path: string) => `${path}.damaged`;
export const corruptMarkerPathOf = (path: string) => `${path}.is-damaged`;
