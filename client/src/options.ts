import type {
  AtomicBucket,
  AtomicBucketOptions,
  AtomicWriteOptions,
  IncrementOptions,
  LockOptions,
  PatchOptions,
  UpdateOptions,
} from './atomic/types.ts';
import type { Bucket, BucketOptions, KeysOptions, WriteOptions } from './bucket-types.ts';
import { invalidParameter } from './errors.ts';
import { checkedOption, isRecord, type OptionName } from './option-types.ts';
import { beforeWrite, type RawClient } from './raw.ts';
import { withDeadline } from './transport/deadline.ts';
import type { RetryOptions } from './transport/retry.ts';
import type { KeyPageOptions, RawPatchOptions, RawPutOptions, RawRequest, RequestOptions } from './types.ts';
import type { MirrorOptions, WatchOptions, WatchRange } from './watch/types.ts';

/** Lists the options of each call, and refuses others. In JavaScript, `{ ttl: 60 }` or `keys('a')` would otherwise be ignored without a word. */

const QUORUM = ['r', 'w', 'pr', 'pw', 'sloppy'] as const;
export const REQUEST = ['timeoutMs', 'deadlineMs', 'signal', 'traceparent'] as const;
const CALL = [...QUORUM, ...REQUEST] as const;
export const TTL = ['ttlSeconds', 'keepTtl'] as const;
export const IDENTITY = ['idempotencyKey', 'sequence'] as const;
const CONDITION = ['ifMatch', 'ifRevision'] as const;
const RAW_DELETE = [...CALL, 'context', ...IDENTITY, ...CONDITION, 'explain', 'atomic'] as const;

type Names<Options> = readonly (keyof Options & OptionName)[];

export const CONNECT: readonly OptionName[] = [
  'url',
  'token',
  'timeoutMs',
  'deadlineMs',
  'retry',
  'numberWrites',
  'maxConnections',
  'autoBatch',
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
  'deadlineMs',
  ...QUORUM,
];
export const ATOMIC_BUCKET: Names<AtomicBucketOptions<unknown>> = [
  'format',
  'schema',
  'ttlSeconds',
  'timeoutMs',
  'deadlineMs',
];

const WRITE: Names<WriteOptions> = [...TTL, ...CALL];
const LIST = ['prefix', 'start', 'end', 'reverse', 'limit', ...REQUEST] as const;
const KEYS: Names<KeysOptions> = [...LIST, 'r'];
const RAW_PUT: Names<RawPutOptions> = ['contentType', 'meta', ...TTL, 'ifAbsent', 'replace', ...RAW_DELETE];
const KEY_PAGE: Names<KeyPageOptions> = [...KEYS, 'cursor', 'delimiter', 'values', 'atomic'];
const ATOMIC_WRITE = [...TTL, ...IDENTITY, ...REQUEST] as const satisfies Names<AtomicWriteOptions>;
const UPDATE: Names<UpdateOptions> = [...TTL, 'attempts', ...REQUEST];
const INCREMENT: Names<IncrementOptions> = ['path', 'min', 'max', ...ATOMIC_WRITE];
const PATCH: Names<PatchOptions> = [...CONDITION, ...ATOMIC_WRITE];
const LOCK: Names<LockOptions> = ['ttlSeconds', 'waitMs', 'renew', 'value', ...REQUEST];
const RANGE = [
  'key',
  'prefix',
  'cursor',
  'signal',
  'timeoutMs',
  'traceparent',
] as const satisfies Names<WatchRange>;
const WATCH: Names<WatchOptions> = [...RANGE, 'onStatus'];
const MIRROR: Names<MirrorOptions<unknown>> = ['prefix', 'onChange', 'onStatus', ...REQUEST];
const RAW_PATCH: Names<RawPatchOptions> = [...CONDITION, 'ifAbsent', 'explain', ...ATOMIC_WRITE];
const RAW_REQUEST: Names<RawRequest> = ['method', 'path', 'headers', 'body', 'idempotent', ...REQUEST];

/**
 * Which argument holds a call's options, their names, and what kind of call it is. An iterator and a long call
 * take as long as their work does, so they apply `deadlineMs` to each of their steps themselves. A watch and a
 * mirror last until the client is closed.
 */
type Signature = readonly [
  position: number,
  names: readonly OptionName[],
  kind: 'read' | 'write' | 'long read' | 'long write' | 'iterator' | 'watch' | 'mirror',
];

export const BUCKET_CALLS: Record<Exclude<keyof Bucket<unknown>, 'name'>, Signature> = {
  get: [1, CALL, 'read'],
  getEntry: [1, CALL, 'read'],
  has: [1, CALL, 'read'],
  set: [2, WRITE, 'write'],
  update: [2, WRITE, 'write'],
  touch: [1, ['ttlSeconds', ...CALL], 'write'],
  delete: [1, CALL, 'write'],
  keys: [0, KEYS, 'iterator'],
  entries: [0, [...KEYS, 'onError'], 'iterator'],
  watch: [0, WATCH, 'watch'],
  mirror: [0, MIRROR, 'mirror'],
  getMany: [1, CALL, 'long read'],
  setMany: [1, WRITE, 'long write'],
  deleteMany: [1, CALL, 'long write'],
  deleteAll: [0, ['prefix', 'onProgress', ...CALL], 'long write'],
};

