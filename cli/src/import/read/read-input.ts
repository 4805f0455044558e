import { existsSync } from 'node:fs';
import { usageFailure } from '../../output/failure.ts';
import { parseFieldPath } from '../fields.ts';
import { CsvReader } from './csv-reader.ts';
import { decode } from './decode.ts';
import { DetectingReader, type Kind, formatByName, kindOfFormat } from './format.ts';
import type { Chunk } from '../importer.ts';
import type { Input, InputOptions } from './input.ts';
import { JsonReader, type KeylessReader } from './json-reader.ts';
import { JsonFields } from './json-record.ts';
import { InputError, type RecordReader, missingKey } from './record.ts';
import { Remarks } from '../report/remarks.ts';
import { type Source, openSource } from './source.ts';

/**
 * Joins the stages of reading: source, decoding, and the reader of the format.
 * Without `options.key`, the input must be a JSON object of keys and values, or JSON records that `keyless` reads.
 */
export async function readInput(
  path: string,
  options: InputOptions,
  keyless?: KeylessReader,
): Promise<Input> {
  const remarks = new Remarks();
  const reader = readerFor(path, options, keyless, remarks);
  const source = await openSource(path);
  return {
    totalBytes: source.totalBytes,
    chunks: (halted) => chunksOf(source, reader, options.encoding, remarks, halted),
    summary: () => remarks.summary(),
  };
}

/** An option decides the format, else the content, and last the name of the file. */
function readerFor(
  path: string,
  options: InputOptions,
  keyless: KeylessReader | undefined,
  remarks: Remarks,
): RecordReader {
  const { key, value, records, separator, headerLine, columns, header, trim, quotes } = options;
  const format = options.format ?? formatByName(path);
  const named = format === undefined ? undefined : kindOfFormat(format);
  const hasTableOption =
    header === false || (separator ?? headerLine ?? columns ?? trim ?? quotes) !== undefined;
  const readerOf = (kind: Kind): RecordReader => {
    if (named !== undefined && kind !== named)
      remarks.notes.push(`Read it as ${kind === 'json' ? 'JSON' : 'a table'}, despite its name`);
    if (kind === 'json') {
      if (hasTableOption) {
        throw usageFailure(
          '--columns, --no-header, --separator, --header-line, --trim and --no-quotes are for CSV. Leave them out, or give --format csv.',
        );
      }
      return jsonReader(options, keyless, remarks);
    }
    if (records !== undefined)
      throw usageFailure('--records is for JSON. Leave it out, or give --format json.');
    if (key === undefined) throw missingKey();
    return new CsvReader({ ...options, key, value, usualSeparator: format === 'tsv' ? '\t' : ',' }, remarks);
  };
  if (options.format !== undefined) return readerOf(kindOfFormat(options.format));
  if (records !== undefined) return readerOf('json');
  if (hasTableOption && named !== 'json') return readerOf('table');
  // Without a file, its name is all that there is to go by.
  if (named === 'table' && !existsSync(path)) return readerOf('table');
  return new DetectingReader(key, hasTableOption ? 'table' : named, readerOf);
}

function jsonReader(
  { key, value, format, records }: InputOptions,
  keyless: KeylessReader | undefined,
  remarks: Remarks,
): JsonReader {
  const members = format === 'map' ? [] : undefined;
  return new JsonReader(
    {
      fields: new JsonFields(key, value, remarks),
      keyless,
      format: format === 'ndjson' || format === 'json' ? format : undefined,
      path: records === undefined ? members : parseFieldPath(records),
    },
    remarks,
  );
}

async function* chunksOf(
  source: Source,
  reader: RecordReader,
  encoding: string | undefined,
  remarks: Remarks,
  halted: AbortSignal,
): AsyncGenerator<Chunk> {
  let position = 0;
  async function* counted(): AsyncGenerator<Buffer> {
    for await (const bytes of source.bytes(halted)) {
      position += bytes.length;
      yield bytes;
    }
  }
  try {
    const isFile = source.totalBytes !== undefined;
    // A first pass finds a wrong encoding or truncated gzip data before any record is stored.
    if (isFile) await drain(decode(source.bytes(halted), encoding, new Remarks()));
    let bytesBefore = 0;
    for await (const text of decode(counted(), encoding, remarks, !isFile)) {
      const bytesAfter = position;
      yield { records: reader.push(text), bytesBefore, bytesAfter };
      bytesBefore = bytesAfter;
    }
    if (!halted.aborted) yield { records: reader.end(), bytesBefore: position, bytesAfter: position };
  } catch (error) {
    // Halting ends the bytes anywhere, which looks to the decoders like a file that was cut off.
    if (!(halted.aborted && error instanceof InputError)) throw error;
  } finally {
    await source.close();
  }
}

async function drain(chunks: AsyncIterator<Buffer>): Promise<void> {
  while ((await chunks.next()).done !== true);
}
