import type { KeyPage, RawClient } from '@circlet/client/index.ts';
import type { Command } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { exportLine } from '../output/export-format.ts';
import { explaining } from '../output/failure.ts';
import { plural, printableJson } from '../output/human.ts';
import { type Display, showProgress } from '../import/report/display.ts';
import { openOutputFile } from '../output/output-file.ts';
import { clientFrom } from '../support/settings.ts';
import {
  say,
  sayError,
  sayWarning,
  stdoutIsClosed,
  stdoutIsTerminal,
  writeData,
} from '../output/terminal.ts';
import { checkedBucket } from '../support/name-checks.ts';
import { withRetry } from '../support/with-retry.ts';
import { addPagesOptions, eachPage, exitFor, type PagesOptions } from '../support/pages.ts';

type KeyedObject = KeyPage['objects'][number];

interface Options extends PagesOptions {
  readonly file?: string;
}

export function addExport(program: Command): void {
  const command = program
    .command('export')
    .summary('write a bucket to a file')
    .description(
      'Write all keys of a bucket as NDJSON, to stdout or a file: one line for each key, with its value, content type, ' +
        'metadata, remaining TTL and siblings. "circlet import BUCKET FILE" stores exactly that again.',
    )
    .argument('<bucket>')
    .option('--file <file>', 'write to a file instead of stdout; it appears only if the export is complete');
  addPagesOptions(command, 'quorum');
  command.action(async (bucket: string) => {
    process.exitCode = await exportAll(checkedBucket(bucket), command.optsWithGlobals<Options>());
  });
}

async function exportAll(bucket: string, options: Options): Promise<ExitCode> {
  const client = clientFrom({ ...options, r: options.r ?? 'quorum' });
  await using out = options.file === undefined ? undefined : await openOutputFile(options.file);
  let settled = 0;
  let position = 0;
  let concurrent = 0;
  let partial = 0;
  // An export to stdout needs no progress line: the data itself shows progress.
  const display: Display | undefined =
    out && showProgress(() => ({ settled, failed: 0, position, totalBytes: undefined, trouble: undefined }));
  const missing = await eachPage(client, bucket, options, true, async (page) => {
    const read = await Promise.all(
      page.objects.map((object) => withAllSiblings(client, bucket, object, options)),
    );
    // A key may have been deleted between its page and its get.
    const objects = read.filter(({ siblings }) => siblings.length > 0);
    const lines = objects.map((object) => exportLine(object.key, object)).join('');
    await (out === undefined
      ? writeData(stdoutIsTerminal() ? printableJson(lines) : lines)
      : out.write(lines));
    settled += objects.length;
    position += Buffer.byteLength(lines);
    concurrent += objects.filter(({ siblings }) => siblings.length > 1).length;
    partial += objects.filter(({ omitted }) => omitted > 0).length;
  })
    .catch(async (error: unknown) => {
      // A reader of redirected output never sees the exit code, so end with a truncated line, which `import`
      // rejects.
      if (out === undefined && settled > 0 && !stdoutIsTerminal()) await writeData('{"key":');
      throw error;
    })
    .finally(() => display?.stop());

  const code = missing === 0 && partial > 0 ? EXIT.failure : exitFor(missing);
  if (partial > 0) {
    sayError(
      `the export is incomplete: ${plural(partial, 'key')} had more concurrent values than one response holds, and "siblingsOmitted" counts the rest. ` +
        'Resolve the values that were written, and export again.',
    );
  }
  if (code !== EXIT.ok && out?.atomic === true) {
    sayError(
      `${options.file} was not written. To keep an incomplete export, leave out --file and redirect stdout.`,
    );
    return code;
  }
  await out?.commit();
  if (out !== undefined && !stdoutIsClosed()) say(`exported ${plural(settled, 'key')}`);
  if (concurrent > 0)
    sayWarning(`${plural(concurrent, 'key')} had several concurrent values: they are under "siblings"`);
  return code;
}

/** Reads the key again if some of its siblings did not fit in the page. */
async function withAllSiblings(
  client: RawClient,
  bucket: string,
  object: KeyedObject,
  { retryFor }: Options,
): Promise<KeyedObject> {
  if (object.omitted === 0) return object;
  const read = await explaining(
    `read ${bucket}/${object.key}`,
    withRetry(() => client.get(bucket, object.key), retryFor),
  );
  return { ...read, key: object.key };
}
