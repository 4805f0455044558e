import { unreachable } from '@circlet/shared/assert.ts';

/**
 * The sequential specification of an atomic key, which shares no code with the product. Its values are JSON
 * texts in canonical form, so equal values are equal strings.
 */
export type Json = null | boolean | number | string | readonly Json[] | JsonObject;
interface JsonObject {
  readonly [name: string]: Json;
}

export type Edit = { readonly path: readonly string[] } & (
  | { readonly op: 'increment'; readonly by: number; readonly min?: number; readonly max?: number }
  | { readonly op: 'add' | 'remove'; readonly values: readonly string[] }
  | { readonly op: 'set'; readonly value: Json }
  | { readonly op: 'unset' }
);

export type Command = {
  /** `absent`, `*` for any live value, or the ETag or revision that the value must have. */
  readonly condition?: string;
} & (
  | {
      readonly kind: 'put';
      readonly value: Json;
      readonly ttlSeconds?: number;
      /** What the key must lack for the TTL to apply. Otherwise it keeps its expiry. */
      readonly ttlIf?: 'no_value' | 'no_expiry';
    }
  | {
      readonly kind: 'patch';
      readonly edits: readonly Edit[];
      readonly ttlSeconds?: number;
      readonly ttlIf?: 'no_expiry';
    }
  | { readonly kind: 'touch'; readonly ttlSeconds?: number }
  | { readonly kind: 'delete' }
);

export type Refusal = 'precondition_failed' | 'wrong_type' | 'out_of_range';

export interface Effect {
  /** Undefined after a delete. */
  readonly content: string | undefined;
  /** The result of the first increment. */
  readonly counter: number | undefined;
}

/** Returns what a command does to a key whose `content` is undefined if it is absent. */
export function effectOf(
  command: Command,
  {
    content,
    etag,
    revision,
  }: { readonly content: string | undefined; readonly etag: string | undefined; readonly revision?: bigint },
): Effect | Refusal {
  const { condition } = command;
  const accepted = content === undefined ? ['absent'] : ['*', etag, revision?.toString()];
  if (condition !== undefined && !accepted.includes(condition)) return 'precondition_failed';
  if (command.kind === 'delete') return { content: undefined, counter: undefined };
  if (command.kind === 'touch')
    return content === undefined ? 'precondition_failed' : { content, counter: undefined };
  if (command.kind === 'put') return { content: canonical(command.value), counter: undefined };
  let value = content === undefined ? undefined : (JSON.parse(content) as Json);
  let counter: number | undefined;
  for (const edit of command.edits) {
    const edited = editAt(value, edit.path, edit);
    if (typeof edited === 'string') return edited;
    ({ value } = edited);
    counter ??= edited.counter;
  }
  return { content: value === undefined ? undefined : canonical(value), counter };
}

/** Returns whether a command leaves the expiry of a live value, or its lack of one, as it is. */
export function keepsExpiry(command: Command, hasExpiry: boolean): boolean {
  if (command.kind === 'delete' || command.kind === 'touch') return false;
  if (command.ttlIf === 'no_expiry') return hasExpiry;
  return command.kind === 'patch' || command.ttlIf === 'no_value';
}

/** Returns the JSON text of a value, with the fields of objects in sorted order. */
export function canonical(value: Json): string {
  return JSON.stringify(value, (_, each: Json) =>
    isObject(each) ? Object.fromEntries(Object.entries(each).toSorted(([a], [b]) => (a < b ? -1 : 1))) : each,
  );
}

interface Edited {
  readonly value: Json | undefined;
  readonly counter?: number;
}

function editAt(value: Json | undefined, [name, ...rest]: readonly string[], edit: Edit): Edited | Refusal {
  if (name === undefined) return editValue(value, edit);
  if (value !== undefined && !isObject(value)) return 'wrong_type';
  const { [name]: field, ...others } = value ?? {};
  const edited = editAt(field, rest, edit);
  if (typeof edited === 'string') return edited;
  return { ...edited, value: edited.value === undefined ? others : { ...others, [name]: edited.value } };
}

function editValue(value: Json | undefined, edit: Edit): Edited | Refusal {
  switch (edit.op) {
    case 'increment': {
      if (value !== undefined && typeof value !== 'number') return 'wrong_type';
      const counter = (value ?? 0) + edit.by;
      const { min = counter, max = counter } = edit;
      return counter < min || counter > max ? 'out_of_range' : { value: counter, counter };
    }
    case 'add':
    case 'remove': {
      if (value === undefined && edit.op === 'remove') return { value };
      if (value !== undefined && !Array.isArray(value)) return 'wrong_type';
      const others = ((value ?? []) as readonly string[]).filter((element) => !edit.values.includes(element));
      return { value: [...new Set(edit.op === 'add' ? [...others, ...edit.values] : others)].toSorted() };
    }
    case 'set':
      return { value: edit.value };
    case 'unset':
      return { value: undefined };
    default:
      return unreachable(edit);
  }
}

function isObject(value: Json): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
