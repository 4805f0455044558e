import type { AtomicBucket } from 'circlet/client';

const KEEP_SECONDS = 7 * 24 * 60 * 60;

const prefixOf = (tenant: string) => `${encodeURIComponent(tenant)}/`;

/** Stores the event for a week, and returns its id. Ids sort by time. */
export async function addEvent<T>(events: AtomicBucket<T>, tenant: string, event: T): Promise<string> {
  const id = `${new Date().toISOString()}_${crypto.randomUUID()}`;
  await events.set(prefixOf(tenant) + id, event, { ttlSeconds: KEEP_SECONDS });
  return id;
}

/** Returns the newest events that precede the id `before`. The last page has no `next`. */
export async function pageOf<T>(events: AtomicBucket<T>, tenant: string, before?: string, size = 20) {
  const prefix = prefixOf(tenant);
  // Without `start`, the last page would pass the tombstones of all expired events.
  const start = prefix + new Date(Date.now() - KEEP_SECONDS * 1000).toISOString();
  // The first page must have no `end`, because an empty one, or the bare prefix, excludes every key.
  const end = before ? prefix + before : undefined;
  const items: { id: string; event: T }[] = [];
  if (end === undefined || start < end)
    for await (const [key, event] of events.entries({ prefix, start, end, reverse: true, limit: size + 1 }))
      items.push({ id: key.slice(prefix.length), event });
  return { items: items.slice(0, size), next: items.length > size ? items[size - 1]?.id : undefined };
}
