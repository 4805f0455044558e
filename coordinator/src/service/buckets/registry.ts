import { type BucketProperties, propertiesSchema } from '@circlet/api/buckets.ts';
import * as z from 'zod';

/**
 * The properties of all buckets as one value of the store. Two that were changed at once through two coordinators are
 * siblings of it, and are united bucket by bucket.
 */
export type Registry = ReadonlyMap<string, Entry>;

export interface Entry {
  readonly bucket: string;
  /** From 1. One whose properties were taken back stays, with none: an older sibling would bring them back otherwise. */
  readonly version: number;
  readonly changedAtMs: number;
  /** As they were written, maybe by a newer version of Circlet that knows more of them. */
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

export const EMPTY: Registry = new Map();

/** Throws when it is not one, or of a format that is not known here. */
export function decodeRegistry(bytes: Uint8Array): Registry {
  const { buckets } = registrySchema.parse(JSON.parse(utf8.decode(bytes)));
  return new Map(buckets.map((entry) => [entry.bucket, entry]));
}

const utf8 = new TextDecoder('utf-8', { fatal: true });

export function encodeRegistry(registry: Registry): Uint8Array {
  const buckets = [...registry.values()].toSorted((a, b) => (a.bucket < b.bucket ? -1 : 1));
  return Buffer.from(JSON.stringify({ format: FORMAT, buckets }));
}

/** Of each bucket what was said last; of two that were said at once the same one, wherever they meet. */
export function unite(a: Registry, b: Registry): Registry {
  const united = new Map(a);
  for (const [bucket, entry] of b) {
    const other = united.get(bucket);
    if (other === undefined || isLater(entry, other)) united.set(bucket, entry);
  }
  return united;
}

function isLater(a: Entry, b: Entry): boolean {
  if (a.version !== b.version) return a.version > b.version;
  if (a.changedAtMs !== b.changedAtMs) return a.changedAtMs > b.changedAtMs;
  return JSON.stringify(a.properties) > JSON.stringify(b.properties);
}

/** Those that this version knows and takes. */
export function propertiesOf({ properties }: Entry): BucketProperties {
  const known = Object.entries(propertiesSchema.shape).flatMap(([name, schema]) => {
    const parsed = schema.safeParse(properties[name]);
    return parsed.success && parsed.data !== undefined ? [[name, parsed.data]] : [];
  });
  return Object.fromEntries(known);
}
