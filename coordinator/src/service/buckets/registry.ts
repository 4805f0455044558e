import { type BucketProperties, propertiesSchema } from '@circlet/shared/api/buckets.ts';
import * as z from 'zod';

/**
 * The properties of all buckets, stored as one value. Concurrent changes through two coordinators create
 * siblings of that value, which are merged property by property.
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
  /** Without it, every property counts as set by the entry's last change. Earlier releases ignore and drop it. */
  readonly stamps?: PropertyStamps | undefined;
}

/** Orders the changes of one property. */
type PropertyStamp = readonly [version: number, changedAtMs: number];

interface PropertyStamps {
  /** The last change that replaced all properties. */
  readonly replaced: PropertyStamp;
  /** The properties that patches have set or removed since then. */
  readonly patched: Readonly<Record<string, PropertyStamp>>;
}

/** A patch leaves alone the properties that it does not name, and removes those that it sets to null. */
export interface BucketChange {
  readonly kind: 'replace' | 'patch';
  readonly properties: BucketEntry['properties'];
}

const FORMAT = 1;

const stampSchema = z.tuple([z.int(), z.number()]);

const registrySchema = z.object({
  format: z.literal(FORMAT),
  buckets: z.array(
    z.object({
      bucket: z.string(),
      version: z.int().min(1),
      changedAtMs: z.number().min(0),
      properties: z.record(z.string(), z.unknown()),
      stamps: z.object({ replaced: stampSchema, patched: z.record(z.string(), stampSchema) }).optional(),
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
 * Merges two registries, keeping the later change of each property. Ties are broken the same way on every
 * coordinator.
 */
export function mergeRegistries(a: Registry, b: Registry): Registry {
  const merged = new Map(a);
  for (const [bucket, entry] of b) {
    const other = merged.get(bucket);
    merged.set(bucket, other === undefined ? entry : mergeEntries(entry, other));
  }
  return merged;
}

function mergeEntries(a: BucketEntry, b: BucketEntry): BucketEntry {
  const [later, earlier] = isLater(a, b) ? [a, b] : [b, a];
  if (later.stamps === undefined) return later;
  const [ofLater, ofEarlier] = [later.stamps, propertyStampsOf(earlier)];
  const replaced = isAfter(ofEarlier.replaced, ofLater.replaced) ? ofEarlier.replaced : ofLater.replaced;
  const properties: Record<string, unknown> = {};
  const patched: Record<string, PropertyStamp> = {};
  const names = Object.keys({
    ...later.properties,
    ...earlier.properties,
    ...ofLater.patched,
    ...ofEarlier.patched,
  });
  for (const name of names) {
    const winner = isAfter(propertyStampOf(earlier, name), propertyStampOf(later, name)) ? earlier : later;
    if (name in winner.properties) properties[name] = winner.properties[name];
    if (isAfter(propertyStampOf(winner, name), replaced)) patched[name] = propertyStampOf(winner, name);
  }
  return { ...later, properties, stamps: { replaced, patched } };
}

/** Returns the entry that a change makes of `before`. */
export function entryAfter(
  before: BucketEntry,
  { kind, properties }: BucketChange,
  changedAtMs: number,
): BucketEntry {
  const entry = { bucket: before.bucket, version: before.version + 1, changedAtMs, properties };
  if (kind === 'replace') return entry;
  const stamps = propertyStampsOf(before);
  const patched = { ...stamps.patched };
  for (const name of Object.keys(properties)) patched[name] = [entry.version, changedAtMs];
  return {
    ...entry,
    properties: withoutNulls({ ...before.properties, ...properties }),
    stamps: { ...stamps, patched },
  };
}

export function withoutNulls(properties: BucketEntry['properties']): BucketEntry['properties'] {
  return Object.fromEntries(Object.entries(properties).filter(([, value]) => value !== null));
}

function propertyStampsOf({ stamps, version, changedAtMs }: BucketEntry): PropertyStamps {
  return stamps ?? { replaced: [version, changedAtMs], patched: {} };
}

function propertyStampOf(entry: BucketEntry, name: string): PropertyStamp {
  const { patched, replaced } = propertyStampsOf(entry);
  return patched[name] ?? replaced;
}

function isAfter(a: PropertyStamp, b: PropertyStamp): boolean {
  return (a[0] - b[0] || a[1] - b[1]) > 0;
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