export const ATOMIC_CALLS: Record<Exclude<keyof AtomicBucket<unknown>, 'name'>, Signature> = {
  get: [1, REQUEST, 'read'],
  getEntry: [1, REQUEST, 'read'],
  has: [1, REQUEST, 'read'],
  set: [2, ATOMIC_WRITE, 'write'],
  create: [2, ATOMIC_WRITE, 'write'],
  compareAndSet: [3, ATOMIC_WRITE, 'write'],
  update: [2, UPDATE, 'write'],
  increment: [2, INCREMENT, 'write'],
  incrementEntry: [2, INCREMENT, 'write'],
  patch: [2, PATCH, 'write'],
  touch: [1, ['ttlSeconds', ...CONDITION, ...REQUEST], 'write'],
  take: [1, ['attempts', ...REQUEST], 'write'],
  delete: [1, [...IDENTITY, ...REQUEST], 'write'],
  compareAndDelete: [2, [...IDENTITY, ...REQUEST], 'write'],
  keys: [0, LIST, 'iterator'],
  entries: [0, [...LIST, 'onError'], 'iterator'],
  watch: [0, WATCH, 'watch'],
  mirror: [0, MIRROR, 'mirror'],
  getMany: [1, REQUEST, 'long read'],
  setMany: [1, [...TTL, ...REQUEST], 'long write'],
  deleteMany: [1, REQUEST, 'long write'],
  deleteAll: [0, ['prefix', 'onProgress', ...REQUEST], 'long write'],
  lock: [1, LOCK, 'long write'],
  withLock: [2, LOCK, 'long write'],
  holder: [1, REQUEST, 'read'],
  watchHolder: [1, ['signal', 'timeoutMs', 'traceparent'], 'watch'],
};

export const RAW_CALLS: Record<keyof RawClient, Signature> = {
  get: [2, ['context', 'explain', 'atomic', ...CALL], 'read'],
  put: [3, RAW_PUT, 'write'],
  delete: [2, RAW_DELETE, 'write'],
  touch: [2, ['ttlSeconds', ...CONDITION, 'atomic', ...CALL], 'write'],
  patch: [3, RAW_PATCH, 'write'],
  batch: [1, CALL, 'write'],
  keyPage: [1, KEY_PAGE, 'read'],
  watch: [1, [...RANGE, 'atomic'], 'watch'],
  buckets: [0, REQUEST, 'read'],
  getBucket: [1, REQUEST, 'read'],
  setBucket: [2, REQUEST, 'write'],
  updateBucket: [2, REQUEST, 'write'],
  usage: [0, REQUEST, 'read'],
  cluster: [0, REQUEST, 'read'],
  nodes: [0, REQUEST, 'read'],
  locate: [2, ['atomic', ...REQUEST], 'read'],
  request: [0, RAW_REQUEST, 'write'],
};

/** Returns a copy of the options in which each has its type. Null counts as not given. */
export function checkedOptions<O extends object>(
  call: string,
  given: O | undefined,
  names: readonly OptionName[],
): O {
  const options: Record<string, unknown> = {};
  // A variable that is null by mistake must not empty a bucket.
  if (given === undefined || (given === null && call !== 'deleteAll()')) return options as O;
  if (!isRecord(given))
    throw invalidParameter(`The options of ${call} must be an object with some of: ${names.join(', ')}.`);
  for (const name of Object.keys(given)) {
    if (!names.includes(name as OptionName) && (given[name] ?? undefined) !== undefined)
      throw invalidParameter(`${call} has no option ${JSON.stringify(name)}. It takes ${names.join(', ')}.`);
  }
  // `in` also finds what an instance of a class inherits.
  for (const name of names) if (name in given) options[name] = checkedOption(name, given[name]);
  return options as O;
}

/** The calls of `target`, each of which first checks its options and starts its deadline. */
export function withCheckedOptions<T, Name extends keyof T & string>(
  target: T,
  calls: Record<Name, Signature>,
  deadlineMs: number | undefined,
  closed: AbortSignal,
): Pick<T, Name> {
  const checked = Object.entries<Signature>(calls).map(([name, [position, names, kind]]) => {
    const method = target[name as Name] as (...args: unknown[]) => Promise<unknown>;
    const isLasting = kind === 'watch' || kind === 'mirror';
    const call = (...args: unknown[]): Promise<unknown> => {
      if (kind === 'watch' && args.some((arg) => typeof arg === 'function'))
        throw invalidParameter(
          `${name}() takes no callback. Read its changes with for await${name === 'watch' ? ', or use mirror({ onChange })' : ''}.`,
        );
      const check = (): RequestOptions =>
        checkedOptions(`${name}()`, args[position] as RequestOptions, names);
      const given = kind === 'write' || kind === 'long write' ? beforeWrite(check) : check();
      const options = { ...given, deadlineMs: given.deadlineMs ?? deadlineMs, ...(isLasting && { closed }) };
      const run = (bounded: RequestOptions): Promise<unknown> => {
        args[position] = bounded;
        return method.apply(target, args);
      };
      return kind === 'read' || kind === 'write' ? withDeadline(options, run) : run(options);
    };
    return [
      name,
      kind === 'iterator' || kind === 'watch' ? call : async (...args: unknown[]) => await call(...args),
    ];
  });
  return Object.fromEntries(checked) as Pick<T, Name>;
}
