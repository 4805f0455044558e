import { isObject } from '@circlet/client/shape.ts';

/**
 * Finds the field that `--key` or `--value` names: a field of the record itself, or a JSON pointer (RFC 6901) such as
 * `/address/city` into it.
 */
export type FieldPath = readonly string[];

export function parseFieldPath(text: string): FieldPath {
  if (!text.startsWith('/')) return [text];
  return text
    .slice(1)
    .split('/')
    .map((part) => part.replaceAll('~1', '/').replaceAll('~0', '~'));
}

export function formatFieldPath(path: FieldPath): string {
  const [name = ''] = path;
  if (path.length === 1 && !name.startsWith('/')) return name;
  return path.map((part) => `/${part.replaceAll('~', '~0').replaceAll('/', '~1')}`).join('');
}

/** Returns the names that differ from `name` at most in letter case. */
export function namesLike(name: string, names: readonly string[]): string[] {
  return names.filter((each) => each.toLowerCase() === name.toLowerCase());
}

/** Returns the path as the record spells it, if that differs only in letter case and in one way. */
export function respelled(record: unknown, path: FieldPath): FieldPath {
  let value = record;
  return path.map((name) => {
    const like = isObject(value) && !Object.hasOwn(value, name) ? namesLike(name, Object.keys(value)) : [];
    const spelled = (like.length === 1 ? like[0] : undefined) ?? name;
    value = fieldAt(value, [spelled]);
    return spelled;
  });
}

export function fieldAt(record: unknown, path: FieldPath): unknown {
  let value = record;
  for (const name of path) {
    if (Array.isArray(value) && isIndex(name)) value = value[Number(name)];
    else if (isObject(value) && Object.hasOwn(value, name)) value = value[name];
    else return undefined;
  }
  return value;
}

/** Returns the outermost fields of a record that are in none of the `kept` ones, and contain none. */
export function fieldsBeside(record: unknown, kept: readonly FieldPath[], at: FieldPath = []): string[] {
  if (typeof record !== 'object' || record === null || kept.some((path) => path.length === at.length))
    return [];
  return Object.entries(record).flatMap(([name, field]) => {
    const within = kept.filter((path) => path[at.length] === name);
    return within.length === 0 ? formatFieldPath([...at, name]) : fieldsBeside(field, within, [...at, name]);
  });
}

export function isIndex(name: string): boolean {
  return /^(0|[1-9]\d*)$/.test(name);
}

const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const OPEN_ARRAY = 0x5b;
const CLOSE_ARRAY = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

/** Returns the unparsed bytes of the field that `fieldAt` finds. `json` must be valid JSON. */
export function rawField(json: Buffer, path: FieldPath): Buffer | undefined {
  let start: number | undefined = skipSpace(json, 0);
  for (const name of path) {
    start = memberStart(json, start, name);
    if (start === undefined) return undefined;
  }
  return json.subarray(start, valueEnd(json, start));
}

/**
 * Returns the offset of a member's value. If two members have the same name, the last counts, as in
 * JSON.parse.
 */
function memberStart(json: Buffer, start: number, name: string): number | undefined {
  const named = json[start] === OPEN_OBJECT;
  if (!named && json[start] !== OPEN_ARRAY) return undefined;
  let found: number | undefined;
  let at = skipSpace(json, start + 1);
  for (let index = 0; at < json.length && !isClosing(json[at]); index++) {
    if (named) {
      const end = stringEnd(json, at);
      const spelled = json.toString('utf8', at + 1, end - 1);
      at = skipSpace(json, skipSpace(json, end) + 1);
      if ((spelled.includes('\\') ? JSON.parse(`"${spelled}"`) : spelled) === name) found = at;
    } else if (String(index) === name) return at;
    at = skipSpace(json, valueEnd(json, at));
    if (json[at] === COMMA) at = skipSpace(json, at + 1);
  }
  return found;
}

function valueEnd(json: Buffer, start: number): number {
  let depth = 0;
  let at = start;
  while (at < json.length) {
    const byte = json[at];
    if (depth === 0 && (byte === COMMA || isClosing(byte) || isJsonSpace(byte))) break;
    if (byte === OPEN_OBJECT || byte === OPEN_ARRAY) depth++;
    else if (isClosing(byte)) depth--;
    at = byte === QUOTE ? stringEnd(json, at) : at + 1;
  }
  return at;
}

function stringEnd(json: Buffer, start: number): number {
  let at = start + 1;
  while (at < json.length && json[at] !== QUOTE) at += json[at] === BACKSLASH ? 2 : 1;
  return at + 1;
}

function skipSpace(json: Buffer, start: number): number {
  let at = start;
  while (isJsonSpace(json[at])) at++;
  return at;
}

export function isJsonSpace(byte: number | undefined): boolean {
  return byte === 0x20 || byte === 0x09 || byte === 0x0a || byte === 0x0d;
}

function isClosing(byte: number | undefined): boolean {
  return byte === CLOSE_OBJECT || byte === CLOSE_ARRAY;
}
