import { existsSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import type { DurableEngine, StoreFiles } from './durable-engine.ts';
import { mirrorPathOf } from './meta-mirror.ts';
import { StoreLock } from './store-lock.ts';

type QuarantineRules = Pick<DurableEngine, 'files' | 'isCorruption'>;

/**
 * Opens the store, first quarantining its file if that is corrupt. The file is neither repaired nor deleted.
 * The node starts with an empty store and a new disk id, and its peers refill it (rule 13). The old file
 * stays for an operator, in case the other replicas have lost the data too. Only the latest quarantined file
 * is kept.
 *
 *     STORE  --corrupt-->  STORE.damaged
 */
export function openOrQuarantine<T>(
  engine: QuarantineRules,
  path: string,
  open: () => T,
  onQuarantine: (path: string, why: string) => void,
): T {
  if (existsSync(corruptMarkerPathOf(path))) {
    quarantine(engine.files, path);
    onQuarantine(quarantinePathOf(path), 'it was found damaged while it was in use');
  }
  try {
    return open();
  } catch (error) {
    if (!engine.isCorruption(error)) throw error;
    // Write the marker first, so that the next boot finishes the job if this one crashes.
    markIfCorrupt(engine, path, error);
    quarantine(engine.files, path);
    onQuarantine(quarantinePathOf(path), error instanceof Error ? error.message : String(error));
    return open();
  }
}

/**
 * Called with a fatal error. If it shows corruption, leaves a marker that makes the next boot quarantine the
 * file.
 */
export function markIfCorrupt(engine: QuarantineRules, path: string, error: unknown): void {
  if (!engine.isCorruption(error)) return;
  try {
    writeFileSync(corruptMarkerPathOf(path), String(error));
  } catch {
    // The disk accepts no new file. The next boot will run into the corruption itself.
  }
}

function quarantine(files: StoreFiles, path: string): void {
  const lock = new StoreLock(files, path);
  try {
    moveFiles(files, path);
  } finally {
    lock.release();
  }
}

function moveFiles(files: StoreFiles, path: string): void {
  // If the file is missing, an interrupted quarantine has already moved it, and that copy must be kept.
  if (existsSync(path)) {
    for (const logOf of files.logs) rmSync(logOf(quarantinePathOf(path)), { force: true });
    if (files.isDirectory) rmSync(quarantinePathOf(path), { force: true, recursive: true });
    renameSync(path, quarantinePathOf(path));
  }
  for (const logOf of files.logs)
    if (existsSync(logOf(path))) renameSync(logOf(path), logOf(quarantinePathOf(path)));
  for (const pathOf of [...files.strayFiles, ...files.sideFiles, mirrorPathOf, corruptMarkerPathOf])
    rmSync(pathOf(path), { force: true });
}

const quarantinePathOf = (path: string) => `${path}.damaged`;
export const corruptMarkerPathOf = (path: string) => `${path}.is-damaged`;
