import { CONTENT_TYPE_BYTES_MAX, META_BYTES_MAX, TTL_SECONDS_MAX } from '@circlet/client/limits.ts';
import { isUtf8 } from 'node:buffer';
import { isObject } from '@circlet/client/shape.ts';
import { isJsonType, onOneLine } from '../../output/export-format.ts';
import { mayHaveAtomicKeys } from '../../support/atomic-option.ts';
import { nameFault } from '../../support/name-checks.ts';
import { membersOf, partsOf } from './json-parts.ts';
import { type ImportRecord, JSON_TYPE, keyFault, type Put, TEXT_TYPE, validKey } from './record.ts';

/** Reads the lines that `export-format.ts` writes, and those of earlier releases. */

/** A response holds 8 MiB of a key's siblings, and JSON may turn a byte of text into six. */
export const EXPORT_LINE_BYTES_MAX = 64 * 1024 * 1024;

/** The reason given for a record of another kind of file. */
export const NOT_AN_EXPORT = 'not a line that "circlet export" wrote; for other records, give --key';
export const NO_CONTENT_TYPE = `the field "contentType" is missing, which the export format needs; for other records, give --key`;

type Fields = Readonly<Record<string, unknown>>;
type ParsedLine = Pick<ImportRecord, 'bucket' | 'key' | 'value' | 'contentType' | 'exported' | 'atomic'>;

/** A line of `export --all` that holds the properties of a bucket. The cluster validates them. */
export interface PropertiesLine {
  readonly bucket: string;
  readonly properties: Fields;
}

const VALUE_FIELDS = ['contentType', 'meta', 'ttlSeconds', 'expiresAt', 'value', 'valueText', 'valueBase64'];
const SINGLE_FIELDS = ['bucket', 'key', ...VALUE_FIELDS];
const ATOMIC_FIELDS = ['bucket', 'atomicKey', 'revision', ...VALUE_FIELDS];
const SIBLINGS_FIELDS = ['bucket', 'key', 'siblings'];

class Malformed extends Error {}

