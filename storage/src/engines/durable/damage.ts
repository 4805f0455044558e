import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { UnwritableError } from '@circlet/shared/io/file-errors.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { exists } from '../../exists.ts';
import { syncDirectory } from '../../sync-directory.ts';
import { StoreUnusable } from '../errors.ts';
import type { DurableEngine, LoadedEngine } from './durable-engine.ts';
import { quarantine, quarantinedIn } from './quarantine.ts';
import { StoreLock } from './store-lock.ts';
import { checkReadable } from './unreadable-files.ts';

/**
 * What becomes of a damaged store. Suppose that a read meets a bad checksum. The node writes that error into a marker
 * beside the store, and exits. Its next start finds the marker, and lets the engine rescue the store: RocksDB copies what
 * is readable, and SQLite checks whether the damage is real. Only a store that cannot be rescued is quarantined.
 *
 * A file that cannot be opened or read is no damage. The start then fails, and leaves the store where it is.
 */
export type DamageRules = Pick<DurableEngine, 'files' | 'isCorruption'> & Pick<LoadedEngine, 'rescue'>;

type Log = (entry: LogEvent) => void;

export const corruptMarkerPathOf = (path: string) => `${path}.is-damaged`;

/** Opens a store, after dealing with the damage that an earlier process or this attempt has found. */
export function openDespiteDamage<T>(engine: DamageRules, path: string, open: () => T, log: Log): T {
  const marked = markedDamage(engine.files, path);
  if (marked !== undefined) rescueOrQuarantine(engine, path, marked, log);
  try {
    return open();
  } catch (error) {
    rescueOrQuarantine(engine, path, damageBehind(engine, path, error), log);
    return open();
  }
}

/** Returns the error that an earlier process has left in the marker, if any. */
export function markedDamage({ replaced }: DamageRules['files'], path: string): string | undefined {
  const marker = corruptMarkerPathOf(path);
  if (exists(marker)) return readFileSync(marker, 'utf8');
  // The marker may never have been written, and the node must not begin a new store beside a salvaged one.
  return replaced !== undefined && exists(replaced(path)) ? 'a salvage was interrupted' : undefined;
}

/** Marks and returns the damage that has kept a store from opening. Throws if the error has another cause. */
export function damageBehind(engine: Omit<DamageRules, 'rescue'>, path: string, error: unknown): string {
  // Such an error names its file and its cause.
  if (!(error instanceof Error) || error instanceof UnwritableError || 'path' in error) throw error;
  checkReadable(engine.files, path);
  if (engine.isCorruption(error)) {
    markDamage(path, error);
    return String(error);
  }
  const isOfFiles = error instanceof StoreUnusable || 'syscall' in error || 'errcode' in error;
  if (!isOfFiles || error.message.includes(dirname(path))) throw error;
  throw new StoreUnusable(`${path}: ${error.message}`, { cause: error });
}

/** The marker stays until the end, so that the next start goes on after a crash. */
export function rescueOrQuarantine(
  { files, rescue }: DamageRules,
  path: string,
  damage: string,
  log: Log,
  onProgress: (share: number) => void = () => undefined,
): void {
  const lock = new StoreLock(files, path);
  try {
    // A store that is too old to rejoin is intact.
    const reason = damage.startsWith('StoreOutdated') ? damage : rescue({ path, damage, log, onProgress });
    if (reason !== undefined) {
      const to = quarantine(files, path);
      const earlier = quarantinedIn(dirname(path)).length - 1;
      log({
        level: 'alarm',
        event: 'store_set_aside',
        fields: { to, reason, ...(earlier > 0 && { earlier }) },
      });
    }
    rmSync(corruptMarkerPathOf(path), { force: true });
    syncDirectory(dirname(path));
  } finally {
    lock.release();
  }
}

/** Leaves the marker for the next start. `damage` is the error that has shown the corruption. */
export function markDamage(path: string, damage: unknown): void {
  try {
    writeFileSync(corruptMarkerPathOf(path), String(damage), { flush: true });
    syncDirectory(dirname(path));
  } catch {
    // The disk accepts no new file. The next start will run into the corruption itself.
  }
}
