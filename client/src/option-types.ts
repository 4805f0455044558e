import { isBytes } from './bytes.ts';
import { invalidParameter } from './errors.ts';

/**
 * The type of each option. Most options travel as text, where a wrong type would pass for another value:
 * all writes with `idempotencyKey: false` would share the key "false", and count as one write.
 */

type OptionType = readonly [expected: string, accepts: (value: unknown) => boolean];

const isString = (value: unknown): value is string => typeof value === 'string';
const isFunction = (value: unknown): boolean => typeof value === 'function';
const isNumber = (value: unknown): value is number => typeof value === 'number' && !Number.isNaN(value);
const isPositive = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) > 0;

/** Values that keep their meaning as text. */
const isPrintable = (value: unknown): boolean =>
  isString(value) || Number.isFinite(value) || typeof value === 'bigint';

/** Digits count too, since settings often come from the environment. The coordinator checks the range. */
const isCount = (value: unknown): boolean => isPrintable(value) && /^\d+$/.test(String(value));

/** Not a Map, Headers or an AbortSignal, whose content `Object.entries` does not see. */
export const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  Object.prototype.toString.call(value) === '[object Object]';

const isFields = (value: unknown): boolean =>
  isRecord(value) &&
  Object.values(value).every((each) => isPrintable(each ?? '') || typeof each === 'boolean');

const STRING: OptionType = ['a string', isString];
const BOOLEAN: OptionType = ['true or false', (value) => typeof value === 'boolean'];
const FUNCTION: OptionType = ['a function', isFunction];
const NUMBER: OptionType = ['a number', isNumber];
const COUNT: OptionType = ['a whole number, 0 or more', isCount];
const DURATION: OptionType = [
  'a number of milliseconds, 0 or more',
  (value) => isCount(value) || (isNumber(value) && value >= 0),
];
const REPLICAS: OptionType = ['a number, "one", "quorum" or "all"', isPrintable];
const FIELDS: OptionType = ['a plain object whose values are strings', isFields];

/** The code that uses such an option checks it, and has more to say. */
const CHECKED_ON_USE: OptionType = ['', () => true];

const TYPES = {
  atomic: BOOLEAN,
  attempts: ['a number, 1 or more', (value) => isCount(value) || isNumber(value)],
  autoBatch: BOOLEAN,
  baseDelayMs: DURATION,
  body: ['a string or a Uint8Array', (value) => isString(value) || isBytes(value)],
  contentType: STRING,
  context: STRING,
  cursor: STRING,
  deadlineMs: ['a positive number of milliseconds', (value) => isNumber(value) && value > 0],
  delimiter: STRING,
  end: STRING,
  explain: BOOLEAN,
  fetch: FUNCTION,
  format: CHECKED_ON_USE,
  headers: FIELDS,
  idempotencyKey: [
    'a string',
    (value) => isString(value) || typeof value === 'bigint' || Number.isSafeInteger(value),
  ],
  idempotent: BOOLEAN,
  ifAbsent: BOOLEAN,
  ifMatch: STRING,
  ifRevision: ['a bigint, as in the revision of an entry', (value) => typeof value === 'bigint'],
  keepTtl: BOOLEAN,
  replace: BOOLEAN,
  key: STRING,
  limit: COUNT,
  max: NUMBER,
  maxConnections: ['a whole number, 1 or more', isPositive],
  maxDelayMs: DURATION,
  merge: FUNCTION,
  meta: FIELDS,
  method: ['the name of an HTTP method', (value) => isString(value) && /^[a-z]+$/i.test(value)],
  min: NUMBER,
  numberWrites: BOOLEAN,
  onChange: FUNCTION,
  onError: FUNCTION,
  onProgress: FUNCTION,
  onStatus: FUNCTION,
  path: ['a string or a list of strings', (value) => [value].flat().every(isString)],
  pr: REPLICAS,
  prefix: STRING,
  pw: REPLICAS,
  r: REPLICAS,
  renew: BOOLEAN,
  retry: CHECKED_ON_USE,
  reverse: BOOLEAN,
  schema: CHECKED_ON_USE,
  sequence: COUNT,
  signal: [
    'an AbortSignal, such as the signal of an AbortController',
    (value) =>
      typeof (value as AbortSignal).aborted === 'boolean' &&
      isFunction(Reflect.get(value as object, 'addEventListener')),
  ],
  sloppy: ['true or false', (value) => typeof value === 'boolean' || value === 'true' || value === 'false'],
  start: STRING,
  timeoutMs: ['a positive whole number of milliseconds', isPositive],
  token: ['a string or a function', (value) => isString(value) || isFunction(value)],
  traceparent: STRING,
  transport: ['an object with a send function', (value) => isFunction((value as { send?: unknown }).send)],
  ttlSeconds: ['a number of seconds, 0 or more', isCount],
  url: CHECKED_ON_USE,
  value: STRING,
  values: ['true, false or "meta"', (value) => typeof value === 'boolean' || value === 'meta'],
  w: REPLICAS,
  waitMs: ['a number, 0 or more', (value) => isNumber(value) && value >= 0],
} satisfies Record<string, OptionType>;

export type OptionName = keyof typeof TYPES;

/** Returns the value to use: undefined for null, and a copy of an object that the caller could change during the call. */
export function checkedOption(name: OptionName, value: unknown): unknown {
  if (value === undefined || value === null) return undefined;
  // Rounding down could give 0, which means no expiry.
  if (name === 'ttlSeconds' && isNumber(value) && value > 0 && isCount(Math.ceil(value)))
    return Math.ceil(value);
  const type: OptionType = TYPES[name];
  const [expected, accepts] = type;
  if (!accepts(value)) throw invalidParameter(`${name} must be ${expected}, not ${describe(value)}.`);
  if (type !== FIELDS) return value;
  const fields = Object.entries(value).filter(([, each]) => each !== undefined && each !== null);
  return Object.fromEntries(fields.map(([field, each]) => [field, `${each}`]));
}

/** Says what a value is without quoting text, which may be a secret. */
function describe(value: unknown): string {
  if (typeof value === 'number' || typeof value === 'boolean') return `${value}`;
  if (typeof value !== 'object' || isRecord(value)) return `this ${typeof value}`;
  return `this ${Object.prototype.toString.call(value).slice('[object '.length, -1)}`;
}
