import { LAST_WRITE_WINS, SIBLINGS } from '@circlet/shared/api/codes.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { type FullKey, splitKey } from '@circlet/shared/ring/key.ts';
import { LIMITS } from '../../reconcile/limits.ts';
import { Reconcilers as Loaded } from '../../reconcile/reconcilers.ts';
import { mergedType } from '../../reconcile/stored.ts';
import { lastToExpire, type Part } from '../part.ts';
import { NO_RECONCILERS, type Reconcile, type ReconcilerPort, type Unmerged } from './reconcile.ts';

/** The reconciler modules loaded from `--reconcilers`. */
export interface Modules extends ReconcilerPort {
  close(): Promise<void>;
}

const RESERVED = [SIBLINGS, LAST_WRITE_WINS];
const NONE: Modules = { ...NO_RECONCILERS, close: () => Promise.resolve() };

/**
 * Loads the reconcilers. An invalid module is skipped and logged as an alarm. Rejects if the directory cannot
 * be read.
 */
export async function loadModules(directory: string, log: (event: LogEvent) => void): Promise<Modules> {
  if (directory === '') return NONE;
  const loaded = await Loaded.load(directory, LIMITS, (name) =>
    log({ level: 'warn', event: 'reconciler_still_loading', fields: { name } }),
  );
  const names = loaded.names.filter((name) => !RESERVED.includes(name));
  const shadowed = loaded.names
    .filter((name) => RESERVED.includes(name))
    .map((name) => ({
      name,
      why: 'this name is reserved for a built-in bucket setting: rename the module.',
    }));
  for (const { name, why } of [...loaded.refused, ...shadowed])
    log({ level: 'alarm', event: 'reconciler_refused', fields: { name, why } });
  const byName = new Map(names.map((name) => [name, reconcilerFor(loaded, name, log)]));
  return { names, get: (name) => byName.get(name), close: () => loaded.close() };
}

/**
 * Remembered merges that timed out or crashed their module. They are not retried, because each restart blocks
 * other merges.
 */
const FAILED_MERGES_MAX = 1_000;

function reconcilerFor(loaded: Loaded, name: string, log: (event: LogEvent) => void): Reconcile {
  const failedMerges = new Map<string, Unmerged>();
  return async (key, parts) => {
    const [first, ...others] = parts.filter(({ deleted }) => !deleted);
    // A single live value beside concurrent deletes wins without calling the module.
    if (first === undefined || others.length === 0) return first;
    const tags = parts.map(({ etag }) => etag).join();
    const earlier = failedMerges.get(tags);
    if (earlier !== undefined) return earlier;
    const merged = await loaded.merge(name, [first, ...others], bucketAndKeyOf(key));
    if (typeof merged !== 'string') return mergedPart([first, ...others], merged);
    if (merged === 'timed_out' || merged === 'died') {
      const [oldest = ''] = failedMerges.keys();
      if (failedMerges.size === FAILED_MERGES_MAX) failedMerges.delete(oldest);
      failedMerges.set(tags, merged);
    }
    log({ level: 'warn', event: 'reconciler_failed', fields: { name, why: merged } });
    return merged;
  };
}

function bucketAndKeyOf(key: FullKey) {
  const { bucket, key: name } = splitKey(key);
  return { bucket: Buffer.from(bucket).toString(), key: Buffer.from(name).toString() };
}

/**
 * Builds the part for a merged value. An update stores what it has read, so the part has what a client's own merge would
 * keep: the newest sibling's metadata, and the last expiry.
 */
function mergedPart(parts: readonly [Part, ...Part[]], value: Uint8Array): Part {
  const newest = parts.reduce((last, each) => (each.writtenAtMs >= last.writtenAtMs ? each : last));
  const { ttlSeconds, expiresAtMs } = lastToExpire(parts);
  return { ...newest, value, contentType: mergedType(parts), ttlSeconds, expiresAtMs };
}
