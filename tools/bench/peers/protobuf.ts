import { Reader, Writer } from '@circlet/shared/codec/bytes.ts';

/** As much of protobuf as etcd's requests need. A message maps field numbers to integers or bytes. */
export type Fields = Readonly<Record<number, number | Uint8Array>>;

const VARINT = 0;
const LENGTH_DELIMITED = 2;

export function encode(fields: Fields): Buffer {
  const writer = new Writer();
  for (const [number, value] of Object.entries(fields)) {
    const isInteger = typeof value === 'number';
    writer.varint((Number(number) << 3) | (isInteger ? VARINT : LENGTH_DELIMITED));
    writer.varint(isInteger ? value : value.length);
    if (!isInteger) writer.bytes(value);
  }
  return Buffer.from(writer.view());
}

/** Returns an integer field, by the field numbers that lead to it. Protobuf leaves out a field that is 0. */
export function integerAt(message: Uint8Array, ...path: readonly number[]): number {
  const field = fieldAt(message, path);
  return field === undefined ? 0 : new Reader(field).varint();
}

/** Returns a field of bytes, by the field numbers that lead to it. */
export function bytesAt(message: Uint8Array, ...path: readonly number[]): Buffer {
  return Buffer.from(fieldAt(message, path) ?? []);
}

/** Returns the first field with each number in turn. Integers stay encoded, since etcd's ids exceed 2^53. */
function fieldAt(message: Uint8Array, [number, ...rest]: readonly number[]): Uint8Array | undefined {
  if (number === undefined) return message;
  const reader = new Reader(message);
  while (reader.left > 0) {
    const tag = reader.varint();
    const length = (tag & 7) === VARINT ? varintLength(message.subarray(-reader.left)) : reader.varint();
    const field = reader.bytes(length);
    if (tag >> 3 === number) return fieldAt(field, rest);
  }
  return undefined;
}

const varintLength = (bytes: Uint8Array) => bytes.findIndex((byte) => byte < 0x80) + 1;
