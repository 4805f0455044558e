import { usageFailure } from '../../output/failure.ts';
import { CsvReader } from './csv-reader.ts';
import { decode } from './decode.ts';
import type { Chunk } from '../importer.ts';
import type { Format, Input, InputOptions } from './input.ts';
import { JsonReader, type KeylessReader } from './json-reader.ts';
import { JsonFields } from './json-record.ts';
import { InputError, type RecordReader } from './record.ts';
import { Remarks } from '../report/remarks.ts';
import { type Source, openSource } from './source.ts';

type Options = InputOptions & { readonly format: Format };

/** Joins the stages of reading: source, decoding, and the reader of the format. */
export async function readInput(
  path: string,
  options: Options,
  keyless: KeylessReader | undefined,
): Promise<Input> {
  const remarks = new Remarks();
  const reader = readerFor(options, keyless, remarks);
  const source = await openSource(path);
  return {
    totalBytes: source.totalBytes,
    chunks: (halted) => chunksOf(source, reader, options.encoding, remarks, halted),
    summary: () => remarks.summary(),
  };
}

function readerFor(options: Options, keyless: KeylessReader | undefined, remarks: Remarks): RecordReader {
  const { format, key, value } = options;
  const array = format === 'json';
  if (format === 'csv' || format === 'tsv') {
    if (key !== undefined)
      return new CsvReader(
        { ...options, key, value, usualSeparator: format === 'tsv' ? '\t' : ',' },
        remarks,
      );
  } else if (key !== undefined) {
    return new JsonReader({ records: new JsonFields(key, value), array }, remarks);
  } else if (keyless !== undefined && value === undefined) {
    return new JsonReader({ records: keyless, array }, remarks);
  }
  throw usageFailure("required option '--key <field>' not specified (see --help)");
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
    if (isFile) await drain(decode(source.bytes(halted), { encoding, judge: 'late' }, new Remarks()));
    let bytesBefore = 0;
    for await (const text of decode(counted(), { encoding, judge: isFile ? 'never' : 'early' }, remarks)) {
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
