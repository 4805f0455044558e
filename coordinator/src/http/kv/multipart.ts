import { httpDate } from '../parse/http-date.ts';
import { META_HEADER } from '../parse/object-headers.ts';
import type { Part } from '../../service/part.ts';
import { addExpiryHeaders } from './value-headers.ts';

/**
 * Siblings as `multipart/mixed` (RFC 2046, section 5.1). Each part has the headers that a get of that value
 * alone would have. Values are arbitrary bytes, so the boundary is random and is checked against every part.
 */
export interface Multipart {
  readonly contentType: string;
  readonly body: Uint8Array;
}

/**
 * Encodes siblings as a multipart body. `advice` is for a person who sees only the body, as with `curl`. It
 * goes into a header of the first part, because some parsers mistake a preamble for a malformed part.
 */
export function multipart(
  parts: readonly Part[],
  randomBytes: (n: number) => Uint8Array,
  advice = '',
): Multipart {
  const boundary = boundaryFor(parts, randomBytes);
  const description = advice && `Content-Description: ${parts.length} concurrent values. ${advice}\r\n`;
  const chunks = parts.flatMap((part, index) => [
    Buffer.from(`--${boundary}\r\n${index === 0 ? description : ''}${headOf(part)}\r\n`, 'latin1'),
    part.value,
    CRLF,
  ]);
  chunks.push(Buffer.from(`--${boundary}--\r\n`, 'latin1'));
  return { contentType: `multipart/mixed; boundary=${boundary}`, body: Buffer.concat(chunks) };
}

const CRLF = Buffer.from('\r\n');

function headOf(part: Part): string {
  const { contentType, meta, etag, writtenAtMs, deleted } = part;
  let head = deleted ? 'Circlet-Deleted: true\r\n' : `Content-Type: ${contentType}\r\n`;
  for (const [name, value] of Object.entries(addExpiryHeaders({}, part))) head += `${name}: ${value}\r\n`;
  for (const [name, value] of meta) head += `${META_HEADER}${name}: ${value}\r\n`;
  return `${head}ETag: ${etag}\r\nLast-Modified: ${httpDate(writtenAtMs)}\r\n`;
}

function boundaryFor(parts: readonly Part[], randomBytes: (n: number) => Uint8Array): string {
  for (;;) {
    const boundary = `circlet-${Buffer.from(randomBytes(16)).toString('hex')}`;
    // Values are sent unencoded, so a boundary that occurs in none of them is unambiguous.
    const occurs = parts.some(({ value }) =>
      Buffer.from(value.buffer, value.byteOffset, value.length).includes(boundary),
    );
    if (!occurs) return boundary;
  }
}
