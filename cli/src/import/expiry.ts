import { TTL_SECONDS_MAX } from '@circlet/client/limits.ts';
import { hasExpiry, type Put } from './read/record.ts';
import type { Item } from './sender.ts';

/**
 * Returns the item without the values that have expired, and with the time that the others have left. That is rounded
 * down, because a put takes whole seconds. Returns undefined if no value remains. With `restartsTtls`, a value that has
 * a TTL keeps all of it.
 */
export function unexpired(item: Item, nowMs: number, restartsTtls = false): Item | undefined {
  const { record, idempotencyKeys } = item;
  if (record.exported === undefined || !hasExpiry(record)) return item;
  const all = record.exported.puts.map((put) =>
    restartsTtls && put.ttlSeconds ? put : withTimeLeft(put, nowMs),
  );
  const puts = all.filter((put) => put !== undefined);
  if (puts.length === 0) return undefined;
  return {
    record: { ...record, exported: { ...record.exported, puts } },
    idempotencyKeys: idempotencyKeys.filter((_, i) => all[i] !== undefined),
  };
}

function withTimeLeft(put: Put, nowMs: number): Put | undefined {
  if (put.expiresAtMs === undefined) return put;
  // Even on a clock that runs behind, a value gets no more time than it had at the export.
  const ttlSeconds = Math.min(
    Math.floor((put.expiresAtMs - nowMs) / 1000),
    put.ttlSeconds || TTL_SECONDS_MAX,
  );
  return ttlSeconds > 0 ? { ...put, ttlSeconds } : undefined;
}
