import type { StorageEvent } from '@circlet/storage/core/effects.ts';
import { RING_END } from '@circlet/storage/core/store/store.ts';
import type { Scan, StoreUse } from '../world/disks/store-use.ts';

/** Twice the largest slice of a job. */
export const ENTRIES_PER_EVENT_MAX = 4_096;

/**
 * Describes how an event has read or written without a bound, if it has. Most stores are too small for that to show,
 * so a scan is also judged by what it has asked for.
 */
export function unboundedUseOf(
  event: StorageEvent,
  { gets, writes, scans, indexKeys }: StoreUse,
): string | undefined {
  const scanned = scans.reduce((sum, { entries }) => sum + entries.length, 0);
  if (Math.max(gets, writes.length, scanned, indexKeys) > ENTRIES_PER_EVENT_MAX)
    return `${nameOf(event)} scans ${scanned} entries and ${indexKeys} keys, gets ${gets} and writes ${writes.length}`;
  const open = scans.find((scan) => scan.limits.entries > ENTRIES_PER_EVENT_MAX && !isOfOnePosition(scan));
  return open && `${nameOf(event)} asks for up to ${open.limits.entries} ${open.table} in one scan`;
}

/** A position nearly always has one row, and its rows must be read together. */
function isOfOnePosition({ after, limits: { end = RING_END } }: Scan): boolean {
  return end - (after?.prefix ?? -1) <= 2;
}

function nameOf(event: StorageEvent): string {
  if (event.kind === 'message') return `the message ${event.message.kind}`;
  return event.kind === 'timer' ? `the timer ${event.timer.kind}` : `the event ${event.kind}`;
}
