import { toUtf8 } from './bytes.ts';
import { CircletError } from './errors.ts';

const BYTES_MAX = { bucket: 128, 'bucket of atomic keys': 127, key: 1024 };

/** The server's rules for names. The client must apply them itself: `fetch` would turn the key `..` into another path. */
export function checkName(kind: keyof typeof BYTES_MAX, name: string): void {
  const fault = faultOf(name, BYTES_MAX[kind]);
  if (fault !== undefined) throw new CircletError(`The ${kind} ${fault}.`, { code: 'invalid_key' });
}

function faultOf(name: unknown, bytesMax: number): string | undefined {
  if (typeof name !== 'string') return `must be a string, not ${name === null ? 'null' : typeof name}`;
  if (name === '') return 'is empty';
  if (name === '.' || name === '..') return `is "${name}", which a URL path cannot carry`;
  if (!name.isWellFormed()) return 'contains a lone surrogate';
  if (name.includes('\0')) return 'contains a NUL';
  if (name.length * 3 <= bytesMax) return undefined;
  const bytes = toUtf8(name).length;
  return bytes > bytesMax ? `has ${bytes} bytes, and the limit is ${bytesMax}` : undefined;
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
