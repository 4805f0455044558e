import { type Patch, patchSchema } from '@circlet/shared/api/atomic.ts';
import {
  encodePatch,
  PATCH_BYTES_MAX,
  PATCH_DEPTH_MAX,
  PATCH_OPERATIONS_MAX,
  type PatchOperation,
} from '@circlet/shared/atomic/patch-codec.ts';
import { elementsOf, membersOf } from '@circlet/shared/atomic/patch-json.ts';
import type * as z from 'zod';
import { invalidParameter, Refused } from '../../service/problems.ts';
import { isDeeperThan, isJsonObject, jsonText, parseJson } from '../parse/json-body.ts';
import type { HttpRequest } from '../request.ts';

/** Reads and validates the body of a PATCH, and returns it encoded for the lead. Throws Refused. */
export async function patchOf(request: HttpRequest): Promise<Uint8Array> {
  return patchOfText(await jsonText(request, PATCH_BYTES_MAX));
}

export function patchOfText(text: string): Uint8Array {
  if (isDeeperThan(text, ENVELOPE_DEPTH + PATCH_DEPTH_MAX)) throw invalidParameter('depth', TOO_DEEP);
  const parsed = patchSchema.safeParse(prepared(parseJson(text)));
  if (!parsed.success) throw refusalOf(parsed.error.issues[0]);
  const { operations } = parsed.data;
  const hasSet = operations.some(({ op }) => op === 'set');
  const texts = hasSet ? elementsOf(membersOf(text.trim()).get('operations') ?? '[]') : [];
  return encodePatch(operations.map((operation, index) => checked(operation, index, texts[index])));
}

/**
 * Shortens the lists of an invalid body to what shows their first fault. The schema builds a costly issue for each
 * wrong element, and overflows the stack on 130,000 of them.
 *
 * Reads `null`, which is Go's nil slice, as an empty list, except where a `set` would then replace the whole value.
 */
export function prepared(body: unknown): unknown {
  if (!isJsonObject(body) || !Array.isArray(body['operations'])) return body;
  const operations = body['operations'].slice(0, PATCH_OPERATIONS_MAX + 1);
  for (const operation of operations.filter(isJsonObject)) {
    for (const field of ['path', 'values']) {
      if (operation[field] === null && operation['op'] !== 'set') operation[field] = [];
      const list = operation[field];
      const fault: unknown = Array.isArray(list) ? list.find((each) => typeof each !== 'string') : undefined;
      if (fault !== undefined) operation[field] = [fault];
    }
  }
  body['operations'] = operations;
  return body;
}

/** The body, its list and the operation enclose the value of a `set`. */
const ENVELOPE_DEPTH = 3;
const TOO_DEEP = `A PATCH may write at most ${PATCH_DEPTH_MAX} levels deep, counting its path and the objects and arrays of its value.`;

/** Checks what the schema cannot express. `text` is the operation as the client wrote it. */
function checked(operation: Patch['operations'][number], index: number, text = '{}'): PatchOperation {
  const { path } = operation;
  if (operation.op === 'increment') {
    const { op, by = 1, min, max } = operation;
    if (min !== undefined && max !== undefined && min > max)
      throw invalid(index, 'min', '"min" exceeds "max".');
    return { op, path, by, min, max };
  }
  if (operation.op === 'set') {
    const json = membersOf(text).get('value');
    if (json === undefined) throw invalid(index, 'value', FIELD_RULES.value);
    if (isDeeperThan(json, PATCH_DEPTH_MAX - path.length)) throw invalid(index, 'depth', TOO_DEEP);
    return { op: operation.op, path, json };
  }
  if (operation.op === 'add' && path.length === PATCH_DEPTH_MAX) throw invalid(index, 'depth', TOO_DEEP);
  return operation;
}

const SAFE = 'must be a safe integer: a whole number within ±(2^53 - 1).';
const FIELD_RULES = {
  op: '"op" must be increment, add, remove, set or unset.',
  path: '"path" must be an array of member names. It may be empty, except for "unset": to remove the whole value, use DELETE.',
  by: `"by" ${SAFE}`,
  min: `"min" ${SAFE}`,
  max: `"max" ${SAFE}`,
  values: '"values" must be an array of strings.',
  value: '"set" needs a "value".',
} as const;

/** Builds the error for an invalid patch. It names only known fields, and never repeats client input. */
function refusalOf(issue: z.core.$ZodIssue | undefined): Refused {
  const [, index, field] = issue?.path ?? [];
  if (typeof index !== 'number') {
    const detail = `The body must be {"operations": [...]}, with 1 to ${PATCH_OPERATIONS_MAX} operations and no other field.`;
    return invalidParameter(issue?.code === 'unrecognized_keys' ? 'unknown' : 'operations', detail);
  }
  if (issue?.code === 'unrecognized_keys') {
    const known = '"increment" takes by, min and max, "add" and "remove" take values, and "set" takes value.';
    return invalid(index, 'unknown', `Unknown field. Besides op and path, ${known}`);
  }
  if (field === 'path' && issue?.code === 'too_big') return invalid(index, 'depth', TOO_DEEP);
  const name = (field ?? 'op') as keyof typeof FIELD_RULES;
  return invalid(index, name, FIELD_RULES[name]);
}

function invalid(operation: number, reason: string, rule: string): Refused {
  return new Refused({
    code: 'invalid_parameter',
    reason,
    detail: `Operation ${operation}: ${rule}`,
    operation,
  });
}
