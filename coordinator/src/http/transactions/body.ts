import {
  snapshotSchema,
  type TransactionOperation,
  transactionOperationSchema,
} from '@circlet/shared/api/transactions.ts';
import { isQueueKey } from '@circlet/shared/atomic/lock-format.ts';
import { PATCH_BYTES_MAX } from '@circlet/shared/atomic/patch-codec.ts';
import { elementsOf, membersOf } from '@circlet/shared/atomic/patch-json.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { TTL_SECONDS_MAX } from '@circlet/shared/protocol/limits.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import { TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX } from '@circlet/shared/transaction/limits.ts';
import type * as z from 'zod';
import { encodeBodyHead } from '../../core/request/body.ts';
import { type AtomicChange, DELETION } from '../../service/atomic-service.ts';
import { invalidParameter, Refused } from '../../service/problems.ts';
import { atOperation } from '../../service/transactions/problems.ts';
import type { RequestedOperation } from '../../service/transactions/service.ts';
import { patchOfText, prepared } from '../atomic/patch-body.ts';
import { bodyOf, withShortMeta } from '../kv/batch.ts';
import { excessOf, isJsonObject, jsonBody, jsonText, parseJson, withoutSpace } from '../parse/json-body.ts';
import { atomicKeyOf, keyOfText } from '../parse/key-path.ts';
import { checkedContentType, metaOfFields } from '../parse/object-headers.ts';
import type { HttpRequest } from '../request.ts';

export interface Named {
  readonly bucket: string;
  /** As the client names the key, and as it is stored. */
  readonly name: FullKey;
  readonly key: FullKey;
}

/** Its change still lacks the rules of its bucket. */
export interface ParsedOperation extends Named, RequestedOperation {}

/** Leaves room for base64 and the names of the fields. */
const BODY_BYTES_MAX = 2 * TRANSACTION_BYTES_MAX;
const DEPTH_MAX = 64;
/** No valid transaction has more. The densest JSON, a list of empty lists, has two items in three bytes. */
const ITEMS_MAX = 0.75 * TRANSACTION_BYTES_MAX;
const TOTAL_TOO_LARGE = `The keys, values and patches of a transaction may total at most ${TRANSACTION_BYTES_MAX} bytes.`;

/** Reads and validates the body of a transaction. Throws Refused. */
export async function operationsOf(request: HttpRequest): Promise<readonly ParsedOperation[]> {
  const text = await jsonText(request, BODY_BYTES_MAX);
  const excess = excessOf(text, DEPTH_MAX, ITEMS_MAX);
  if (excess === 'items') throw tooLarge(TOTAL_TOO_LARGE);
  if (excess === 'depth')
    throw invalidParameter(
      'depth',
      `JSON may be nested at most ${DEPTH_MAX} levels deep. Send a deeper value as "valueBase64".`,
    );
  const inputs = listIn(parseJson(text));
  // Numbers keep their digits only in the text.
  let texts: readonly string[] | undefined;
  const textOf = (index: number, field: string): string => {
    texts ??= elementsOf(membersOf(text.trim()).get('operations') ?? '[]');
    return membersOf(texts[index] ?? '{}').get(field) ?? 'null';
  };
  const seen = new Map<string, number>();
  const operations = eachOperation(inputs, (input, index) => {
    const operation = operationOf(input, (field) => textOf(index, field));
    const earlier = seen.get(latin1(operation.key));
    if (earlier !== undefined)
      throw invalidParameter(
        'duplicate',
        `It names the same key as operation ${earlier}. Give each key one operation, which can have a condition of its own.`,
      );
    seen.set(latin1(operation.key), index);
    return operation;
  });
  const bytes = operations.reduce(
    (sum, { key, change }) => sum + key.length + (change?.content.length ?? 0),
    0,
  );
  if (bytes <= TRANSACTION_BYTES_MAX) return operations;
  throw tooLarge(TOTAL_TOO_LARGE);
}

/** Reads and validates the body of a snapshot. Throws Refused. */
export async function keysOf(request: HttpRequest): Promise<readonly Named[]> {
  const detail = `A snapshot or a transaction can read at most ${TRANSACTION_KEYS_MAX} keys.`;
  const items = { count: 4 * TRANSACTION_KEYS_MAX, reason: 'keys', detail };
  const parsed = snapshotSchema.safeParse(await jsonBody(request, BODY_BYTES_MAX, items));
  if (parsed.success) return eachOperation(parsed.data.keys, namedBy);
  if (parsed.error.issues.some(({ code, path }) => code === 'too_big' && path.length === 1))
    throw invalidParameter('keys', detail);
  throw invalidParameter(
    'keys',
    'The body must be {"keys": [{"bucket", "key"}, ...]}, with at least one key and no other field.',
  );
}

/** Like `map`, and a refusal names the operation. */
export function eachOperation<T, R>(operations: readonly T[], run: (operation: T, index: number) => R): R[] {
  return operations.map((operation, index) => {
    try {
      return run(operation, index);
    } catch (error) {
      throw error instanceof Refused ? new Refused(atOperation(index, error.problem), error.caller) : error;
    }
  });
}

export function tooLarge(detail: string): Refused {
  return new Refused({ code: 'value_too_large', detail });
}

function listIn(body: unknown): readonly unknown[] {
  const list = isJsonObject(body) && Object.keys(body).length === 1 ? body['operations'] : undefined;
  if (!Array.isArray(list))
    throw invalidParameter('body', 'The body must be {"operations": [...]}, with no other fields.');
  if (list.length > 0 && list.length <= TRANSACTION_KEYS_MAX) return list;
  throw invalidParameter(
    'operations',
    `A transaction must have 1 to ${TRANSACTION_KEYS_MAX} operations, one for each key, but has ${list.length}.`,
  );
}

