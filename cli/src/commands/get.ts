import type { ReadResult } from '@circlet/client/index.ts';
import type { Command } from 'commander';
import { mentionOtherKey } from '../support/other-kind.ts';
import { type AtomicOption, addAtomicOption } from '../support/atomic-option.ts';
import { bufferOf, onlyValue } from '../support/client-results.ts';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { noteExpiry } from '../output/expiry.ts';
import { explaining } from '../output/failure.ts';
import { printableValue } from '../output/human.ts';
import { writeOutputFile } from '../output/output-file.ts';
import {
  type GlobalOptions,
  type QuorumOptions,
  addQuorumOptions,
  addRetryOption,
  clientFrom,
  connectionArguments,
  parseHeaderText,
} from '../support/settings.ts';
import { commandLine } from '../output/shell.ts';
import { say, sayError, sayWarning, stdoutIsTerminal, writeData, writeJson } from '../output/terminal.ts';
import { checkedName } from '../support/name-checks.ts';
import { withRetry } from '../support/with-retry.ts';
import { siblingTable } from '../output/sibling-table.ts';

interface Options extends GlobalOptions, QuorumOptions, AtomicOption {
  readonly output?: string;
  readonly context?: string;
  readonly retryFor: number;
}

const NEWLINE = 0x0a;

export function addGet(program: Command): void {
  const command = program
    .command('get')
    .summary('print the value of a key')
    .description(
      'Print the value of a key: byte for byte into a pipe or a file, and with control characters escaped on a terminal. ' +
        'Several concurrent values are listed instead (exit code 4).',
    )
    .argument('<bucket>')
    .argument('<key>')
    .option('--output <file>', 'write the value to a file instead of stdout')
    .option('--context <token>', 'return a state at least as new as this context', parseHeaderText);
  addAtomicOption(command);
  addQuorumOptions(command);
  addRetryOption(command, '0s');
  command.action(async (bucket: string, key: string) => {
    const code = await get(bucket, key, command.optsWithGlobals<Options>());
    if (code === EXIT.siblings) suggestResolutions(bucket, key, connectionArguments(command));
    process.exitCode = code;
  });
}

async function get(bucket: string, key: string, options: Options): Promise<ExitCode> {
  const name = checkedName(bucket, key);
  const client = clientFrom(options);
  const attempt = async (): Promise<ReadResult> =>
    await client.get(bucket, key, { context: options.context, atomic: options.atomic });
  const result = await explaining(`read ${name}`, withRetry(attempt, options.retryFor));
  if (result.degraded)
    sayWarning(
      'too few owners of this key were reachable, so a recent write may be missing. Use --sloppy false to make that an error.',
    );
  const only = onlyValue(result);
  if (options.output !== undefined && only !== undefined) await writeOutputFile(options.output, only.value);
  if (options.o === 'json') await writeJson(documentOf(bucket, key, result));
  const code = await printResult(bucket, key, result, options);
  if (code === EXIT.notFound) await mentionOtherKey(client, bucket, key, options, 'read');
  return code;
}

async function printResult(
  bucket: string,
  key: string,
  result: ReadResult,
  { o, output }: Options,
): Promise<ExitCode> {
  const name = `${bucket}/${key}`;
  const { siblings, omitted } = result;
  const only = onlyValue(result);
  if (only !== undefined) {
    if (o === 'json') return EXIT.ok;
    if (output === undefined) await printValue(only.value);
    const isUnfinished = (only.value.at(-1) ?? NEWLINE) !== NEWLINE;
    noteExpiry(only, output === undefined && stdoutIsTerminal() && isUnfinished);
    return EXIT.ok;
  }
  if (siblings.length === 0) {
    sayError(`${name} not found${result.context === undefined ? '' : ': it was deleted or has expired'}.`);
    if (output !== undefined) say(`${output} was not written.`);
    return EXIT.notFound;
  }
  sayError(`${name} has ${siblings.length + omitted} concurrent values, and none was chosen.`);
  if (omitted > 0)
    say(`Only ${siblings.length} fit one response. Resolve these, and the next read shows the others.`);
  if (output !== undefined) say(`${output} was not written.`);
  if (o !== 'json') await writeData(siblingTable(siblings));
  return EXIT.siblings;
}

export async function printValue(value: Uint8Array): Promise<void> {
  await writeData(stdoutIsTerminal() ? printableValue(bufferOf(value).toString()) : value);
}

function suggestResolutions(bucket: string, key: string, connection: readonly string[]): void {
  const replace = commandLine('put', [bucket, key, 'VALUE'], ['--replace', ...connection]);
  const merge = commandLine('put', [bucket, key, 'MERGED'], ['--context', 'TOKEN', ...connection]);
  const lww = commandLine('buckets set', [bucket, 'reconcile=lww'], connection);
  say('A put without a context adds a value and replaces none. To get back to one value:');
  say(`  replace them all:     ${replace}`);
  say(`  merge them yourself:  ${merge}  (-o json has the values and the token)`);
  say(`  lose all but the last write, for every key of the bucket:  ${lww}`);
}

/** Builds the JSON output. It has one shape for any number of values, so a script always reads `siblings`. */
export function documentOf(bucket: string, key: string, result: ReadResult): object {
  const { siblings, omitted } = result;
  return {
    bucket,
    key,
    status: siblings.length === 0 ? 'missing' : onlyValue(result) === undefined ? 'siblings' : 'value',
    context: result.context ?? null,
    revision: result.revision?.toString(),
    degraded: result.degraded,
    siblingsOmitted: omitted > 0 ? omitted : undefined,
    siblings: siblings.map((sibling) => ({
      etag: sibling.etag ?? null,
      contentType: sibling.contentType,
      lastModified: sibling.lastModified ?? null,
      meta: sibling.meta,
      deleted: sibling.deleted,
      ttlSeconds: sibling.ttlSeconds,
      expiresAt: sibling.expiresAt,
      bytes: sibling.value.length,
      valueBase64: bufferOf(sibling.value).toString('base64'),
    })),
  };
}
