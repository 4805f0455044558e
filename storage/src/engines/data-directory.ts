import { readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeDirectory } from '@circlet/shared/io/file-errors.ts';
import { exists } from '../exists.ts';
import { ROCKSDB } from '../rocksdb/definition.ts';
import { SQLITE } from '../sqlite/definition.ts';
import { PLACEHOLDER } from '../sqlite/placeholder.ts';
import { syncDirectory } from '../sync-directory.ts';
import type { DurableEngine } from './durable/durable-engine.ts';
import { StoreUnusable } from './errors.ts';

export const DEFAULT_ENGINE: DurableEngine = SQLITE;
const ENGINES: readonly DurableEngine[] = [SQLITE, ROCKSDB];

/** Every engine names its store like this. */
const STORE_NAME = /^store\.[a-z\d]+$/;

/**
 * Returns the engine of the store in a data directory, or else the one with this name. Throws {@link StoreUnusable}
 * rather than let a node start beside a store that it would not read.
 */
export function engineFor(dataDir: string, name = DEFAULT_ENGINE.name): DurableEngine {
  const [other] = ENGINES.filter((each) => each !== SQLITE && hasFilesOf(each, dataDir));
  const sqliteBytes = sizeOf(placeholderPathIn(dataDir));
  if (other !== undefined) {
    // A smaller file is a placeholder, even if it is damaged.
    if (sqliteBytes === undefined || sqliteBytes <= PLACEHOLDER.length) return other;
    throw new StoreUnusable(
      `${dataDir} has two stores, ${SQLITE.files.name} and ${other.files.name}: move one of them away`,
    );
  }
  if (hasPlaceholder(dataDir)) refuseUnknownStore(dataDir);
  else if (sqliteBytes !== undefined) return SQLITE;
  return ENGINES.find((each) => each.name === name) ?? DEFAULT_ENGINE;
}

/** Returns whether the data directory has a store of any engine. */
export function hasStore(dataDir: string): boolean {
  const engine = engineFor(dataDir);
  return hasFilesOf(engine, dataDir) && (engine !== SQLITE || !hasPlaceholder(dataDir));
}

/** Writes or removes the placeholder. Call it with the result of {@link engineFor}, before that creates its store. */
export function claimDataDirectory(engine: DurableEngine, dataDir: string): void {
  if (engine === SQLITE) return removePlaceholder(dataDir);
  if (hasPlaceholder(dataDir)) return;
  makeDirectory(dataDir);
  // An empty file, as a full disk leaves it, would pass for a new store of SQLite.
  const unfinished = join(dataDir, `${engine.files.name}.placeholder`);
  writeFileSync(unfinished, PLACEHOLDER, { flush: true });
  if (engineFor(dataDir, engine.name) !== engine)
    throw new StoreUnusable(`another process has created a store in ${dataDir}`);
  renameSync(unfinished, placeholderPathIn(dataDir));
  syncDirectory(dataDir);
}

export function removePlaceholder(dataDir: string): void {
  if (hasPlaceholder(dataDir)) rmSync(placeholderPathIn(dataDir));
}

function refuseUnknownStore(dataDir: string): void {
  const unknown = readdirSync(dataDir).find((name) => STORE_NAME.test(name) && name !== SQLITE.files.name);
  if (unknown !== undefined)
    throw new StoreUnusable(`${join(dataDir, unknown)} is the store of an engine that this release lacks`);
}

function hasPlaceholder(dataDir: string): boolean {
  const path = placeholderPathIn(dataDir);
  return sizeOf(path) === PLACEHOLDER.length && readFileSync(path).equals(PLACEHOLDER);
}

const placeholderPathIn = (dataDir: string) => join(dataDir, SQLITE.files.name);

const sizeOf = (path: string) => statSync(path, { throwIfNoEntry: false })?.size;

function hasFilesOf({ files }: DurableEngine, dataDir: string): boolean {
  const path = join(dataDir, files.name);
  return exists(path) || (files.replaced !== undefined && exists(files.replaced(path)));
}
