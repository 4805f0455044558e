import { type Reader, type Writer, DecodeError } from './bytes.ts';

/**
 * A schema defines a value's wire format in one place: it writes, reads and validates, and describes its
 * layout. `protocol/version.test.ts` hashes all layouts, so none can change unnoticed. Every variable length
 * has a maximum.
 */
export interface Schema<T> {
  write(this: void, writer: Writer, value: T): void;
  read(this: void, reader: Reader): T;
  readonly layout: string;
}

export type Infer<S> = S extends Schema<infer T> ? T : never;

export const u8: Schema<number> = {
  write: (writer, value) => writer.u8(value),
  read: (reader) => reader.u8(),
  layout: 'u8',
};

export const u32: Schema<number> = {
  write: (writer, value) => writer.u32(value),
  read: (reader) => reader.u32(),
  layout: 'u32',
};

export const varint: Schema<number> = {
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(),
  layout: 'varint',
};

export const bool: Schema<boolean> = {
  write: (writer, value) => writer.u8(value ? 1 : 0),
  read: (reader) => {
    const byte = reader.u8();
    if (byte > 1) throw new DecodeError('bool');
    return byte === 1;
  },
  layout: 'bool',
};

/** Signed, zigzag: small magnitudes stay short. Used for clock differences. */
export const signed: Schema<number> = {
  write: (writer, value) => writer.varint(value >= 0 ? value * 2 : -value * 2 - 1),
  read: (reader) => {
    const n = reader.varint();
    return n % 2 === 0 ? n / 2 : -(n + 1) / 2;
  },
  layout: 'signed',
};

/** Length-prefixed bytes. Reading gives a view into the frame. */
export function bytes(max: number): Schema<Uint8Array> {
  return {
    write: (writer, value) => {
      if (value.length > max) throw new RangeError(`${value.length} bytes where at most ${max} fit`);
      writer.varint(value.length);
      writer.bytes(value);
    },
    read: (reader) => reader.bytes(reader.count(1, max)),
    layout: `bytes<=${max}`,
  };
}

/** Length-prefixed bytes, held as a binary string. */
export function binary(max: number): Schema<string> {
  return {
    write: (writer, value) => {
      if (value.length > max) throw new RangeError(`${value.length} bytes where at most ${max} fit`);
      writer.varint(value.length);
      writer.latin1(value);
    },
    read: (reader) => reader.latin1(reader.count(1, max)),
    layout: `binary<=${max}`,
  };
}

/** An identifier of exactly `length` bytes, held as a binary string. */
export function id(length: number): Schema<string> {
  return {
    write: (writer, value) => {
      if (value.length !== length)
        throw new RangeError(`an id of ${value.length} bytes instead of ${length}`);
      writer.latin1(value);
    },
    read: (reader) => reader.latin1(length),
    layout: `id${length}`,
  };
}

const KNOWN_TEXTS = 512;

/** Length-prefixed text that matches `pattern`, which must allow only ASCII. */
export function ascii(max: number, pattern: RegExp): Schema<string> {
  // The same few names are in every frame. Caching them saves allocating, matching and hashing each one
  // again.
  const known = Array.from<string | undefined>({ length: KNOWN_TEXTS });
  return {
    write: (writer, value) => {
      if (value.length > max) throw new RangeError(`${value.length} characters where at most ${max} fit`);
      writer.varint(value.length);
      writer.latin1(value);
    },
    read: (reader) => {
      const length = reader.count(1, max);
      const slot = reader.hashAhead(length) & (KNOWN_TEXTS - 1);
      const cached = known[slot];
      if (cached?.length === length && reader.skipIfNext(cached)) return cached;
      const text = reader.latin1(length);
      if (!pattern.test(text)) throw new DecodeError('text outside its alphabet');
      known[slot] = text;
      return text;
    },
    layout: `ascii<=${max}${pattern.source}`,
  };
}

/** One of a fixed, append-only list of words, as its index. */
export function word<const W extends readonly string[]>(...words: W): Schema<W[number]> {
  return {
    write: (writer, value) => writer.u8(words.indexOf(value)),
    read: (reader) => {
      const text = words[reader.u8()];
      if (text === undefined) throw new DecodeError('unknown word');
      return text;
    },
    layout: `word(${words.join('|')})`,
  };
}

const NO_ITEMS: readonly never[] = [];

export function list<T>(item: Schema<T>, max: number): Schema<readonly T[]> {
  return {
    write: (writer, values) => {
      if (values.length > max) throw new RangeError(`${values.length} items where at most ${max} fit`);
      writer.varint(values.length);
      for (let i = 0; i < values.length; i++) item.write(writer, values[i] as T);
    },
    read: (reader) => {
      const n = reader.count(1, max);
      if (n === 0) return NO_ITEMS;
      // Allocate at the final size: V8 reserves 17 elements on the first push to an empty array.
      const values = new Array<T>(n);
      for (let i = 0; i < n; i++) values[i] = item.read(reader);
      return values;
    },
    layout: `list<=${max}(${item.layout})`,
  };
}

export function optional<T>(item: Schema<T>): Schema<T | undefined> {
  return {
    write: (writer, value) => {
      writer.u8(value === undefined ? 0 : 1);
      if (value !== undefined) item.write(writer, value);
    },
    read: (reader) => (bool.read(reader) ? item.read(reader) : undefined),
    layout: `optional(${item.layout})`,
  };
}

export type Fields = Record<string, Schema<unknown>>;
export type Struct<F extends Fields> = { readonly [K in keyof F]: Infer<F[K]> };

/** Fields in the order given. The names appear in the layout description but not on the wire. */
export function struct<const F extends Fields>(fields: F): Schema<Struct<F>> {
  type T = Struct<F>;
  const names = Object.keys(fields);
  const schemas = Object.values(fields);
  return {
    write: (writer, value) => {
      for (let i = 0; i < names.length; i++) {
        (schemas[i] as Schema<unknown>).write(writer, (value as Record<string, unknown>)[names[i] as string]);
      }
    },
    read: (reader) => {
      const value: Record<string, unknown> = {};
      for (let i = 0; i < names.length; i++) {
        value[names[i] as string] = (schemas[i] as Schema<unknown>).read(reader);
      }
      return value as T;
    },
    layout: `{${names.map((name, i) => `${name}:${(schemas[i] as Schema<unknown>).layout}`).join(',')}}`,
  };
}

type Union<F extends Fields> = { [K in keyof F]: { readonly kind: K } & Infer<F[K]> }[keyof F];

/** One of an append-only list of structs, whose name is the value's `kind`. */
export function union<const F extends Fields>(variants: F): Schema<Union<F>> {
  const kinds = word(...Object.keys(variants));
  const layouts = Object.entries(variants).map(([kind, { layout }]) => `${kind}${layout}`);
  return {
    write: (writer, value) => {
      kinds.write(writer, value.kind as string);
      (variants[value.kind] as Schema<unknown>).write(writer, value);
    },
    read: (reader) => {
      const kind = kinds.read(reader);
      return { kind, ...(variants[kind] as Schema<object>).read(reader) } as Union<F>;
    },
    layout: `union(${layouts.join('|')})`,
  };
}
