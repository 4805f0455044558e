import { VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { type Problem, Refused } from '../problems.ts';
import { type BucketEntry, encodeRegistry, isEmpty, type Registry } from './registry.ts';

/**
 * The limit on the entries that have properties. The rest of the value is for the newest tombstones, and for
 * concurrent changes, which each fit the limit but exceed it once they are merged.
 */
export const PROPERTIES_BYTES_MAX = VALUE_BYTES_MAX - 32 * 1024;

/** A tombstone is dropped after this long, when no replica can still hold an older version of its entry. */
const TOMBSTONE_RETENTION_MS = 30 * 86_400_000;

/**
 * Returns the registry with an entry added or replaced. Throws Refused if the properties would grow beyond
 * their limit. Tombstones do not count against it: the oldest make way when the value is full, because a write
 * that predates a reset, and could undo it, becomes less likely with age.
 */
export function withEntry(registry: Registry, entry: BucketEntry): Registry {
  const entries = [...new Map(registry).set(entry.bucket, entry).values()];
  const changed = new Map(entries.map((each) => [each.bucket, withoutStamps(each)]));
  const before = registry.get(entry.bucket);
  const tombstones = [...changed.values()].filter(isEmpty).toSorted((a, b) => a.changedAtMs - b.changedAtMs);
  let bytes = encodeRegistry(changed).length;
  const liveBytes = tombstones.reduce((left, each) => left - bytesOf(each), bytes);
  if (liveBytes > PROPERTIES_BYTES_MAX && propertiesBytes(entry) > propertiesBytes(before))
    throw new Refused(TOO_MANY);
  for (const tombstone of tombstones) {
    if (bytes <= VALUE_BYTES_MAX && tombstone.changedAtMs > entry.changedAtMs - TOMBSTONE_RETENTION_MS) break;
    changed.delete(tombstone.bucket);
    bytes -= bytesOf(tombstone);
  }
  if (bytes > VALUE_BYTES_MAX) throw new Refused(TOO_MANY);
  // Stamps matter only until concurrent changes are merged, so the newest get whatever room is left.
  const stamped = entries.filter(({ bucket, stamps }) => stamps !== undefined && changed.has(bucket));
  for (const each of stamped.toSorted((a, b) => b.changedAtMs - a.changedAtMs)) {
    bytes += bytesOf(each) - bytesOf(withoutStamps(each));
    if (bytes > VALUE_BYTES_MAX) break;
    changed.set(each.bucket, each);
  }
  return changed;
}

function withoutStamps({ bucket, version, changedAtMs, properties }: BucketEntry): BucketEntry {
  return { bucket, version, changedAtMs, properties };
}

function propertiesBytes(entry: BucketEntry | undefined): number {
  return entry === undefined || isEmpty(entry) ? 0 : JSON.stringify(entry.properties).length;
}

/** The size of an entry in the stored list, with its comma. */
function bytesOf(entry: BucketEntry): number {
  return Buffer.byteLength(JSON.stringify(entry)) + 1;
}

const TOO_MANY: Problem = {
  code: 'value_too_large',
  reason: 'buckets',
  detail: `The names and properties of all buckets that have properties are limited to ${PROPERTIES_BYTES_MAX} bytes together. Reset the properties of unused buckets with {}.`,
};
