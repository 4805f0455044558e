import { fromUtf8, isBytes, parseJson, toUtf8 } from './bytes.ts';
import { invalidParameter, type KeyRef, type SchemaIssue, ValueError } from './errors.ts';

/** The part of Standard Schema (standardschema.dev) that the client uses. Zod, Valibot and ArkType implement it. */
export interface StandardSchema<T> {
  readonly '~standard': {
    readonly version: 1;
    readonly validate: (value: unknown) => SchemaResult<T> | Promise<SchemaResult<T>>;
  };
}

export type SchemaResult<T> =
  | { readonly value: T; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

interface Format {
  readonly contentType: string;
  /** The bytes, or why there are none. */
  encode(value: unknown): Uint8Array | string;
  /** Undefined when the bytes are not in this format. */
  decode(bytes: Uint8Array): unknown;
}

const FORMATS = {
  json: {
    contentType: 'application/json',
    encode: encodeJson,
    decode: (bytes) => parseJson(fromUtf8(bytes)),
  },
  text: {
    contentType: 'text/plain; charset=utf-8',
    encode(value) {
      if (typeof value !== 'string') return 'it is not a string';
      return value.isWellFormed() ? toUtf8(value) : 'it contains a lone surrogate';
    },
    decode: fromUtf8,
  },
  bytes: {
    contentType: 'application/octet-stream',
    // A copy, because the caller may change the array while the write waits or is retried.
    encode: (value) => (isBytes(value) ? new Uint8Array(value) : 'it is not a Uint8Array'),
    decode: (bytes) => bytes,
  },
} satisfies Record<string, Format>;

/** `JSON.stringify` turns these into `{}` or a list of indexes without complaint. */
const LOSSY_OBJECTS =
  /^\[object (Map|Set|WeakMap|WeakSet|Promise|RegExp|Error|Blob|File|ArrayBuffer|\w+Array)\]$/;

/** The bytes, or why there are none. */
export function encodeJson(value: unknown): Uint8Array | string {
  if (value === undefined) return 'it is undefined (use delete() to remove a key)';
  let lossy: string | undefined;
  const check = (_name: string, each: unknown): unknown => {
    if (typeof each === 'number' && !Number.isFinite(each)) lossy ??= `${each}`;
    else if (typeof each === 'bigint') lossy ??= 'a BigInt';
    else if (typeof each === 'object') {
      const kind = LOSSY_OBJECTS.exec(Object.prototype.toString.call(each))?.[1];
      if (kind !== undefined) lossy ??= `an object of type ${kind}`;
    }
    return lossy === undefined ? each : null;
  };
  let json: string | undefined;
  try {
    json = JSON.stringify(value, check);
  } catch (error) {
    // The following lines of the message name properties of the value.
    return `JSON.stringify failed: ${String(error).split('\n', 1)[0]}`;
  }
  if (lossy !== undefined) return `JSON cannot represent ${lossy}`;
  return json === undefined ? `JSON cannot represent this ${typeof value}` : toUtf8(json);
}

/** Converts between an application's values and stored bytes. */
export class Codec<T> {
  readonly contentType: string;
  readonly #name: string;
  readonly #format: Format;
  readonly #schema: StandardSchema<T> | undefined;

  constructor(format: 'json' | 'text' | 'bytes' = 'json', schema?: StandardSchema<T>) {
    if (!Object.hasOwn(FORMATS, format)) throw invalidParameter('format must be json, text or bytes.');
    if (schema !== undefined && typeof schema?.['~standard']?.validate !== 'function')
      throw invalidParameter('schema must implement Standard Schema.');
    this.#name = format === 'json' ? 'JSON' : 'UTF-8 text';
    this.#format = FORMATS[format];
    this.#schema = schema;
    this.contentType = this.#format.contentType;
  }

  encode(value: T, at: KeyRef): Uint8Array {
    const bytes = this.#format.encode(value);
    if (typeof bytes !== 'string') return bytes;
    throw new ValueError(`Cannot store the value in bucket ${JSON.stringify(at.bucket)}: ${bytes}.`, at);
  }

  /** Checks encoded bytes as a later read will, so that a write never stores what a read would refuse. */
  async verify(bytes: Uint8Array, at: KeyRef): Promise<void> {
    if (this.#schema !== undefined) await this.#validate(this.#format.decode(bytes), at, 'The new value for');
  }

  async decode(bytes: Uint8Array, at: KeyRef): Promise<T> {
    const value = this.#format.decode(bytes);
    if (value !== undefined) return await this.#validate(value, at, 'A value stored in');
    throw new ValueError(
      `A value stored in bucket ${JSON.stringify(at.bucket)} is not ${this.#name}. Read it with another format, or replace it with set().`,
      at,
    );
  }

  async #validate(value: unknown, at: KeyRef, subject: string): Promise<T> {
    if (this.#schema === undefined) return value as T;
    const result = await this.#schema['~standard'].validate(value);
    if (result.issues === undefined) return result.value;
    // The schema's own messages can quote the value, so only the path goes into this one.
    const path = result.issues[0]?.path?.map((step) => String(typeof step === 'object' ? step.key : step));
    const where = path?.length ? ` at ${JSON.stringify(path.join('.'))}` : '';
    throw new ValueError(
      `${subject} bucket ${JSON.stringify(at.bucket)} does not match the schema${where} (see error.issues).`,
      at,
      result.issues,
    );
  }
}
