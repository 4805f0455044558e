import { ignoredLogEvent } from '@circlet/shared/config/ignored-settings.ts';
import { OptionError, type OptionValues } from '@circlet/shared/config/options.ts';
import { cacheKiBFor, memoryLimitKiB, shrinkingCache } from './cache-size.ts';
import { claimDataDirectory, engineFor } from './engines/data-directory.ts';
import type { DurableEngine } from './engines/durable/durable-engine.ts';
import type { OpenEngine } from './engines/engine.ts';
import { memoryEngine } from './engines/memory.ts';
import { DATA_DIR_HELP, type storageOptions } from './options.ts';

export interface ChosenEngine {
  readonly open: OpenEngine;
  /** Undefined for the memory engine. */
  readonly durable: DurableEngine | undefined;
}

/**
 * Returns the engine of the data directory's store, or else the one that the options select. Loads its library only if
 * needed. Throws {@link OptionError} if the engine lacks an option.
 */
export async function chosenEngine({
  engine,
  dataDir,
  cacheKib,
}: OptionValues<typeof storageOptions>): Promise<ChosenEngine> {
  if (engine === 'memory') return { open: memoryEngine(), durable: undefined };
  if (dataDir === '') throw new OptionError(`--data-dir or CIRCLET_DATA_DIR is needed: ${DATA_DIR_HELP}`);
  const durable = engineFor(dataDir, engine);
  const loaded = await durable.load();
  const open: OpenEngine = (log) => {
    if (durable.name !== engine) {
      const why = `${dataDir} keeps its ${durable.name} store. To change to ${engine}, refill the node (docs/operations/engines.md)`;
      log(ignoredLogEvent({ setting: '--engine', why }));
    }
    claimDataDirectory(durable, dataDir);
    const limitKiB = memoryLimitKiB();
    const cacheKiB = cacheKiBFor(cacheKib, limitKiB, log, durable.buffersKiB);
    const cacheBeside =
      limitKiB === undefined ? undefined : shrinkingCache(cacheKib, limitKiB, log, durable.buffersKiB);
    return loaded.forNode({ dataDir, cacheKiB, cacheBeside })(log);
  };
  return { open, durable };
}
