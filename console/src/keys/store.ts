import {
  type Circlet,
  CircletError,
  type KeyPage,
  type KeyPageOptions,
  type KeySummary,
  type RawClient,
  type RawPutOptions,
  type ReadResult,
  type Sibling,
  type WriteResult,
} from '@circlet/client/index.ts';
import type { KeyName, KeysAddress, KeySpace } from './address.ts';
import { fingerprintOf, type Version } from './draft.ts';
import { DELIMITERS, delimiterOf } from './folders.ts';

/** The requests of the Keys page. Every write of one key names the read that it is based on. */

export const PAGE_KEYS = 50;

/** A folder, or a key with what the token may know of it. */
export interface Entry extends Partial<Omit<KeySummary, 'key'>> {
  /** The whole key, or the folder's prefix. */
  readonly key: string;
  readonly isFolder?: true;
  /** The key is listed, but too few of its owners answered to read it. */
  readonly isUnreadable?: boolean;
}

export interface Listing {
  /** The folders, and then the keys. */
  readonly entries: readonly Entry[];
  readonly next: string | undefined;
  /** The number of vnodes whose keys may be missing. */
  readonly missing: number;
  /** Whether a quorum was out of reach, so that one replica listed each key. */
  readonly isOfOneReplica: boolean;
}

export async function listKeys(
  raw: RawClient,
  { bucket, atomic, prefix, cursor, folders }: KeysAddress,
  { mayRead, signal }: { readonly mayRead: boolean; readonly signal: AbortSignal },
): Promise<Listing> {
  const common = { atomic, prefix, signal };
  const delimiter =
    folders === '' ? await likelyDelimiter(raw, bucket, common) : DELIMITERS.find((each) => each === folders);
  const options: KeyPageOptions = {
    ...common,
    delimiter,
    cursor: cursor || undefined,
    values: mayRead && 'meta',
  };
  // Atomic keys are always listed by a majority.
  if (atomic) return await fullPage(raw, bucket, options);
  // One owner alone may not have a key that was just written.
  const listing = await fullPage(raw, bucket, { ...options, r: 'quorum' }).catch((error: unknown) => {
    if (error instanceof CircletError && error.code === 'incomplete_listing') return undefined;
    throw error;
  });
  return listing?.missing === 0 ? listing : await fullPage(raw, bucket, { ...options, r: 1 });
}

/**
 * Samples the first keys, and then the last ones, so that every page of a prefix gets the same folders. If neither
 * have any, those in between may still have the usual ones.
 */
async function likelyDelimiter(
  raw: RawClient,
  bucket: string,
  options: KeyPageOptions & { readonly prefix: string },
): Promise<string> {
  const sample = { ...options, limit: PAGE_KEYS, r: options.atomic ? undefined : 1 };
  for (const reverse of [false, true]) {
    const { keys, cursor } = await raw.keyPage(bucket, { ...sample, reverse });
    const delimiter = delimiterOf(keys, options.prefix);
    if (delimiter !== undefined) return delimiter;
    if (cursor === undefined) break;
  }
  return '/';
}

/** Follows cursors until a page is full, since the API may return a short or empty one before the end. */
async function fullPage(raw: RawClient, bucket: string, options: KeyPageOptions): Promise<Listing> {
  const [folders, keys]: [Entry[], Entry[]] = [[], []];
  const missing = new Set<number>();
  let next = options.cursor;
  do {
    const limit = PAGE_KEYS - folders.length - keys.length;
    const page = await raw.keyPage(bucket, { ...options, cursor: next, limit });
    folders.push(...page.prefixes.map((key) => ({ key, isFolder: true as const })));
    keys.push(...entriesOf(page, options));
    for (const vnode of page.missing) missing.add(vnode);
    next = page.cursor;
  } while (next !== undefined && folders.length + keys.length < PAGE_KEYS);
  return { entries: [...folders, ...keys], next, missing: missing.size, isOfOneReplica: options.r === 1 };
}

export function entriesOf({ keys, summaries }: KeyPage, { values }: KeyPageOptions): Entry[] {
  if (!values) return keys.map((key) => ({ key }));
  return summaries.map((summary) => ({ ...summary, isUnreadable: summary.bytes === undefined }));
}

