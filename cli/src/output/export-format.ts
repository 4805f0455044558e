import { isUtf8 } from 'node:buffer';
import type { BucketInfo, ReadResult, Sibling } from '@circlet/client/index.ts';
import { bufferOf } from '../support/client-results.ts';

/**
 * Writes the lines of `circlet export`. docs/reference/cli.md describes the format, and
 * `import/read/export-line.ts` reads it.
 */

/** Formats one key as a line of JSON, with its line end. */
export function exportLine(
  key: string,
  { siblings, omitted }: Pick<ReadResult, 'siblings' | 'omitted'>,
): string {
  const [only] = siblings;
  const head = `{"key":${JSON.stringify(key)}${omitted > 0 ? `,"siblingsOmitted":${omitted}` : ''}`;
  if (only !== undefined && siblings.length === 1)
    return `${head},${ttlField(only)}${contentFields(only)}}\n`;
  // A cluster orders siblings by their write ids, which a copy does not share.
  const sorted = siblings
    .map((sibling) => ({ ttl: ttlField(sibling), content: contentFields(sibling) }))
    .toSorted((a, b) => compare(a.content, b.content) || compare(a.ttl, b.ttl));
  return `${head},"siblings":[${sorted.map(({ ttl, content }) => `{${ttl}${content}}`).join(',')}]}\n`;
}

/** The line has no field `key`, so no importer can take it for an ordinary key. */
export function atomicExportLine(key: string, value: Sibling, revision: bigint | undefined): string {
  const revisionField = revision === undefined ? '' : `"revision":"${revision}",`;
  return `{"atomicKey":${JSON.stringify(key)},${revisionField}${ttlField(value)}${contentFields(value)}}\n`;
}

/** Adds the bucket to the line of a key, for `export --all`. An importer of one bucket rejects the field. */
export function inBucket(bucket: string, line: string): string {
  return `{"bucket":${JSON.stringify(bucket)},${line.slice(1)}`;
}

export function propertiesLine({ bucket, properties }: Pick<BucketInfo, 'bucket' | 'properties'>): string {
  return `${JSON.stringify({ bucket, properties })}\n`;
}

/** Whether `value` is the stored JSON itself. For any other type it is a string that holds the text. */
export function isJsonType(contentType: string): boolean {
  return /[/+]json\b/.test(contentType);
}

/** Valid JSON has line breaks only between its tokens. */
export function onOneLine(json: string): string {
  return json.trim().replaceAll(/[\r\n][ \t\r\n]*/g, '');
}

function ttlField({ ttlSeconds, expiresAt }: Sibling): string {
  if (ttlSeconds === undefined) return '';
  return `"ttlSeconds":${ttlSeconds},${expiresAt === undefined ? '' : `"expiresAt":${JSON.stringify(expiresAt)},`}`;
}

function contentFields({ contentType, meta, deleted, value }: Sibling): string {
  if (deleted) return '"deleted":true';
  const metaField = Object.keys(meta).length === 0 ? '' : `"meta":${JSON.stringify(meta)},`;
  return `"contentType":${JSON.stringify(contentType)},${metaField}${valueFields(contentType, bufferOf(value))}`;
}

function valueFields(contentType: string, bytes: Buffer): string {
  const isText = contentType.startsWith('text/');
  const hasJsonType = isJsonType(contentType);
  if ((isText || hasJsonType) && isUtf8(bytes)) {
    const text = bytes.toString();
    const exact = (): string => `,"valueText":${JSON.stringify(text)}`;
    if (hasJsonType && isJson(text)) {
      const json = onOneLine(text);
      return `"value":${json}${json === text ? '' : exact()}`;
    }
    // Under a type such as text/json, a string alone would be read back as JSON, with its quotes.
    if (isText) return `"value":${JSON.stringify(text)}${hasJsonType ? exact() : ''}`;
  }
  return `"valueBase64":"${bytes.toString('base64')}"`;
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch (error) {
    if (error instanceof SyntaxError) return false;
    throw error;
  }
}

function compare(a: string, b: string): number {
  return a < b ? -1 : Number(a > b);
}
