import { readdirSync, renameSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { exists } from '../../exists.ts';
import { syncDirectory } from '../../sync-directory.ts';
import type { StoreFiles } from './durable-engine.ts';
import { mirrorPathOf } from './meta-mirror.ts';

const QUARANTINED = /^store\.[a-z\d]+\.damaged(?:-\d+)?$/;

/**
 * Sets a store aside, and returns its new path. The node then starts with an empty store and a new disk id, and its peers
 * refill it (rule 13). Only an operator deletes a quarantined store, because it may hold the only copy of a write.
 *
 *     STORE  -->  STORE.damaged, and the next time STORE.damaged-2
 *
 * The caller holds the store's lock. After a crash, a second call finishes the work.
 */
export function quarantine(files: StoreFiles, path: string): string {
  const pathOf = (count: number) => `${path}.damaged${count > 1 ? `-${count}` : ''}`;
  const counts = quarantinedIn(dirname(path))
    .filter((each) => each.startsWith(join(pathOf(1))))
    .map((each) => Number(/-(\d+)$/.exec(each)?.[1] ?? 1));
  const last = Math.max(0, ...counts);
  const isMoved = !exists(path);
  const target = pathOf(isMoved ? last : last + 1);
  if (!isMoved) {
    // An operator may have deleted an earlier store of this name without its WAL.
    for (const logOf of files.logs) rmSync(logOf(target), { force: true });
    renameSync(path, target);
  }
  for (const logOf of files.logs) if (exists(logOf(path))) renameSync(logOf(path), logOf(target));
  for (const sideOf of [...files.strayFiles, ...files.sideFiles, mirrorPathOf])
    rmSync(sideOf(path), { force: true });
  syncDirectory(dirname(path));
  return target;
}

/** Returns the paths of the stores that any engine has set aside in a data directory. */
export function quarantinedIn(dataDir: string): readonly string[] {
  return readdirSync(dataDir)
    .filter((name) => QUARANTINED.test(name))
    .map((name) => join(dataDir, name));
}
