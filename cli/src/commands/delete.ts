import type { Command } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { explaining, usageFailure } from '../output/failure.ts';
import { addQuorumOptions, addRetryOption, clientFrom, parseHeaderText } from '../support/settings.ts';
import { onSignalSay } from '../support/signals.ts';
import { sayError } from '../output/terminal.ts';
import { type BulkDeleteOptions, deleteInBulk } from './bulk-delete.ts';
import { checkedBucket, checkedName } from '../support/name-checks.ts';
import { patiently } from '../support/with-retry.ts';
import {
  addWriteNameOptions,
  repeatHintOf,
  type WriteNameOptions,
  writeNameOf,
} from '../support/idempotency-options.ts';
import { writeWritten } from '../output/written.ts';

interface Options extends BulkDeleteOptions, WriteNameOptions {
  readonly context?: string;
  readonly all?: true;
}

/** A bulk delete is long enough to meet an overloaded coordinator. */
const BULK_RETRY_FOR_MS = 30_000;

export function addDelete(program: Command): void {
  const command = program
    .command('delete')
    .summary('delete a key, or many')
    .description(
      'Delete a key: with --context exactly what that context has seen, otherwise what the coordinator finds. ' +
        'Concurrent writes survive. Deleting what is not there succeeds. Instead of a key, --prefix or --all deletes many: it counts ' +
        'them, asks, and ends with 0 only if the listing was complete and every delete succeeded. It lists at quorum, and retries for 30s by default.',
    )
    .argument('<bucket>')
    .argument('[key]')
    .option('--prefix <text>', 'delete every key that begins with it', onlyOnce)
    .option('--all', 'delete every key of the bucket')
    .option('--yes', 'with --prefix or --all: do not ask')
    .option('--context <token>', 'delete exactly what this context has seen', parseHeaderText);
  addWriteNameOptions(command);
  addQuorumOptions(command);
  addRetryOption(command, '0s');
  command.action(async (bucket: string, key: string | undefined) => {
    const options = command.optsWithGlobals<Options>();
    checkScope(key, options);
    if (key !== undefined) {
      process.exitCode = await remove(bucket, key, options);
      return;
    }
    const retryFor =
      command.getOptionValueSource('retryFor') === 'default' ? BULK_RETRY_FOR_MS : options.retryFor;
    process.exitCode = await deleteInBulk(checkedBucket(bucket), { ...options, retryFor });
  });
}

function onlyOnce(text: string, earlier: string | undefined): string {
  if (earlier !== undefined)
    throw usageFailure('--prefix is given twice. Run the command once for each prefix.');
  return text;
}

function checkScope(key: string | undefined, options: Options): void {
  const { prefix, all, yes } = options;
  const scopes = [key, prefix, all].filter((scope) => scope !== undefined).length;
  if (scopes === 0)
    throw usageFailure("missing required argument 'key'. Give a key, --prefix TEXT or --all.");
  if (scopes > 1) throw usageFailure('a key, --prefix and --all exclude each other. Give one.');
  if (prefix === '' || prefix === '--yes')
    throw usageFailure(
      '--prefix is empty, perhaps from an unset variable. To delete every key of the bucket, give --all.',
    );
  if (key !== undefined && yes)
    throw usageFailure('--yes is for --prefix and --all. Deleting one key does not ask.');
  const { context, idempotencyKey, sequence } = options;
  if (
    key === undefined &&
    (context !== undefined || typeof idempotencyKey === 'string' || sequence !== undefined)
  )
    throw usageFailure(
      '--context, --idempotency-key and --sequence are for one key, not for --prefix or --all.',
    );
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