/** Deletes keys and whole folders, whatever their values, and reports the number of keys deleted so far. */
export async function deleteEntries(
  circlet: Circlet,
  { bucket, atomic }: KeySpace,
  entries: readonly Entry[],
  { signal, onProgress }: { readonly signal: AbortSignal; readonly onProgress: (deleted: number) => void },
): Promise<void> {
  const handle = atomic ? circlet.atomic(bucket) : circlet.bucket(bucket);
  let done = 0;
  for (const { key, isFolder } of entries) {
    if (isFolder) {
      const before = done;
      const report = ({ deleted }: { readonly deleted: number }): void => onProgress(before + deleted);
      done += await handle.deleteAll({ ...(key !== '' && { prefix: key }), signal, onProgress: report });
    } else {
      await circlet.raw.delete(bucket, key, { atomic, signal });
      done++;
    }
    onProgress(done);
  }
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

/** A touch changes the expiry, but not the tag. */
export function stateOf({ siblings }: ReadResult): string {
  return siblings.map(({ etag, expiresAt }) => `${etag} ${expiresAt}`).join();
}

/**
 * Replaces what `read` found, or creates the key if there is no read. Fails with `precondition_failed` if the key has
 * changed, unless it now holds one of the user's earlier attempts, whose fingerprints are `unanswered`.
 */
export async function putKey(
  raw: RawClient,
  name: KeyName,
  read: ReadResult | undefined,
  version: Version,
  unanswered: readonly string[],
): Promise<WriteResult> {
  const { bucket, key, atomic } = name;
  const { value, ttlSeconds, keepsExpiry, ...fields } = version;
  // A touch since the read leaves the tag alone, and must survive. Siblings each have an expiry of their own.
  const expiry = keepsExpiry && read?.siblings.length === 1 ? { keepTtl: true } : { ttlSeconds };
  try {
    const basis = await (read ? basedOn(raw, name, read) : whileAbsent(raw, name));
    return await raw.put(bucket, key, value, { ...fields, ...expiry, ...basis });
  } catch (error) {
    if (!isConflict(error) || unanswered.length === 0) throw error;
    const current = await raw.get(bucket, key, { atomic });
    const isOwn = (sibling: Sibling): boolean => unanswered.includes(fingerprintOf(sibling));
    if (current.siblings.length === 0 || current.omitted > 0 || !current.siblings.every(isOwn)) throw error;
    // The expiry to keep is no longer that of the first read.
    return await putKey(raw, name, current, { ...version, keepsExpiry: false }, []);
  }
}

export async function deleteKey(raw: RawClient, name: KeyName, read: ReadResult): Promise<WriteResult> {
  return await raw.delete(name.bucket, name.key, await basedOn(raw, name, read));
}

/** Changes the expiry of what `read` found. The touch of an ordinary key takes no condition, so this reads it. */
export async function touchKey(
  raw: RawClient,
  { bucket, key, atomic }: KeyName,
  { etag }: ReadResult,
  ttlSeconds: number,
): Promise<WriteResult> {
  if (!atomic && (await raw.get(bucket, key)).etag !== etag) throw conflict('The key has changed.');
  const result = await raw.touch(bucket, key, { ttlSeconds, ...(atomic && { atomic, ifMatch: etag }) });
  if (result === undefined) throw new Error('It has been deleted, or has expired.');
  return result;
}

/**
 * The context keeps an unseen write as a sibling, but not in an `lww` bucket, so the tag goes with it. A read
 * that omitted siblings has no tag.
 */
async function basedOn(
  raw: RawClient,
  name: KeyName,
  { context, etag, siblings }: ReadResult,
): Promise<RawPutOptions> {
  if (siblings.length === 0) return await whileAbsent(raw, name);
  return name.atomic ? { atomic: true, ifMatch: etag } : { context, ifMatch: etag };
}

/** An ordinary key takes no such condition, so this reads it. The context covers the tombstone of a deleted key. */
async function whileAbsent(raw: RawClient, { bucket, key, atomic }: KeyName): Promise<RawPutOptions> {
  if (atomic) return { atomic, ifAbsent: true };
  const { siblings, context } = await raw.get(bucket, key);
  if (siblings.length === 0) return { context };
  throw conflict('The key already has a value.');
}

const conflict = (message: string): CircletError =>
  new CircletError(message, { code: 'precondition_failed', outcome: 'none' });

export const isConflict = (error: unknown): boolean =>
  error instanceof CircletError && error.code === 'precondition_failed';