function namedBy({ bucket, key: text }: { readonly bucket: string; readonly key: string }): Named {
  const name = keyOfText(bucket, text);
  const key = atomicKeyOf(name);
  if (isQueueKey(key))
    throw new Refused({
      code: 'invalid_key',
      reason: 'reserved',
      detail: 'The key is reserved for the queue of a lock.',
    });
  return { bucket, name, key };
}

type TextOf = (field: string) => string;

function operationOf(input: unknown, textOf: TextOf): ParsedOperation {
  const fields = isJsonObject(input) ? input : {};
  // The parser of patches says more about their faults than the schema does.
  const patch = fields['op'] === 'patch' && Array.isArray(fields['operations']) ? patchIn(textOf) : undefined;
  const parsed = transactionOperationSchema.safeParse(withShortMeta(prepared(fields)));
  if (!parsed.success) throw refusalOf(parsed.error.issues[0]);
  const operation = parsed.data;
  const head = { ...namedBy(operation), ...conditionOf(operation) };
  if (operation.op === 'check') return { ...head, change: undefined };
  if (operation.op === 'delete') return { ...head, change: DELETION };
  const { op: kind, ttlSeconds, keepTtl: keepsTtl = false } = operation;
  const content = patch ?? valueOf(fields as Put, textOf);
  return { ...head, change: { ...DELETION, kind, content, ttlSeconds, keepsTtl } satisfies AtomicChange };
}

function patchIn(textOf: TextOf): Uint8Array {
  const text = `{"operations":${textOf('operations')}}`;
  if (Buffer.byteLength(text) > PATCH_BYTES_MAX)
    throw tooLarge(`A patch may have at most ${PATCH_BYTES_MAX} bytes.`);
  return patchOfText(text);
}

type Put = Extract<TransactionOperation, { op: 'put' }>;

/** Returns the stored form. A JSON value loses the indentation of the request around it. */
function valueOf({ value, valueBase64, contentType, meta }: Put, textOf: TextOf): Uint8Array {
  if ((value === undefined) === (valueBase64 === undefined))
    throw invalidParameter('value', 'A put needs either "value", which is any JSON, or "valueBase64".');
  if (valueBase64 !== undefined) return bodyOf({ valueBase64, contentType, meta }, Number.POSITIVE_INFINITY);
  const head = encodeBodyHead(checkedContentType(contentType || 'application/json'), metaOfFields(meta));
  return Buffer.concat([head, withoutSpace(textOf('value'))]);
}

function conditionOf(operation: TransactionOperation): Pick<RequestedOperation, 'condition' | 'lockToken'> {
  const { ifMatch, ifNoneMatch, ifRevision } = operation;
  const ifLockToken = operation.op === 'check' ? operation.ifLockToken : undefined;
  const count = [ifMatch, ifNoneMatch, ifRevision, ifLockToken].filter((each) => each !== undefined).length;
  if (count > 1) throw invalidParameter('condition', 'An operation may have only one condition.');
  if (count === 0 && operation.op === 'check')
    throw invalidParameter(
      'condition',
      'A check needs "ifMatch", "ifNoneMatch", "ifRevision" or "ifLockToken".',
    );
  if (ifLockToken !== undefined)
    return { condition: undefined, lockToken: numberOf('ifLockToken', ifLockToken) };
  if (ifRevision !== undefined)
    return { condition: { kind: 'revision', revision: numberOf('ifRevision', ifRevision) } };
  if (ifMatch !== undefined) return { condition: { kind: 'matches', etags: [ifMatch] } };
  return { condition: ifNoneMatch === undefined ? undefined : { kind: 'absent' } };
}

function numberOf(field: Field, digits: string): bigint {
  if (BigInt(digits) >= 2n ** 64n) throw invalidField(field);
  return BigInt(digits);
}

const DECIMAL = 'a string of digits, from "1" to 2^64 - 1';
const EXPECTED = {
  op: 'put, patch, delete or check. To read several keys, use /v1/snapshot',
  bucket: 'a string',
  key: 'a string',
  ifMatch: String.raw`"*", or one ETag with its own double quotes, as in "\"1a2b\""`,
  ifNoneMatch: '"*", which requires that the key has no value',
  ifRevision: DECIMAL,
  ifLockToken: DECIMAL,
  valueBase64: 'a string of padded base64',
  contentType: 'a string',
  meta: 'an object whose values are strings',
  ttlSeconds: `a whole number from 0 to ${TTL_SECONDS_MAX}`,
  keepTtl: 'true or false',
  operations: 'a list of operations, as in a PATCH',
} as const;

type Field = keyof typeof EXPECTED;

function invalidField(field: Field): Refused {
  return invalidParameter(field, `"${field}" must be ${EXPECTED[field]}.`);
}

/** Names only known fields, and never repeats client input. */
function refusalOf(issue: z.core.$ZodIssue | undefined): Refused {
  if (issue?.code !== 'unrecognized_keys') return invalidField((issue?.path[0] ?? 'op') as Field);
  return invalidParameter(
    'unknown',
    'Unknown field. Besides op, bucket, key, ifMatch, ifNoneMatch and ifRevision, a put takes value, valueBase64, contentType, meta, ttlSeconds and keepTtl, a patch takes operations, ttlSeconds and keepTtl, and a check takes ifLockToken.',
  );
}
