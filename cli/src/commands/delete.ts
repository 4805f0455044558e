import type { Command } from 'commander';
import { EXIT, type ExitCode } from '../exit-codes.ts';
import { explaining, usageFailure } from '../failure.ts';
import {
  type GlobalOptions,
  type QuorumOptions,
  addQuorumOptions,
  addRetryOption,
  clientFrom,
  parseHeaderText,
} from '../settings.ts';
import { onSignalSay } from '../signals.ts';
import { sayError } from '../terminal.ts';
import { checkedName } from './names.ts';
import { patiently } from './patience.ts';
import { addWriteNameOptions, repeatHintOf, type WriteNameOptions, writeNameOf } from './write-name.ts';
import { writeWritten } from './written.ts';

interface Options extends GlobalOptions, QuorumOptions, WriteNameOptions {
  readonly context?: string;
  readonly retryFor: number;
}

export function addDelete(program: Command): void {
  const command = program
    .command('delete')
    .summary('delete a key')
    .description(
      'Delete a key: with --context exactly what that context has seen, otherwise what the coordinator finds. ' +
        'Concurrent writes survive. Deleting what is not there succeeds.',
    )
    .argument('<bucket>')
    .argument('<key>')
    .option('--context <token>', 'delete exactly what this context has seen', parseHeaderText);
  addWriteNameOptions(command);
  addQuorumOptions(command);
  addRetryOption(command, '0s');
  command.action(async (bucket: string, key: string) => {
    process.exitCode = await remove(bucket, key, command.optsWithGlobals<Options>());
  });
}

async function remove(bucket: string, key: string, options: Options): Promise<ExitCode> {
  const name = checkedName(bucket, key);
  if (typeof options.idempotencyKey === 'string' && options.context === undefined) {
    throw usageFailure(
      '--idempotency-key needs --context: a delete that may be repeated has to name what it deletes. Read the key first.',
    );
  }
  // One that names nothing deletes what is there each time.
  const writeName = writeNameOf(
    options.context === undefined ? { ...options, idempotencyKey: false } : options,
  );
  const client = clientFrom(options);
  const repeatHint =
    options.context === undefined
      ? 'Run it again: it deletes what is there then.'
      : repeatHintOf(writeName, 'delete');
  onSignalSay(() => sayError(`interrupted. The delete may have happened, or appear later. ${repeatHint}`));
  const attempt = async () => await client.delete(bucket, key, { context: options.context, ...writeName });
  const deleted = await explaining(`delete ${name}`, patiently(attempt, options.retryFor), repeatHint);
  if (options.o === 'json') await writeWritten(bucket, key, deleted, writeName.idempotencyKey);
  return EXIT.ok;
}
