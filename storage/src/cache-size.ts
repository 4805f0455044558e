import { totalmem } from 'node:os';
import type { LogEvent } from '@circlet/shared/host/machine.ts';

const MIB = 1024;
const UNLIMITED_KIB = 64 * MIB;
const LEAST_KIB = 8 * MIB;
/** What a node needs besides its cache, under overload. */
const REST_KIB = 384 * MIB;
/** An engine keeps a header beside each page, and the allocator adds its own. */
const OVERHEAD = 1.1;
/** RocksDB does not count the indexes that it is building, nor what the allocator keeps of earlier ones. */
const INDEX_OVERHEAD = 1.2;
/** A compaction has the indexes of both its input and its output for a while. */
const LOW_MEMORY = { afterSeconds: 60, everySeconds: 3_600 };

/** Returns the memory limit of this process's container in KiB, or undefined if it has none. */
export function memoryLimitKiB(): number | undefined {
  const bytes = process.constrainedMemory();
  return bytes > 0 && bytes < totalmem() ? bytes / 1024 : undefined;
}

/**
 * Returns the size of the engine's cache. `settingKiB` is 0 unless the operator has chosen one. Replicas fill their caches
 * alike, so one that cannot fit would get all of them killed together.
 */
export function cacheKiBFor(
  settingKiB: number,
  limitKiB: number | undefined,
  log: (entry: LogEvent) => void,
  buffersKiB = 0,
): number {
  if (limitKiB === undefined) return settingKiB || UNLIMITED_KIB;
  const spareKiB = limitKiB - REST_KIB - buffersKiB;
  const cacheKiB = largestCacheKiB(settingKiB, spareKiB);
  if (spareKiB < LEAST_KIB)
    log({
      level: 'warn',
      event: 'memory_limit_low',
      fields: { limitKiB, reason: 'an overloaded node can need 512 MiB' },
    });
  if (settingKiB === 0) {
    log({ level: 'info', event: 'cache_derived', fields: { limitKiB, cacheKiB } });
    return cacheKiB;
  }
  if (settingKiB <= cacheKiB) return settingKiB;
  const reason = '--cache-kib does not fit the memory limit: remove the setting, or raise the limit';
  log({ level: 'warn', event: 'cache_capped', fields: { settingKiB, limitKiB, cacheKiB, reason } });
  return cacheKiB;
}

/**
 * Returns a function that gives the cache beside an engine's indexes, which grow with its data. It is called once a second,
 * and raises an alarm every hour while even the smallest cache does not fit.
 */
export function shrinkingCache(
  settingKiB: number,
  limitKiB: number,
  log: (entry: LogEvent) => void,
  buffersKiB: number,
): (indexKiB: number) => number {
  let lowSeconds = 0;
  return (indexKiB) => {
    const spareKiB = limitKiB - REST_KIB - buffersKiB - INDEX_OVERHEAD * indexKiB;
    // A limit that is too low for an empty store has had its warning at the start.
    lowSeconds = spareKiB < LEAST_KIB && indexKiB > LEAST_KIB ? lowSeconds + 1 : 0;
    if (lowSeconds % LOW_MEMORY.everySeconds === LOW_MEMORY.afterSeconds) {
      const neededKiB = Math.ceil(limitKiB - spareKiB + LEAST_KIB);
      const reason =
        "the store's indexes have outgrown the memory limit, so an overload could get the node killed";
      log({ level: 'alarm', event: 'memory_low', fields: { limitKiB, neededKiB, reason } });
    }
    return Math.min(settingKiB || limitKiB, largestCacheKiB(settingKiB, spareKiB));
  };
}

function largestCacheKiB(settingKiB: number, spareKiB: number): number {
  // By default half is left to the kernel's cache, through which every read and write passes.
  return Math.max(LEAST_KIB, Math.floor(spareKiB / (settingKiB === 0 ? 2 : OVERHEAD)));
}
