import type {
  AtomicBucket,
  AtomicBucketOptions,
  AtomicWriteOptions,
  IncrementOptions,
  LockOptions,
  PatchOptions,
  UpdateOptions,
} from './atomic/types.ts';
import type { Bucket, BucketOptions, KeysOptions, WriteOptions } from './bucket.ts';
import { invalidParameter } from './errors.ts';
import { beforeWrite, type RawClient } from './raw.ts';
import type { RetryOptions } from './transport/retry.ts';
import type { KeyPageOptions, RawPatchOptions, RawPutOptions, RawRequest } from './types.ts';

/** Refuses options that a call does not have. In JavaScript, `{ ttl: 60 }` or `keys('a')` would otherwise be ignored without a word. */

const QUORUM = ['r', 'w', 'pr', 'pw', 'sloppy'] as const;
const REQUEST = ['timeoutMs', 'signal', 'traceparent'] as const;
const CALL = [...QUORUM, ...REQUEST] as const;
const IDENTITY = ['idempotencyKey', 'sequence'] as const;
const RAW_DELETE = [...CALL, 'context', ...IDENTITY, 'ifMatch', 'explain', 'atomic'] as const;

type Names<Options> = readonly (keyof Options)[];

export const CONNECT: readonly string[] = [
  'url',
  'token',
  'timeoutMs',
  'retry',
  'traceparent',
  'fetch',
  'transport',
  ...QUORUM,
];
export const RETRY: Names<RetryOptions> = ['attempts', 'baseDelayMs', 'maxDelayMs'];
export const BUCKET: Names<BucketOptions<unknown>> = [
  'merge',
  'format',
  'schema',
  'ttlSeconds',
  'timeoutMs',
  ...QUORUM,
];
export const ATOMIC_BUCKET: Names<AtomicBucketOptions<unknown>> = [
  'format',
  'schema',
  'ttlSeconds',
  'timeoutMs',
];

const WRITE: Names<WriteOptions> = ['ttlSeconds', ...CALL];
const KEYS: Names<KeysOptions> = ['prefix', 'r', ...REQUEST];
const RAW_PUT: Names<RawPutOptions> = ['contentType', 'meta', 'ttlSeconds', 'ifAbsent', ...RAW_DELETE];
const KEY_PAGE: Names<KeyPageOptions> = ['prefix', 'cursor', 'limit', 'values', 'r', 'atomic', ...REQUEST];
const ATOMIC_WRITE = ['ttlSeconds', ...IDENTITY, ...REQUEST] as const satisfies Names<AtomicWriteOptions>;
const UPDATE: Names<UpdateOptions> = ['ttlSeconds', 'attempts', ...REQUEST];
const INCREMENT: Names<IncrementOptions> = ['path', 'min', 'max', ...ATOMIC_WRITE];
const PATCH: Names<PatchOptions> = ['ifMatch', ...ATOMIC_WRITE];
const LOCK: Names<LockOptions> = ['ttlSeconds', 'waitMs', 'renew', ...REQUEST];
const RAW_PATCH: Names<RawPatchOptions> = ['ifMatch', 'ifAbsent', 'explain', ...ATOMIC_WRITE];
const RAW_REQUEST: Names<RawRequest> = ['method', 'path', 'headers', 'body', 'idempotent', ...REQUEST];

/** Which argument holds a call's options, their names, and what kind of call it is. */
type Signature = readonly [position: number, names: readonly string[], kind: 'read' | 'write' | 'iterator'];

export const BUCKET_CALLS: Record<Exclude<keyof Bucket<unknown>, 'name'>, Signature> = {
  get: [1, CALL, 'read'],
  set: [2, WRITE, 'write'],
  update: [2, WRITE, 'write'],
  delete: [1, CALL, 'write'],
  keys: [0, KEYS, 'iterator'],
  getMany: [1, CALL, 'read'],
  setMany: [1, WRITE, 'write'],
  deleteMany: [1, CALL, 'write'],
  deleteAll: [0, ['prefix', 'onProgress', ...CALL], 'write'],
};

export const ATOMIC_CALLS: Record<Exclude<keyof AtomicBucket<unknown>, 'name'>, Signature> = {
  get: [1, REQUEST, 'read'],
  getEntry: [1, REQUEST, 'read'],
  set: [2, ATOMIC_WRITE, 'write'],
  create: [2, ATOMIC_WRITE, 'write'],
  compareAndSet: [3, ATOMIC_WRITE, 'write'],
  update: [2, UPDATE, 'write'],
  increment: [2, INCREMENT, 'write'],
  patch: [2, PATCH, 'write'],
  delete: [1, [...IDENTITY, ...REQUEST], 'write'],
  compareAndDelete: [2, [...IDENTITY, ...REQUEST], 'write'],
  keys: [0, ['prefix', ...REQUEST], 'iterator'],
  lock: [1, LOCK, 'write'],
  withLock: [2, LOCK, 'write'],
};

export const RAW_CALLS: Record<keyof RawClient, Signature> = {
  get: [2, ['context', 'explain', 'atomic', ...CALL], 'read'],
  put: [3, RAW_PUT, 'write'],
  delete: [2, RAW_DELETE, 'write'],
  patch: [3, RAW_PATCH, 'write'],
  batch: [1, CALL, 'write'],
  keyPage: [1, KEY_PAGE, 'read'],
  buckets: [0, REQUEST, 'read'],
  getBucket: [1, REQUEST, 'read'],
  setBucket: [2, REQUEST, 'write'],
  cluster: [0, REQUEST, 'read'],
  nodes: [0, REQUEST, 'read'],
  locate: [2, ['atomic', ...REQUEST], 'read'],
  request: [0, RAW_REQUEST, 'write'],
};

export function checkOptions(call: string, given: unknown, names: readonly string[]): void {
  if (given === undefined) return;
  if (typeof given !== 'object' || given === null || Array.isArray(given))
    throw invalidParameter(`The options of ${call} must be an object with some of: ${names.join(', ')}.`);
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined) continue;
    if (!names.includes(name))
      throw invalidParameter(`${call} has no option ${JSON.stringify(name)}. It takes ${names.join(', ')}.`);
    if (name === 'signal' && value !== null && typeof value.aborted !== 'boolean')
      throw invalidParameter('signal must be an AbortSignal, such as the signal of an AbortController.');
  }
}

/** The calls of `target`, each of which first checks its options. */
export function withCheckedOptions<T, Name extends keyof T & string>(
  target: T,
  calls: Record<Name, Signature>,
): Pick<T, Name> {
  const checked = Object.entries<Signature>(calls).map(([name, [position, names, kind]]) => {
    const method = target[name as Name] as (...args: unknown[]) => unknown;
    const call = (...args: unknown[]): unknown => {
      const check = (): void => checkOptions(`${name}()`, args[position], names);
      if (kind === 'write') beforeWrite(check);
      else check();
      return method.apply(target, args);
    };
    return [name, kind === 'iterator' ? call : async (...args: unknown[]) => await call(...args)];
  });
  return Object.fromEntries(checked) as Pick<T, Name>;
}