/** Returns what to store for the line, or the reason why it is malformed. */
export function readExportLine(bytes: Buffer): ParsedLine | PropertiesLine | string {
  try {
    if (!isUtf8(bytes)) throw new Malformed('not valid UTF-8, or cut off within a character');
    const text = bytes.toString();
    const line = parsed(text);
    if (line === undefined) {
      throw new Malformed(
        /^\{"(bucket|key|atomicKey)":/.test(text)
          ? 'not valid JSON: the line is truncated or corrupt, so the export is incomplete and must be made again'
          : 'not valid JSON',
      );
    }
    if (isAtomicLine(line))
      return keyFault(line.atomicKey) ?? { ...atomicRecordOf(line, text), ...bucketFieldOf(line) };
    if (isExportLine(line)) return keyFault(line.key) ?? { ...recordOf(line, text), ...bucketFieldOf(line) };
    if (!isPropertiesLine(line)) return lacksOnlyContentType(line) ? NO_CONTENT_TYPE : NOT_AN_EXPORT;
    return nameFault('bucket', line.bucket) ?? line;
  } catch (error) {
    if (error instanceof Malformed) return error.message;
    throw error;
  }
}

/** Returns the key of a malformed line, if it has a valid one. */
export function keyInExportLine(bytes: Buffer): string | undefined {
  const line = parsed(bytes.toString());
  return isObject(line) ? validKey(line['key'] ?? line['atomicKey']) : undefined;
}

/**
 * Lists what an exported line loses if only its `value` is stored. Returns undefined for any other record.
 */
export function lostWithValueAlone(bytes: Buffer): string[] | undefined {
  const line = parsed(bytes.toString());
  if (isAtomicLine(line)) return ['atomic keys'];
  if (!isExportLine(line)) return undefined;
  const { value, contentType, meta, ttlSeconds, valueText, valueBase64, siblings } = line;
  if (siblings !== undefined) return ['siblings'];
  if (valueBase64 !== undefined) return ['binary values'];
  const isString = typeof value === 'string';
  const lost = {
    'content types': contentType !== (isString ? TEXT_TYPE : JSON_TYPE),
    metadata: meta !== undefined,
    TTLs: ttlSeconds !== undefined,
    'exact bytes': valueText !== undefined || (isString && isJsonType(String(contentType))),
  };
  return Object.entries(lost).flatMap(([aspect, isLost]) => (isLost ? [aspect] : []));
}

function isExportLine(line: unknown): line is Fields & { readonly key: string } {
  if (!isObject(line) || typeof line['key'] !== 'string') return false;
  return typeof line['contentType'] === 'string' || Array.isArray(line['siblings']);
}

function isAtomicLine(line: unknown): line is Fields & { readonly atomicKey: string } {
  return isObject(line) && typeof line['atomicKey'] === 'string' && typeof line['contentType'] === 'string';
}

function lacksOnlyContentType(line: unknown): boolean {
  if (!isObject(line) || typeof (line['key'] ?? line['atomicKey']) !== 'string') return false;
  return 'value' in line || 'valueBase64' in line;
}

function isPropertiesLine(line: unknown): line is PropertiesLine {
  if (!isObject(line) || Object.keys(line).length !== 2) return false;
  return typeof line['bucket'] === 'string' && isObject(line['properties']);
}

function bucketFieldOf(line: Fields): Pick<ParsedLine, 'bucket'> {
  const { bucket } = line;
  if (bucket === undefined) return {};
  if (typeof bucket !== 'string') throw new Malformed('"bucket" is not a string');
  const fault = nameFault('bucket', bucket);
  if (fault !== undefined) throw new Malformed(fault);
  if (isAtomicLine(line) && !mayHaveAtomicKeys(bucket))
    throw new Malformed('the name of the bucket is too long for atomic keys');
  return { bucket };
}

function atomicRecordOf(line: Fields & { readonly atomicKey: string }, text: string): ParsedLine {
  checkFields(line, ATOMIC_FIELDS);
  const { atomicKey: key, revision } = line;
  if (revision !== undefined && !(typeof revision === 'string' && /^\d{1,20}$/.test(revision)))
    throw new Malformed('"revision" is not a string of digits');
  const put = putOf(line, text);
  const atomic = { revision: revision === undefined ? undefined : BigInt(revision) };
  return {
    key,
    value: put.value,
    contentType: put.contentType,
    exported: { puts: [put], deletes: 0 },
    atomic,
  };
}

function recordOf(line: Fields & { readonly key: string }, text: string): ParsedLine {
  const { key, siblings, siblingsOmitted } = line;
  if (siblingsOmitted !== undefined) {
    throw new Malformed(
      'the export left out some siblings of this key ("siblingsOmitted"); remove that field to import the others',
    );
  }
  checkFields(line, Array.isArray(siblings) ? SIBLINGS_FIELDS : SINGLE_FIELDS);
  const puts = Array.isArray(siblings) ? livePuts(siblings, text) : [putOf(line, text)];
  const [first] = puts;
  if (first === undefined) throw new Malformed('"siblings" holds no value');
  const deletes = Array.isArray(siblings) ? siblings.length - puts.length : 0;
  return { key, value: first.value, contentType: first.contentType, exported: { puts, deletes } };
}

function livePuts(siblings: readonly unknown[], line: string): Put[] {
  const texts = partsOf(membersOf(line).get('siblings') ?? '');
  return siblings.flatMap((sibling, i) => {
    if (!isObject(sibling)) throw new Malformed('a sibling is not an object');
    const isDelete = sibling['deleted'] === true;
    checkFields(sibling, isDelete ? ['deleted'] : VALUE_FIELDS);
    return isDelete ? [] : [putOf(sibling, texts[i] ?? '')];
  });
}

function checkFields(fields: Fields, known: readonly string[]): void {
  const unknown = Object.keys(fields).find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new Malformed(`field "${unknown}" does not belong there, and would be lost`);
}

const HEADER_NAME = /^[a-z0-9!#$%&'*+.^_`|~-]+$/;
const HEADER_TEXT = /^(?![ \t])[\t\x20-\x7e\x80-\xff]*(?<![ \t])$/;

/** The server would refuse a value beyond its limits too, but as an invalid parameter, which ends the whole import. */
function putOf(fields: Fields, text: string): Put {
  const { contentType, meta = {}, ttlSeconds, expiresAt } = fields;
  if (!isHeaderText(contentType) || contentType === '' || contentType.length > CONTENT_TYPE_BYTES_MAX)
    throw new Malformed(`"contentType" is not 1 to ${CONTENT_TYPE_BYTES_MAX} characters that fit a header`);
  if (!isMeta(meta))
    throw new Malformed('"meta" is not at most 4 KiB of lower-case names and strings that fit headers');
  if (ttlSeconds !== undefined && !(Number.isInteger(ttlSeconds) && Number(ttlSeconds) > 0))
    throw new Malformed('"ttlSeconds" is not a whole number above 0');
  // 0 overrides the bucket's default. A clock that runs behind can report more time left than a put may ask for.
  const ttl = Math.min(Number(ttlSeconds ?? 0), TTL_SECONDS_MAX);
  return {
    value: bytesOf(fields, text, contentType),
    contentType,
    meta,
    ttlSeconds: ttl,
    expiresAtMs: instantOf(expiresAt),
  };
}

function instantOf(expiresAt: unknown): number | undefined {
  if (expiresAt === undefined) return undefined;
  const hasZone = typeof expiresAt === 'string' && /^[\d-]{10}T[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(expiresAt);
  const atMs = hasZone ? Date.parse(expiresAt) : Number.NaN;
  if (Number.isNaN(atMs)) throw new Malformed('"expiresAt" is not a time such as 2026-12-17T06:00:00Z');
  return atMs;
}

function isHeaderText(text: unknown): text is string {
  return typeof text === 'string' && HEADER_TEXT.test(text);
}

function isMeta(meta: unknown): meta is Record<string, string> {
  if (!isObject(meta)) return false;
  const entries = Object.entries(meta);
  return (
    entries.every(([name, text]) => HEADER_NAME.test(name) && isHeaderText(text)) &&
    entries.flat().join('').length <= META_BYTES_MAX
  );
}

function bytesOf({ value, valueText, valueBase64 }: Fields, text: string, contentType: string): Buffer {
  if (valueBase64 !== undefined) {
    if (value !== undefined || valueText !== undefined)
      throw new Malformed('"valueBase64" cannot be combined with another value');
    const bytes = typeof valueBase64 === 'string' ? Buffer.from(valueBase64, 'base64') : undefined;
    // The decoder skips what is not base64.
    if (bytes === undefined || bytes.toString('base64') !== valueBase64)
      throw new Malformed('"valueBase64" is not base64');
    return bytes;
  }
  if (value === undefined) throw new Malformed('"value" and "valueBase64" are both missing');
  const json = isJsonType(contentType) ? membersOf(text).get('value') : undefined;
  const exact = valueText ?? json ?? value;
  if (typeof exact !== 'string' || !exact.isWellFormed())
    throw new Malformed(
      `"${valueText === undefined ? 'value' : 'valueText'}" is not a string of valid Unicode`,
    );
  const agrees =
    valueText === undefined ||
    exact === value ||
    onOneLine(exact) === json ||
    JSON.stringify(parsed(exact)) === JSON.stringify(value);
  if (!agrees) throw new Malformed('"value" differs from "valueText"; remove "valueText" to store "value"');
  return Buffer.from(exact);
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
