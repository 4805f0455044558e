import {
  CircletError,
  type RawClient,
  type RawPutOptions,
  type ReadResult,
  type WriteResult,
} from '@circlet/client/index.ts';
import type { KeyName, KeySpace } from './address.ts';
import type { Version } from './draft.ts';

/** The requests of the Keys page. Every write names the read that it is based on. */

export const PAGE_KEYS = 50;

export interface Listing {
  readonly keys: readonly string[];
  readonly next: string | undefined;
  /** The number of vnodes whose keys may be missing. */
  readonly missing: number;
}

/** Follows cursors until a page is full, since the API may return a short or empty one before the end. */
export async function listKeys(
  raw: RawClient,
  { bucket, atomic, prefix, cursor }: KeySpace & { readonly prefix: string; readonly cursor: string },
  signal: AbortSignal,
): Promise<Listing> {
  const keys: string[] = [];
  const missing = new Set<number>();
  let next = cursor || undefined;
  do {
    // One owner alone may not have a key that was just written. Atomic keys are always listed by a majority.
    const r = atomic ? undefined : 'quorum';
    const page = await raw.keyPage(bucket, {
      atomic,
      prefix,
      cursor: next,
      limit: PAGE_KEYS - keys.length,
      r,
      signal,
    });
    keys.push(...page.keys);
    for (const vnode of page.missing) missing.add(vnode);
    next = page.cursor;
  } while (next !== undefined && keys.length < PAGE_KEYS);
  return { keys, next, missing: missing.size };
}

export interface Read extends ReadResult {
  readonly atMs: number;
}

export async function readKey(
  raw: RawClient,
  { bucket, key, atomic }: KeyName,
  options: { readonly explain: boolean; readonly signal: AbortSignal },
): Promise<Read> {
  return { ...(await raw.get(bucket, key, { ...options, atomic })), atMs: Date.now() };
}

export async function putKey(
  raw: RawClient,
  name: KeyName,
  read: ReadResult,
  version: Version,
): Promise<WriteResult> {
  const { value, ...fields } = version;
  return await raw.put(name.bucket, name.key, value, { ...fields, ...basedOn(read, name) });
}

/** Fails with `precondition_failed` if the key has a value. */
export async function createKey(raw: RawClient, name: KeyName, version: Version): Promise<WriteResult> {
  const { value, ...fields } = version;
  // A conditional put without a context replaces what its check read, such as the tombstone of a deleted key.
  return await raw.put(name.bucket, name.key, value, { ...fields, atomic: name.atomic, ifAbsent: true });
}

export async function deleteKey(raw: RawClient, name: KeyName, read: ReadResult): Promise<WriteResult> {
  return await raw.delete(name.bucket, name.key, basedOn(read, name));
}

/**
 * The context keeps an unseen write as a sibling, but not in an `lww` bucket, so the tag goes with it. A read
 * that omitted siblings has no tag.
 */
function basedOn({ context, etag, siblings }: ReadResult, { atomic }: KeySpace): RawPutOptions {
  const condition = siblings.length === 0 ? { ifAbsent: true } : { ifMatch: etag };
  return atomic ? { atomic, ...condition } : { context, ...condition };
}

export const isConflict = (error: unknown): boolean =>
  error instanceof CircletError && error.code === 'precondition_failed';
