import type { RawClient, ReadResult, Sibling } from '@circlet/client/index.ts';
import { hashOf } from '../names.ts';
import { codeOf } from '../options.ts';

/** Marks a value that a reader wrote back, and holds the time of the original write. */
const WRITTEN = 'first-written';
/** The longest that a write-back delays a read. */
const WRITE_BACK_MS = 500;
const ROUNDS_MAX = 8;

/** Returns the newest sibling, and writes it back in place of all, so that later reads download one copy. */
export async function keepNewest(raw: RawClient, bucket: string, name: string): Promise<Sibling | undefined> {
  for (let round = 1; ; round++) {
    const read = await raw.get(bucket, name);
    const newest = newestOf(read.siblings);
    if (read.siblings.length + read.omitted <= 1) return newest;
    await writeBack(raw, bucket, name, read, newest).catch((error: unknown) => {
      // A complete read is right without it. The token may be read-only, or another write may have come first.
      if (codeOf(error) === undefined || read.omitted > 0) throw error;
    });
    if (read.omitted === 0) return newest;
    if (round === ROUNDS_MAX)
      throw new Error('Writers add values to a key faster than the store can read them.');
  }
}

/** A write-back is no new write, so it loses to a set or a delete that overlaps it. */
function newestOf(siblings: readonly Sibling[]): Sibling | undefined {
  const wasDeleted = siblings.some(({ deleted }) => deleted);
  return siblings
    .filter(({ deleted, meta }) => !deleted && !(wasDeleted && WRITTEN in meta))
    .toSorted((a, b) => Date.parse(writtenAt(a)) - Date.parse(writtenAt(b)))
    .at(-1);
}

const writtenAt = ({ meta, lastModified }: Sibling): string => meta[WRITTEN] ?? lastModified ?? '';

async function writeBack(
  raw: RawClient,
  bucket: string,
  name: string,
  { context, etag, omitted }: ReadResult,
  newest: Sibling | undefined,
): Promise<unknown> {
  // Readers of the same siblings share an idempotency key. Otherwise their write-backs would be siblings again.
  const options =
    omitted > 0 || etag === undefined
      ? { context }
      : { context, ifMatch: etag, idempotencyKey: await hashOf(etag), deadlineMs: WRITE_BACK_MS };
  if (newest === undefined) return await raw.delete(bucket, name, options);
  const { value, contentType, ttlSeconds = 0 } = newest;
  const meta = { [WRITTEN]: writtenAt(newest) };
  return await raw.put(bucket, name, value, { ...options, contentType, ttlSeconds, meta });
}
