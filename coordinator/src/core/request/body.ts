import { DecodeError, Reader, Writer } from '@circlet/shared/codec/bytes.ts';

/**
 * A client's value with its content type and metadata. Replicas store it as opaque bytes in this layout:
 *
 *    version  content type  n (name value)*  value
 *
 * Text is Latin-1, as in HTTP headers, and names are lower-case.
 */
export interface Body {
  readonly contentType: string;
  readonly meta: readonly (readonly [name: string, value: string])[];
  readonly value: Uint8Array;
}

const VERSION = 1;

export function encodeBody({ contentType, meta, value }: Body): Uint8Array {
  const head = encodeBodyHead(contentType, meta);
  const body = new Uint8Array(head.length + value.length);
  body.set(head);
  body.set(value, head.length);
  return body;
}

/** Encodes all that precedes the value, so that a caller can receive the value directly behind it. */
export function encodeBodyHead(contentType: string, meta: Body['meta']): Uint8Array {
  headWriter.reset();
  headWriter.u8(VERSION);
  writeText(headWriter, contentType);
  headWriter.varint(meta.length);
  for (const [name, text] of meta) {
    writeText(headWriter, name);
    writeText(headWriter, text);
  }
  return headWriter.finish();
}

const headWriter = new Writer();

/**
 * Decodes a body whose value is a view into `bytes`. Throws DecodeError if the body is corrupt or from a
 * newer version.
 */
export function decodeBody(bytes: Uint8Array): Body {
  const reader = new Reader(bytes);
  const version = reader.u8();
  if (version !== VERSION) throw new DecodeError(`unknown body version ${version}`);
  const contentType = readText(reader);
  const n = reader.count(2);
  const meta: [string, string][] = [];
  for (let i = 0; i < n; i++) meta.push([readText(reader), readText(reader)]);
  return { contentType, meta, value: reader.bytes(reader.left) };
}

function writeText(writer: Writer, text: string): void {
  writer.varint(text.length);
  writer.latin1(text);
}

function readText(reader: Reader): string {
  return reader.latin1(reader.count(1));
}

export const NO_META: Body['meta'] = [];
