import { toUtf8 } from './bytes.ts';
import { CircletError } from './errors.ts';
import { BUCKET_BYTES_MAX, KEY_BYTES_MAX } from './limits.ts';

/** The cluster appends a byte to the name of a bucket to store its atomic keys. */
export const NAME_BYTES_MAX = {
  bucket: BUCKET_BYTES_MAX,
  'bucket of atomic keys': BUCKET_BYTES_MAX - 1,
  key: KEY_BYTES_MAX,
};

type NameKind = keyof typeof NAME_BYTES_MAX;

/** The server's rules for names. The client must apply them itself: `fetch` would turn the key `..` into another path. */
export function brokenRule(
  kind: NameKind,
  name: string,
): 'empty' | 'dots' | 'unicode' | 'nul' | 'length' | undefined {
  if (name === '') return 'empty';
  if (name === '.' || name === '..') return 'dots';
  if (!name.isWellFormed()) return 'unicode';
  if (name.includes('\0')) return 'nul';
  const bytesMax = NAME_BYTES_MAX[kind];
  return name.length * 3 > bytesMax && toUtf8(name).length > bytesMax ? 'length' : undefined;
}

export function checkName(kind: NameKind, name: string): void {
  const fault = faultOf(kind, name);
  if (fault !== undefined) throw new CircletError(`The ${kind} ${fault}.`, { code: 'invalid_key' });
}

function faultOf(kind: NameKind, name: unknown): string | undefined {
  if (typeof name !== 'string') return `must be a string, not ${name === null ? 'null' : typeof name}`;
  const rule = brokenRule(kind, name);
  if (rule === undefined) return undefined;
  return {
    empty: 'is empty',
    dots: `is "${name}", which a URL path cannot carry`,
    unicode: 'contains a lone surrogate',
    nul: 'contains a NUL',
    length: `has ${toUtf8(name).length} bytes, and the limit is ${NAME_BYTES_MAX[kind]}`,
  }[rule];
}

export function bucketPath(bucket: string): string {
  checkName('bucket', bucket);
  return encodeURIComponent(bucket);
}

/** `bucket/key` as two path segments. It also identifies the key in the client's maps. */
export function keyPath(bucket: string, key: string): string {
  checkName('key', key);
  return `${bucketPath(bucket)}/${encodeURIComponent(key)}`;
}

/** The queue of a lock is the atomic key with this prefix before the lock's name. */
export const LOCK_QUEUE_PREFIX = '.circlet-lock-queue:';
