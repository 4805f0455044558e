import type { WriteResult } from '@circlet/client/index.ts';
import { deleteFound, STRICT } from '@circlet/client/writes/blind.ts';
import type { Command } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { explaining, usageFailure } from '../output/failure.ts';
import { mentionOtherKey } from '../support/other-kind.ts';
import { addAtomicOption } from '../support/atomic-option.ts';
import { sendWrite } from '../support/send-write.ts';
import {
  addQuorumOptions,
  addRetryOption,
  clientFrom,
  parseEtag,
  parseHeaderText,
} from '../support/settings.ts';
import { say, stderrIsTerminal } from '../output/terminal.ts';
import { type BulkDeleteOptions, deleteInBulk } from './bulk-delete.ts';
import { checkedBucket, checkedName } from '../support/name-checks.ts';
import { withRetry } from '../support/with-retry.ts';
import {
  addIdempotencyOptions,
  repeatHintOf,
  type Idempotency,
  type IdempotencyOptions,
  idempotencyOf,
} from '../support/idempotency-options.ts';
import { printWriteResult } from '../output/write-result.ts';

interface Options extends BulkDeleteOptions, IdempotencyOptions {
  readonly context?: string;
  readonly ifMatch?: string;
  readonly all?: true;
}

/** The default `--retry-for` of a bulk delete, which runs long enough to meet an overloaded coordinator. */
const BULK_RETRY_FOR_MS = 30_000;

export function addDelete(program: Command): void {
  const command = program
    .command('delete')
    .summary('delete a key, or many')
    .description(
      'Delete a key: with --context exactly the values that the context covers, otherwise the values that a read finds. ' +
        'Concurrent writes survive. Deleting a missing key succeeds. Instead of a key, --prefix or --all deletes many: it counts ' +
        'them, asks for confirmation, and exits with 0 only if the listing was complete and every delete succeeded. It lists at quorum, and retries for 30s by default.',
    )
    .argument('<bucket>')
    .argument('[key]')
    .option('--prefix <text>', 'delete every key with this prefix')
    .option('--all', 'delete every key of the bucket')
    .option('--yes', 'with --prefix or --all: skip the confirmation')
    .option('--context <token>', 'delete exactly the values that this context covers', parseHeaderText)
    .option('--if-match <etag>', 'with --atomic: only if the key has this ETag or revision=N', parseEtag);
  addAtomicOption(command, 'delete atomic keys instead of ordinary ones');
  addIdempotencyOptions(command);
  addQuorumOptions(command);
  addRetryOption(command, '0s');
  command.action(async (bucket: string, key: string | undefined) => {
    const options = command.optsWithGlobals<Options>();
    checkScope(key, options);
    if (key !== undefined) {
      process.exitCode = await (options.atomic === true ? removeAtomic : remove)(bucket, key, options);
      return;
    }
    const retryFor =
      command.getOptionValueSource('retryFor') === 'default' ? BULK_RETRY_FOR_MS : options.retryFor;
    process.exitCode = await deleteInBulk(checkedBucket(bucket), { ...options, retryFor });
  });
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
  if (options.ifMatch !== undefined && (key === undefined || options.atomic !== true))
    throw usageFailure('--if-match needs --atomic and one key. For an ordinary key, give --context.');
  const { context, idempotencyKey, sequence } = options;
  if (
    key === undefined &&
    (context !== undefined || typeof idempotencyKey === 'string' || sequence !== undefined)
  )
    throw usageFailure(
      '--context, --idempotency-key and --sequence are for one key, not for --prefix or --all.',
    );
}

async function report(
  bucket: string,
  key: string,
  deleted: WriteResult,
  idempotencyKey: string | undefined,
  { o }: Options,
): Promise<void> {
  if (o === 'json') await printWriteResult(bucket, key, deleted, idempotencyKey);
  else if (deleted.existed !== undefined && stderrIsTerminal())
    say(deleted.existed ? `Deleted ${bucket}/${key}.` : `${bucket}/${key} had no value.`);
}

async function removeAtomic(bucket: string, key: string, options: Options): Promise<ExitCode> {
  const action = `delete ${checkedName(bucket, key)}`;
  const { ifMatch, retryFor } = options;
  const idempotency = idempotencyOf(options);
  const { idempotencyKey } = idempotency;
  const client = clientFrom(options);
  const deleted = await sendWrite(
    () => client.delete(bucket, key, { atomic: true, ifMatch, ...idempotency }),
    {
      action,
      idempotencyKey,
      repeatHint: repeatHintOf(idempotency, 'delete', true),
      retryFor,
    },
  );
  await report(bucket, key, deleted, idempotencyKey, options);
  // An ETag comes from an atomic key, so the user meant that one.
  if (ifMatch === undefined) await mentionOtherKey(client, bucket, key, options, 'delete');
  return EXIT.ok;
}

async function remove(bucket: string, key: string, options: Options): Promise<ExitCode> {
  const name = checkedName(bucket, key);
  if (typeof options.idempotencyKey === 'string' && options.context === undefined) {
    throw usageFailure(
      '--idempotency-key needs --context: a delete that may be repeated has to name what it deletes. Read the key first.',
    );
  }
  const idempotency = idempotencyOf(options);
  const client = clientFrom(options);
  const { context, retryFor } = options;
  const action = `delete ${name}`;
  const repeatHint =
    context === undefined
      ? 'Running it again deletes whatever the key holds at that time.'
      : repeatHintOf(idempotency, 'delete');
  const send = (covered: string | undefined, identity: Idempotency) =>
    sendWrite(() => client.delete(bucket, key, { context: covered, ...identity }), {
      action,
      idempotencyKey: identity.idempotencyKey,
      repeatHint,
      retryFor,
    });
  // Each call of `client.delete` would read again, so a retry would delete what was written since the first attempt.
  const readAndSend = () =>
    deleteFound(
      () => withRetry(() => client.get(bucket, key, STRICT), retryFor),
      (found) => send(found, idempotencyOf(found === undefined ? { idempotencyKey: false } : options)),
    );
  if (context === undefined)
    await report(bucket, key, await explaining(action, readAndSend(), repeatHint), undefined, options);
  else await report(bucket, key, await send(context, idempotency), idempotency.idempotencyKey, options);
  // A context comes from an ordinary key, so the user meant that one.
  if (options.context === undefined) await mentionOtherKey(client, bucket, key, options, 'delete');
  return EXIT.ok;
}
