import {
  type FieldPath,
  fieldAt,
  fieldsBeside,
  formatFieldPath,
  parseFieldPath,
  rawField,
  respelled,
} from '../fields.ts';
import type { Remarks } from '../report/remarks.ts';
import { arraysWithKey } from './json-layout.ts';
import { JSON_TYPE, TEXT_TYPE, keyFault, validKey } from './record.ts';

interface KeyAndValue {
  readonly key: string;
  readonly value: Buffer;
  readonly contentType: string;
  readonly dropped?: readonly string[];
}

const ARRAY_ADVICE = '; if the records are in this array, give --format json';
/** A double can round a number to a small whole one only if it has this many digits or such an exponent. */
const MAY_ROUND = /[\d.]{16}|\d[eE]-/;

/** Takes the key and the value that `--key` and `--value` name from a JSON record. JSON is never printed again. */
export class JsonFields {
  readonly #remarks: Remarks;
  #keyPath: FieldPath | undefined;
  #valuePath: FieldPath | undefined;
  /** A record had the key, so the letter case of the fields is known. */
  #isSpelled = false;
  /** An array in the first record whose elements have the key too. */
  recordsInFirst: string | undefined;

  constructor(key: string | undefined, value: string | undefined, remarks: Remarks) {
    this.#remarks = remarks;
    this.#keyPath = key === undefined ? undefined : parseFieldPath(key);
    this.#valuePath = value === undefined ? undefined : parseFieldPath(value);
  }

  get keyPath(): FieldPath | undefined {
    return this.#keyPath;
  }

  get hasValue(): boolean {
    return this.#valuePath !== undefined;
  }

  /** Returns what a parsed record has for a key in any letter case, if that is a string or a number. */
  keyIn(record: unknown): string | number | undefined {
    const found = fieldAt(record, respelled(record, this.#keyPath ?? []));
    return typeof found === 'string' || typeof found === 'number' ? found : undefined;
  }

  /** Returns the key and value to store for a UTF-8 record, or the reason why it is malformed. */
  make(bytes: Buffer): KeyAndValue | string {
    const json = bytes.toString();
    const parsed = parse(json);
    return typeof parsed === 'string' ? parsed : this.#make(parsed.record, json, bytes);
  }

  /** The same for an object with one member. Its value is the record, and without `--key` its name is the key. */
  makeMember(object: Buffer): KeyAndValue | string {
    const json = object.toString();
    const parsed = parse(json);
    if (typeof parsed === 'string') return parsed;
    const [name = '', record] = Object.entries(parsed.record ?? {})[0] ?? [];
    const bytes = rawField(object, [name]) ?? object;
    if (this.#keyPath !== undefined) return this.#make(record, json, bytes);
    this.#spellAs(record);
    return keyFault(name) ?? this.#valueOf(name, record, bytes, this.#valuePath ?? []);
  }

  /** Returns the key of a malformed record or member, if it has a valid one. */
  keyOf(source: Buffer, isMember: boolean): string | undefined {
    const json = source.toString();
    const parsed = parse(json);
    if (typeof parsed === 'string') return undefined;
    const member = isMember ? Object.keys(parsed.record ?? {}) : [];
    if (this.#keyPath === undefined) return validKey(member[0]);
    return validKey(keyAt(parsed.record, json, source, [...member, ...this.#keyPath]));
  }

  #make(record: unknown, json: string, bytes: Buffer): KeyAndValue | string {
    if (!this.#isSpelled && this.keyIn(record) !== undefined) {
      this.#spellAs(record);
      [this.recordsInFirst] = arraysWithKey(record, (each) => this.keyIn(each))
        .filter((inner) => inner.length > 0)
        .map(formatFieldPath);
    }
    const path = this.#keyPath ?? [];
    const key = keyAt(record, json, bytes, path);
    if (typeof key !== 'string')
      return `field "${formatFieldPath(path)}" is missing, or is neither a string nor a number${this.#advice(record)}`;
    const fault = keyFault(key);
    if (fault !== undefined) return fault;
    if (this.#valuePath === undefined) return { key, value: bytes, contentType: JSON_TYPE };
    return this.#valueOf(key, record, bytes, this.#valuePath);
  }

  #valueOf(key: string, record: unknown, bytes: Buffer, path: FieldPath): KeyAndValue | string {
    const text = fieldAt(record, path);
    const what = (): string => (path.length === 0 ? 'the value' : `field "${formatFieldPath(path)}"`);
    const dropped = fieldsBeside(record, this.#keyPath === undefined ? [path] : [path, this.#keyPath]);
    if (typeof text === 'string') {
      if (!text.isWellFormed()) return `${what()} is not valid Unicode`;
      return { key, value: Buffer.from(text), contentType: TEXT_TYPE, dropped };
    }
    const value = rawField(bytes, path);
    return value === undefined ? `${what()} is missing` : { key, value, contentType: JSON_TYPE, dropped };
  }

  /** The first record decides for all: in a later one, a field in another case may mean something else. */
  #spellAs(record: unknown): void {
    if (this.#isSpelled) return;
    this.#isSpelled = true;
    [this.#keyPath, this.#valuePath] = [this.#keyPath, this.#valuePath].map((path) => {
      if (path === undefined) return undefined;
      const spelled = respelled(record, path);
      this.#remarks.noteSpelling('field', formatFieldPath(path), formatFieldPath(spelled));
      return spelled;
    });
  }

  /** Returns advice if the record seems to hold the records, as an API response such as `{"data": [...]}` does. */
  #advice(record: unknown): string {
    const [path] = arraysWithKey(record, (each) => this.keyIn(each));
    if (path?.length === 0) return ARRAY_ADVICE;
    if (path !== undefined) {
      const name = formatFieldPath(path);
      return `; if the records are in "${name}", give --records "${name}"`;
    }
    return '';
  }
}

function parse(json: string): { readonly record: unknown } | string {
  try {
    return { record: JSON.parse(json) };
  } catch (error) {
    // "... (line 1 column 8)" counts from the record, not from the file.
    const message = error instanceof Error ? error.message : String(error);
    const advice = json.trim() === '[' ? ARRAY_ADVICE : '';
    return `not valid JSON: ${message.replace(/ \(line \d+ column \d+\)$/, '')}${advice}`;
  }
}

function keyAt(record: unknown, json: string, bytes: Buffer, path: FieldPath): unknown {
  const found = fieldAt(record, path);
  return typeof found === 'number' ? numericKey(found, json, bytes, path) : found;
}

/** A whole number is written plainly, so that `1.0` and `1` are one key. Any other keeps the spelling of the file. */
function numericKey(value: number, json: string, bytes: Buffer, path: FieldPath): string {
  const plain = String(value);
  const isInteger = Number.isSafeInteger(value);
  if (isInteger && !MAY_ROUND.test(json)) return plain;
  const spelled = String(rawField(bytes, path));
  return isInteger && significantDigits(plain) === significantDigits(spelled) ? plain : spelled;
}

function significantDigits(number: string): string {
  return /[1-9](?:\d*[1-9])?/.exec(number.replace(/e.*|\./gi, ''))?.[0] ?? '';
}
