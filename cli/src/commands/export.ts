import { open } from 'node:fs/promises';
import type { KeyPage, RawClient, Sibling } from '@circlet/client/index.ts';
import type { Command } from 'commander';
import { bufferOf, onlyValue } from '../client-results.ts';
import { EXIT, type ExitCode } from '../exit-codes.ts';
import { explaining, fileFailure } from '../failure.ts';
import { plural } from '../human.ts';
import { type Display, showProgress } from '../import/display.ts';
import { clientFrom } from '../settings.ts';
import { say, sayError, sayWarning, writeData } from '../terminal.ts';
import { checkedBucket } from './names.ts';
import { patiently } from './patience.ts';
import { addPagesOptions, eachPage, exitFor, type PagesOptions } from './pages.ts';

type KeyedObject = KeyPage['objects'][number];

interface Options extends PagesOptions {
  readonly file?: string;
}

export function addExport(program: Command): void {
  const command = program
    .command('export')
    .summary('write a bucket to a file')
    .description(
      'Write all keys of a bucket with their values as NDJSON, to stdout or a file: {"key", "contentType", "value"}, where value is ' +
        'JSON, text, or valueBase64 for anything else. "circlet import BUCKET FILE --key key --value value" reads JSON and text back. A ' +
        'key with several concurrent values has them in "siblings".',
    )
    .argument('<bucket>')
    .option('--file <file>', 'write to a file instead of stdout');
  addPagesOptions(command);
  command.action(async (bucket: string) => {
    process.exitCode = await exportAll(checkedBucket(bucket), command.optsWithGlobals<Options>());
  });
}

async function exportAll(bucket: string, options: Options): Promise<ExitCode> {
  const client = clientFrom(options);
  const out = options.file === undefined ? undefined : await opened(options.file);
  let settled = 0;
  let position = 0;
  let concurrent = 0;
  let partial = 0;
  // On stdout the data is what shows that it goes on.
  const display: Display | undefined =
    out && showProgress(() => ({ settled, failed: 0, position, totalBytes: undefined, trouble: undefined }));
  try {
    const missing = await eachPage(client, bucket, options, true, async (page) => {
      const objects = await Promise.all(page.objects.map((object) => whole(client, bucket, object, options)));
      const lines = objects.map((object) => `${JSON.stringify(recordOf(object))}\n`).join('');
      await (out === undefined ? writeData(lines) : out.write(lines));
      settled += objects.length;
      position += Buffer.byteLength(lines);
      concurrent += objects.filter(({ siblings }) => siblings.length > 1).length;
      partial += objects.filter(({ omitted }) => omitted > 0).length;
    });
    await out?.flush();
    display?.stop();
    if (out !== undefined) say(`exported ${plural(settled, 'key')}`);
    if (concurrent > 0)
      sayWarning(`${plural(concurrent, 'key')} had several concurrent values: they are under "siblings"`);
    const code = exitFor(missing);
    if (partial === 0) return code;
    sayError(
      `the export is incomplete: ${plural(partial, 'key')} had more concurrent values than one response holds, and "siblingsOmitted" counts the rest. ` +
        'Resolve the values that were written, and export again.',
    );
    return code === EXIT.ok ? EXIT.failure : code;
  } finally {
    display?.stop();
    await out?.close();
  }
}

interface Output {
  write(lines: string): Promise<void>;
  /** Everything is on the disk when it returns. */
  flush(): Promise<void>;
  close(): Promise<void>;
}

async function opened(file: string): Promise<Output> {
  const told = async <T>(doing: Promise<T>): Promise<T> => {
    try {
      return await doing;
    } catch (error) {
      throw fileFailure(`write ${file}`, error);
    }
  };
  const handle = await told(open(file, 'w'));
  return {
    write: async (lines) => await told(handle.appendFile(lines)),
    flush: async () => await told(handle.sync()),
    close: async () => await told(handle.close()),
  };
}

/** With the values that did not fit its page. */
async function whole(
  client: RawClient,
  bucket: string,
  object: KeyedObject,
  { retryFor }: Options,
): Promise<KeyedObject> {
  if (object.omitted === 0) return object;
  const got = await explaining(
    `read ${bucket}/${object.key}`,
    patiently(() => client.get(bucket, object.key), retryFor),
  );
  return got.siblings.length === 0 ? object : { ...got, key: object.key };
}

function recordOf(object: KeyedObject): unknown {
  const { key, siblings, omitted } = object;
  const [first, ...others] = siblings;
  const rest = {
    ttlSeconds: onlyValue(object)?.ttlSeconds,
    siblingsOmitted: omitted > 0 ? omitted : undefined,
  };
  if (first === undefined || others.length > 0) return { key, ...rest, siblings: siblings.map(valueOf) };
  return { key, ...rest, ...valueOf(first) };
}

function valueOf({ contentType, meta, deleted, value: bytes }: Sibling): Record<string, unknown> {
  if (deleted) return { deleted };
  const value = bufferOf(bytes);
  const about = { contentType, ...(Object.keys(meta).length > 0 && { meta }) };
  const text = value.toString();
  const isText = Buffer.from(text).equals(value);
  if (/[/+]json\b/.test(contentType) && isText) {
    try {
      return { ...about, value: JSON.parse(text) as unknown };
    } catch {
      // It says that it is JSON, and is not.
    }
  }
  return contentType.startsWith('text/') && isText
    ? { ...about, value: text }
    : { ...about, valueBase64: value.toString('base64') };
}
