import { DecodeError } from '../codec/bytes.ts';

/** Operations in one patch. */
export const PATCH_OPERATIONS_MAX = 64;
/** A patch writes nothing that lies within more than this many objects and arrays. */
export const PATCH_DEPTH_MAX = 8;
/** The body of a PATCH request. Its encoding is at most 4 KiB longer, so it fits wherever a value does. */
export const PATCH_BYTES_MAX = 256 * 1024;

/** Member names, from the outermost object inwards. An empty path is the whole value. */
type Path = readonly string[];

/** An operation that the coordinator has validated: integers are safe, and `unset` has a non-empty path. */
export type PatchOperation =
  | {
      readonly op: 'increment';
      readonly path: Path;
      readonly by: number;
      readonly min?: number | undefined;
      readonly max?: number | undefined;
    }
  | { readonly op: 'add' | 'remove'; readonly path: Path; readonly values: readonly string[] }
  /** `json` is the value as the client wrote it, so its numbers keep all their digits. */
  | { readonly op: 'set'; readonly path: Path; readonly json: string }
  | { readonly op: 'unset'; readonly path: Path };

/**
 * Encodes operations for the lead, as UTF-8: a JSON array with one array per operation, followed by the value
 * of each `set`. NUL separates these parts, because JSON text never contains it.
 *
 * This is a wire format, and receipts hold its hash, so equal operations must always give equal bytes.
 */
export function encodePatch(operations: readonly PatchOperation[]): Uint8Array {
  let text = JSON.stringify(operations.map(rowOf));
  for (const operation of operations) if (operation.op === 'set') text += SEPARATOR + operation.json;
  return encoder.encode(text);
}

/** Throws DecodeError for an operation that this release does not know. */
export function decodePatch(patch: Uint8Array): PatchOperation[] {
  const [head = '', ...values] = decoder.decode(patch).split(SEPARATOR);
  return (JSON.parse(head) as Row[]).map((row) => operationOf(row, values));
}

type Row =
  | readonly [op: 'increment', path: Path, by: number, min: number | null, max: number | null]
  | readonly [op: 'add' | 'remove', path: Path, values: readonly string[]]
  | readonly [op: 'set' | 'unset', path: Path];

function rowOf(operation: PatchOperation): Row {
  const { path } = operation;
  if (operation.op === 'increment')
    return [operation.op, path, operation.by, operation.min ?? null, operation.max ?? null];
  return 'values' in operation ? [operation.op, path, operation.values] : [operation.op, path];
}

function operationOf(row: Row, values: string[]): PatchOperation {
  const path = row[1];
  switch (row[0]) {
    case 'increment':
      return { op: row[0], path, by: row[2], min: row[3] ?? undefined, max: row[4] ?? undefined };
    case 'add':
    case 'remove':
      return { op: row[0], path, values: row[2] };
    case 'set': {
      const json = values.shift();
      if (json === undefined) throw new DecodeError('a set operation without a value');
      return { op: row[0], path, json };
    }
    case 'unset':
      return { op: row[0], path };
    default:
      throw new DecodeError('unknown patch operation');
  }
}

const SEPARATOR = '\0';
const encoder = new TextEncoder();
const decoder = new TextDecoder();
