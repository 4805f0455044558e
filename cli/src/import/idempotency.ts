import { createHash, hash } from 'node:crypto';

/**
 * Derives the same idempotency key for a record in every run of an import, so the cluster treats all attempts
 * as one write. The key depends on the content (bucket, key, type, value) and on how often the same content
 * came earlier in the input. It does not depend on the line number, so the input may be extended, sorted or
 * split.
 */
const VERSION = 'circlet-import-1';

/** Hashes a record's content. This part of the idempotency key is independent of the record's position. */
export function identityOf(record: {
  bucket: string;
  key: string;
  contentType: string;
  value: Uint8Array;
  meta?: Readonly<Record<string, string>>;
  ttlSeconds?: number;
}): string {
  const sha = createHash('sha256');
  // Only exported values have a TTL and metadata. Other records must hash as they did in earlier releases.
  if (record.ttlSeconds !== undefined) {
    const meta = Object.entries(record.meta ?? {}).toSorted(([a], [b]) => (a < b ? -1 : 1));
    sha.update(JSON.stringify([record.ttlSeconds, meta]));
  }
  // Lengths first: "a" + "bc" must not hash like "ab" + "c".
  for (const part of [VERSION, record.bucket, record.key, record.contentType]) {
    sha.update(`${Buffer.byteLength(part)}:`);
    sha.update(part);
  }
  sha.update(record.value);
  return sha.digest('base64url');
}

/**
 * Builds the idempotency key. `occurrence` counts the earlier records with this identity, and is nearly
 * always 0.
 */
export function idempotencyKey(identity: string, occurrence: number): string {
  return occurrence === 0 ? `import-${identity}` : `import-${identity}-${occurrence}`;
}

/** Derives the idempotency key for writing the same content over the values that `context` covers. */
export function replacingKey(key: string, context: string): string {
  return `import-${hash('sha256', `${key} ${context}`, 'base64url')}`;
}

/**
 * Counts occurrences among roughly the last `recent` distinct strings, in constant memory. Forgetting is
 * harmless: a record that repeats a forgotten one gets the same idempotency key, and that write is already
 * stored. Eviction depends only on the input, so every run derives the same keys.
 */
export class RepeatCounter {
  readonly #halfMax: number;
  #young = new Map<string, number>();
  #old = new Map<string, number>();

  constructor(recent = 100_000) {
    this.#halfMax = Math.max(1, Math.ceil(recent / 2));
  }

  /** Records an occurrence, and returns the number of earlier ones. */
  count(text: string): number {
    const before = this.#young.get(text) ?? this.#old.get(text) ?? 0;
    this.#young.set(text, before + 1);
    if (this.#young.size >= this.#halfMax) {
      this.#old = this.#young;
      this.#young = new Map();
    }
    return before;
  }
}

/** Shortens a key for `RepeatCounter`, which would otherwise hold 100,000 keys of up to 1,024 bytes. */
export function keyDigest(key: string): string {
  return hash('sha256', key, 'base64url').slice(0, 20);
}
