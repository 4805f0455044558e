import { OptionError, type OptionValues } from '@circlet/shared/config/options.ts';
import { cacheKiBFor, memoryLimitKiB } from './cache-size.ts';
import { DEFAULT_ENGINE } from './engines/default-engine.ts';
import type { OpenEngine } from './engines/engine.ts';
import { memoryEngine } from './engines/memory.ts';
import { DATA_DIR_HELP, type storageOptions } from './options.ts';

/**
 * Returns the engine that the options select, loading its library only if needed. Throws
 * {@link OptionError} if the engine lacks an option.
 */
export async function chosenEngine({
  engine,
  dataDir,
  cacheKib,
}: OptionValues<typeof storageOptions>): Promise<OpenEngine> {
  if (engine === 'memory') return memoryEngine();
  if (dataDir === '') throw new OptionError(`--data-dir or CIRCLET_DATA_DIR is needed: ${DATA_DIR_HELP}`);
  const durable = await DEFAULT_ENGINE.load();
  return (log) => durable.forNode({ dataDir, cacheKiB: cacheKiBFor(cacheKib, memoryLimitKiB(), log) })(log);
}
