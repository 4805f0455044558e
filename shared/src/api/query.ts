import { ATOMIC_BUCKET_BYTES_MAX } from '../atomic/key.ts';
import { KEY_BYTES_MAX, TIMEOUT_MS_DEFAULT, TIMEOUT_MS_MAX, TIMEOUT_MS_MIN } from '../protocol/limits.ts';
import * as z from 'zod';
import { WAIT_SECONDS_MAX } from './codes.ts';

/** The default and maximum number of keys in one page of a listing. */
export const KEYS_DEFAULT = 1_000;
export const KEYS_MAX = 10_000;

const keyText = (meaning: string) =>
  z.string().meta({ maxLength: KEY_BYTES_MAX, pattern: String.raw`^[^\x00]*$` }).optional().describe(meaning);

/**
 * A parameter that generated clients send without being asked. Most generators send its default. oapi-codegen knows no
 * defaults, but with this extension it sends the empty string, which therefore means the same.
 */
const sentByGenerated = (value: string, description: string) =>
  z
    .string()
    .regex(new RegExp(`^(${value})?$`))
    .optional()
    .meta({ description, default: value, 'x-go-type-skip-optional-pointer': true });

const form = sentByGenerated(
  '1',
  'If present, even empty, a `+` in the query is a space. If absent, it is a 400. Leave it as the generator set it.',
);
const siblings = sentByGenerated(
  'json',
  'If present, even empty, the body of a 300 is JSON. If absent, `Accept` decides. Leave it as the generator set it.',
);

/** Returns the query schemas of all routes. The valid quorums depend on N. */
export function querySchemas(replicas: number) {
  const numbers = Array.from({ length: replicas }, (_, i) => `${i + 1}`);
  const count = (meaning: string) =>
    z
      .enum(['quorum', 'all', 'one', ...numbers])
      .optional()
      .describe(`${meaning} \`quorum\` is a majority of N = ${replicas}.`);
  const batch = z.strictObject({
    r: count(
      'Replicas that must respond to a read. Default `quorum`, to which even a fallback without the key counts while owners are down.',
    ),
    w: count('Replicas that must store a write on disk. Default `quorum`.'),
    pr: count('How many of the `r` replicas must be owners of the key. Default none.'),
    pw: count('How many of the `w` replicas must be owners of the key. Default none.'),
    timeout: z
      .string()
      .regex(/^[1-9][0-9]{0,8}$/)
      .transform(Number)
      .pipe(z.int().min(TIMEOUT_MS_MIN).max(TIMEOUT_MS_MAX))
      .optional()
      .describe(`Milliseconds. Default ${TIMEOUT_MS_DEFAULT}.`),
    sloppy: z
      .enum(['true', 'false'])
      .optional()
      .describe('Whether a fallback node may take the place of an unreachable owner. Default true.'),
  });
  const object = batch.extend({
    explain: z
      .enum(['1'])
      .optional()
      .describe(
        'Report the replica calls behind the response in `Circlet-Explain`. Needs the `admin` right.',
      ),
    siblings,
  });
  const wait = z
    .string()
    .regex(/^[0-9]{1,2}$/)
    .transform(Number)
    .pipe(z.int().min(0).max(WAIT_SECONDS_MAX))
    .optional()
    .describe(
      'Seconds to hold the response while the key has the tag in `If-None-Match` or, without that header, no value.',
    );
  const single = z
    .enum(['1'])
    .optional()
    .describe(
      'Respond with one value or with `409 conflict`, and never with 300. Concurrent deletes and equal values are no conflict.',
    );
  const replace = z
    .enum(['1'])
    .optional()
    .describe(
      'Create the key, or replace the values that it has. Concurrent writes stay as siblings. Not beside `Circlet-Context`.',
    );
  const returnvalue = z
    .enum(['1'])
    .optional()
    .describe('Respond to a put as to a get, with the stored value.');
  const objectGet = object.extend({ returnvalue, wait, single });
  const objectPut = object.extend({ returnvalue, replace });
  const list = z.strictObject({
    prefix: keyText('List only keys that start with this prefix.'),
    start: keyText(
      'The lower bound of the keys, inclusive, in both directions. It must not come after `end`.',
    ),
    end: keyText('The upper bound of the keys, exclusive, in both directions.'),
    reverse: z
      .enum(['0', '1', 'false', 'true'])
      .optional()
      .describe('Whether to list the greatest key first.'),
    delimiter: keyText(
      'Keys that contain it after the prefix are left out, and `prefixes` has their folders.',
    ),
    cursor: z
      .string()
      .optional()
      .describe('The `cursor` of the previous page, which had the same direction.'),
    limit: z
      .string()
      .regex(/^[1-9][0-9]{0,5}$/)
      .transform(Number)
      .pipe(z.int().min(1).max(KEYS_MAX))
      .optional()
      .describe(`Keys and folders in a page. Default ${KEYS_DEFAULT}, at most ${KEYS_MAX}.`),
    values: z
      .enum(['0', '1', 'meta'])
      .optional()
      .describe('`1` includes the values, and `meta` their sizes and metadata.'),
    r: count(
      'Owners of each key that must respond. Default `quorum`, to which fallbacks count while owners are down. With 1, a page may be incomplete.',
    ),
    timeout: batch.shape.timeout,
    form,
  });
  const atomic = object.pick({ timeout: true, explain: true });
  const atomicGet = atomic.extend({
    wait,
    single: single.describe('Has no effect: an atomic key has one value.'),
  });
  const atomicPut = atomic.extend({
    replace: replace.describe('Has no effect: an atomic put always replaces.'),
  });
  const atomicDelete = atomic.extend({
    returnvalue: z
      .enum(['1'])
      .optional()
      .describe('Respond with the value that was deleted. Needs the `read` right.'),
  });
  const atomicList = list.omit({ r: true });
  const locate = z.object({
    atomic: z
      .enum(['0', '1'])
      .optional()
      .describe(
        `\`1\` locates the atomic key of this name, whose bucket has at most ${ATOMIC_BUCKET_BYTES_MAX} bytes.`,
      ),
  });
  const traffic = z.object({
    load: z.enum(['0', '1']).optional().describe('`1` adds `load`, which names callers and keys.'),
  });
  const watch = z.strictObject({
    key: keyText('Watch only this key. Not beside `prefix`.'),
    prefix: keyText('Watch the keys that start with this prefix. Default: the whole bucket.'),
    cursor: z.string().optional().describe('As `Last-Event-ID`, which takes precedence.'),
    form,
  });
  const lock = z.strictObject({
    wait: wait.describe(
      'Seconds to wait for the lock, or in a GET for a change. The default, 0, tries once.',
    ),
  });
  const lease = z.strictObject({
    lease: z
      .string()
      .regex(/^[0-9a-f]{32}-[1-9][0-9]{0,4}$/)
      .describe('The `lease` with which the lock was acquired.'),
  });
  const release = lease.partial();
  const usage = z.strictObject({ bucket: z.string().optional().describe('Report only this bucket.'), form });
  return {
    batch,
    object,
    objectGet,
    objectPut,
    list,
    atomic,
    atomicGet,
    atomicPut,
    atomicDelete,
    atomicList,
    locate,
    traffic,
    watch,
    lock,
    lease,
    release,
    usage,
  };
}
