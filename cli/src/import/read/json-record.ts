import { isObject } from '@circlet/client/shape.ts';
import { type FieldPath, fieldAt, parseFieldPath, rawField } from '../fields.ts';
import { JSON_TYPE, TEXT_TYPE, keyFault } from './record.ts';

interface KeyAndValue {
  readonly key: string;
  readonly value: Buffer;
  readonly contentType: string;
}

const ARRAY_ADVICE = '; if the records are in this array, give --format json';
/** A double can round a number to a small whole one only if it has this many digits or such an exponent. */
const MAY_ROUND = /[\d.]{16}|\d[eE]-/;

/** Takes the key and the value that `--key` and `--value` name from a JSON record. JSON is never printed again. */
export class JsonFields {
  readonly keyPath: FieldPath;
  readonly #valuePath: FieldPath | undefined;
  readonly #key: string;
  readonly #value: string | undefined;

  constructor(key: string, value: string | undefined) {
    this.#key = key;
    this.#value = value;
    this.keyPath = parseFieldPath(key);
    this.#valuePath = value === undefined ? undefined : parseFieldPath(value);
  }

  /** Returns the key and value to store for a UTF-8 record, or the reason why it is malformed. */
  make(bytes: Buffer): KeyAndValue | string {
    const json = bytes.toString();
    let record: unknown;
    try {
      record = JSON.parse(json);
    } catch (error) {
      // "... (line 1 column 8)" counts from the record, not from the file.
      const message = error instanceof Error ? error.message : String(error);
      const advice = json.trim() === '[' ? ARRAY_ADVICE : '';
      return `not valid JSON: ${message.replace(/ \(line \d+ column \d+\)$/, '')}${advice}`;
    }
    const found = fieldAt(record, this.keyPath);
    const key = typeof found === 'number' ? this.#numericKey(found, json, bytes) : found;
    if (typeof key !== 'string')
      return `field "${this.#key}" is missing, or is neither a string nor a number${this.#wrapperAdvice(record)}`;
    const fault = keyFault(key);
    if (fault !== undefined) return fault;
    if (this.#valuePath === undefined) return { key, value: bytes, contentType: JSON_TYPE };
    const text = fieldAt(record, this.#valuePath);
    if (typeof text === 'string') {
      if (!text.isWellFormed()) return `field "${this.#value}" is not valid Unicode`;
      return { key, value: Buffer.from(text), contentType: TEXT_TYPE };
    }
    const value = rawField(bytes, this.#valuePath);
    return value === undefined ? `field "${this.#value}" is missing` : { key, value, contentType: JSON_TYPE };
  }

  /** A whole number is written plainly, so that `1.0` and `1` are one key. Any other keeps the spelling of the file. */
  #numericKey(value: number, json: string, bytes: Buffer): string {
    const plain = String(value);
    const isInteger = Number.isSafeInteger(value);
    if (isInteger && !MAY_ROUND.test(json)) return plain;
    const spelled = String(rawField(bytes, this.keyPath));
    return isInteger && significantDigits(plain) === significantDigits(spelled) ? plain : spelled;
  }

  /** Returns advice if the records seem to be wrapped, as in an API response such as `{"data": [...]}`. */
  #wrapperAdvice(record: unknown): string {
    if (Array.isArray(record)) return fieldAt(record[0], this.keyPath) === undefined ? '' : ARRAY_ADVICE;
    if (!isObject(record)) return '';
    const [name] =
      Object.entries(record).find(
        ([, list]) => Array.isArray(list) && fieldAt(list[0], this.keyPath) !== undefined,
      ) ?? [];
    return name === undefined ? '' : `; if the records are in "${name}", import that array alone`;
  }
}

function significantDigits(number: string): string {
  return /[1-9](?:\d*[1-9])?/.exec(number.replace(/e.*|\./gi, ''))?.[0] ?? '';
}
