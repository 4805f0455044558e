import { createReadStream } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { JSONParser } from '@streamparser/json';
import { parse } from 'csv-parse';
import type { Chunk } from '../../cli/src/import/importer.ts';
import { readInput } from '../../cli/src/import/read/read-input.ts';
import { InputError } from '../../cli/src/import/read/record.ts';

/** One measurement of the benchmark `import`: reads a file with one reader, and prints a Measurement. */
export interface Measurement {
  readonly records: number;
  readonly cpuSeconds: number;
  readonly peakMiB: number;
}

export type ReaderName = 'current' | 'before' | 'csv-parse' | '@streamparser/json';

const [name = '', path = '', checkout = ''] = process.argv.slice(2);
const isCsv = path.endsWith('.csv');
const { signal } = new AbortController();
let records = 0;
let started = process.cpuUsage();

async function count(chunks: AsyncIterable<Chunk>): Promise<void> {
  for await (const chunk of chunks) records += chunk.records.filter(({ kind }) => kind === 'record').length;
}

const earlier = (file: string): string => pathToFileURL(join(checkout, 'cli/src/import', file)).href;

/** The libraries alone only parse: they make no keys or values, so their figures are upper bounds. */
const READERS: Readonly<Record<string, () => Promise<void>>> = {
  async current() {
    const input = await readInput(path, { key: 'id', format: isCsv ? 'csv' : 'ndjson' }, undefined);
    try {
      await count(input.chunks(signal));
    } catch (error) {
      // An array that never ends is refused; the caller checks the count.
      if (!(error instanceof InputError)) throw error;
    }
  },
  async before() {
    const { openSource } = await import(earlier('source.ts'));
    const { CsvReader, NdjsonReader } = await import(earlier(isCsv ? 'csv-reader.ts' : 'ndjson.ts'));
    started = process.cpuUsage();
    await count((await openSource(path)).chunks(new (CsvReader ?? NdjsonReader)({ key: 'id' }), signal));
  },
  async 'csv-parse'() {
    const rows = createReadStream(path).pipe(parse({ from: 2, skip_records_with_error: true }));
    await rows.forEach(() => void records++);
  },
  async '@streamparser/json'() {
    const parser = new JSONParser({ paths: ['$.*'], keepStack: false });
    let failed = false;
    parser.onValue = () => void records++;
    parser.onError = () => void (failed = true);
    for await (const chunk of createReadStream(path)) {
      parser.write(chunk);
      if (failed) break;
    }
  },
} satisfies Record<ReaderName, unknown>;

const read = READERS[name];
if (read === undefined) throw new Error(`there is no reader "${name}"`);
await read();
const { user, system } = process.cpuUsage(started);
const peakMiB = Math.round(process.resourceUsage().maxRSS / 1024);
process.stdout.write(
  JSON.stringify({ records, cpuSeconds: (user + system) / 1e6, peakMiB } satisfies Measurement),
);
