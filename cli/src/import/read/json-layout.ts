import { isObject } from '@circlet/client/shape.ts';
import { usageFailure } from '../../output/failure.ts';
import { type FieldPath, fieldAt, formatFieldPath } from '../fields.ts';
import { outlineOf } from './json-outline.ts';
import { InputError } from './record.ts';

/** The names under which APIs return their records. */
const WRAPPERS = new Set(['data', 'items', 'records', 'results', 'rows']);
/** A small object with such a field is a record or a line of an export, whose fields must not become keys. */
const RECORD_FIELDS = new Set(['id', '_id', 'key', 'atomickey', 'contenttype']);
const RECORD_FIELDS_MAX = 100;
const WRAPPER_DEPTH_MAX = 3;

export interface ObjectInput {
  /** The beginning of an input that begins with `{`. */
  readonly head: string;
  /** `more`: the input goes on, and the decision can wait. `full`: it goes on, and the decision cannot. */
  readonly rest: 'none' | 'more' | 'full';
  /** Undefined without `--key`. */
  readonly keyOf: ((record: unknown) => unknown) | undefined;
}

/**
 * Decides what the first object is: a record like those after it, or the only one, whose members or whose array are the
 * records. For the latter it returns the path to them. `keyless`: it is the only one, and the key is nowhere in it.
 * Undefined if more of the input is needed.
 */
export function findRecords({
  head,
  rest,
  keyOf,
}: ObjectInput): FieldPath | 'itself' | 'keyless' | undefined {
  const { value, state, isFollowed } = outlineOf(head);
  if (state === 'open' && rest === 'more') return undefined;
  if (isFollowed || (keyOf === undefined ? isRecord(value) : keyOf(value) !== undefined)) return 'itself';
  if (rest === 'more') return undefined;
  if (keyOf !== undefined) {
    const mayBeMap = state !== 'damaged' && Object.keys(value).length > 1 && !isRecord(value);
    return keyedRecords(value, keyOf) ?? (mayBeMap ? 'keyless' : 'itself');
  }
  refuseWrapper(value, head.length);
  if (state === 'damaged' || (state === 'open' && rest === 'none')) {
    if (Object.keys(value).length === 0) return 'itself';
    throw new InputError(
      'its JSON object is cut off or not valid. With --format map, its valid fields are stored and the others are listed',
    );
  }
  return [];
}

function isRecord(object: Readonly<Record<string, unknown>>): boolean {
  const members = Object.entries(object);
  return (
    members.length <= RECORD_FIELDS_MAX &&
    members.some(([name, value]) => RECORD_FIELDS.has(name.toLowerCase()) && typeof value !== 'object')
  );
}

function keyedRecords(
  object: Readonly<Record<string, unknown>>,
  keyOf: (record: unknown) => unknown,
): FieldPath | undefined {
  const arrays = arraysWithKey(object, keyOf);
  const maps = [[], ...Object.keys(object).flatMap((name) => (WRAPPERS.has(name) ? [[name]] : []))];
  const map = maps.find((path) => isMapOfRecords(fieldAt(object, path), keyOf));
  if (map !== undefined) return map;
  const [array, other] = arrays;
  if (array !== undefined && other !== undefined) {
    const [a, b] = [array, other].map(formatFieldPath);
    throw new InputError(`its records may be in "${a}" or in "${b}". Name one, as in --records "${a}"`);
  }
  const empty = Object.keys(object).find((name) => WRAPPERS.has(name) && isEmptyArray(object[name]));
  return array ?? (empty === undefined ? undefined : [empty]);
}

function isEmptyArray(value: unknown): boolean {
  return Array.isArray(value) && value.length === 0;
}

/** The last member may be cut off before its key. A single member may be a field of a record, unless its name is its key. */
function isMapOfRecords(object: unknown, keyOf: (record: unknown) => unknown): boolean {
  if (!isObject(object) || !Object.values(object).every(isObject)) return false;
  const members = Object.entries(object);
  const keyed = members.filter(([, record]) => keyOf(record) !== undefined);
  if (keyed.some(([name, record]) => String(keyOf(record)) === name)) return true;
  return keyed.length > 1 && keyed.length > members.length / 2;
}

/** Returns the paths of the arrays in `value` that hold a record with the key. */
export function arraysWithKey(
  value: unknown,
  keyOf: (record: unknown) => unknown,
  path: FieldPath = [],
): FieldPath[] {
  if (Array.isArray(value)) return value.some((record) => keyOf(record) !== undefined) ? [path] : [];
  if (!isObject(value) || path.length === WRAPPER_DEPTH_MAX) return [];
  return Object.entries(value).flatMap(([name, member]) => arraysWithKey(member, keyOf, [...path, name]));
}

/** Without `--key`, an API's response would be stored as a few keys such as "data" and "next". */
function refuseWrapper(object: Readonly<Record<string, unknown>>, length: number): void {
  const otherwise = 'or --format map to store each field of the outer object under its name';
  const [array, ...others] = arraysWithKey(object, (record) =>
    isObject(record) ? record : undefined,
  ).filter(([name = '', ...below]) => below.length === 0 || WRAPPERS.has(name));
  if (array !== undefined) {
    const isMost = others.length === 0 && JSON.stringify(fieldAt(object, array)).length > length / 4;
    if (isMost || [array, ...others].some(([name = '']) => WRAPPERS.has(name))) {
      throw usageFailure(
        `the records seem to be in "${formatFieldPath(array)}". Give --key with the field that holds their key, ${otherwise}.`,
      );
    }
  }
  const names = Object.keys(object);
  const wrapper = names.find((name) => WRAPPERS.has(name) && isObject(object[name]));
  if (wrapper !== undefined && names.length <= RECORD_FIELDS_MAX)
    throw usageFailure(`the keys seem to be in "${wrapper}". Give --records ${wrapper}, ${otherwise}.`);
}
