import { type BucketProperties, propertiesSchema } from '@circlet/api/buckets.ts';
import * as z from 'zod';

/**
 * The properties of all buckets, stored as one value. Concurrent changes through two coordinators create
 * siblings of that value, which are merged bucket by bucket.
 */
export type Registry = ReadonlyMap<string, BucketEntry>;

export interface BucketEntry {
  readonly bucket: string;
  /**
   * Starts at 1. An entry whose properties were reset stays, empty, or an older sibling would bring them
   * back.
   */
  readonly version: number;
  readonly changedAtMs: number;
  /** As stored. A newer Circlet version may have written properties that this one does not know. */
  readonly properties: Readonly<Record<string, unknown>>;
}

const FORMAT = 1;

const registrySchema = z.object({
  format: z.literal(FORMAT),
  buckets: z.array(
    z.object({
      bucket: z.string(),
      version: z.int().min(1),
      changedAtMs: z.number().min(0),
      properties: z.record(z.string(), z.unknown()),
    }),
  ),
});

export const EMPTY_REGISTRY: Registry = new Map();

/** Throws if the bytes are not a registry in a known format. */
export function decodeRegistry(bytes: Uint8Array): Registry {
  const { buckets } = registrySchema.parse(JSON.parse(utf8.decode(bytes)));
  return new Map(buckets.map((entry) => [entry.bucket, entry]));
}

const utf8 = new TextDecoder('utf-8', { fatal: true });

export function encodeRegistry(registry: Registry): Uint8Array {
  const buckets = [...registry.values()].toSorted((a, b) => (a.bucket < b.bucket ? -1 : 1));
  return Buffer.from(JSON.stringify({ format: FORMAT, buckets }));
}

/**
 * Merges two registries, keeping the later entry of each bucket. Ties are broken the same way on every
 * coordinator.
 */
export function mergeRegistries(a: Registry, b: Registry): Registry {
  const merged = new Map(a);
  for (const [bucket, entry] of b) {
    const other = merged.get(bucket);
    if (other === undefined || isLater(entry, other)) merged.set(bucket, entry);
  }
  return merged;
}

function isLater(a: BucketEntry, b: BucketEntry): boolean {
  if (a.version !== b.version) return a.version > b.version;
  if (a.changedAtMs !== b.changedAtMs) return a.changedAtMs > b.changedAtMs;
  return JSON.stringify(a.properties) > JSON.stringify(b.properties);
}

/** Returns the properties that this version knows and that are valid. */
export function propertiesOf({ properties }: BucketEntry): BucketProperties {
  const known = Object.entries(propertiesSchema.shape).flatMap(([name, schema]) => {
    const parsed = schema.safeParse(properties[name]);
    return parsed.success && parsed.data !== undefined ? [[name, parsed.data]] : [];
  });
  return Object.fromEntries(known);
}

/** Returns whether the entry is a tombstone: its properties were reset. */
export function isEmpty({ properties }: Pick<BucketEntry, 'properties'>): boolean {
  return Object.keys(properties).length === 0;
}
