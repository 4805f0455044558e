import { randomUUID } from 'node:crypto';
import { CircletError, type ReadResult } from '@circlet/client/index.ts';
import type { Command } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { explaining, Failure } from '../output/failure.ts';
import { say, sayError, writeJson } from '../output/terminal.ts';
import { rethrowAfterWrite } from '../output/write-result.ts';
import { hasOtherKey } from '../support/other-kind.ts';
import { checkedName } from '../support/name-checks.ts';
import { sendWrite } from '../support/send-write.ts';
import { addRetryOption, clientFrom, type GlobalOptions } from '../support/settings.ts';
import { withRetry } from '../support/with-retry.ts';
import { documentOf, printValue } from './get.ts';

interface Options extends GlobalOptions {
  readonly retryFor: number;
}

const ATTEMPTS_MAX = 100;

export function addTake(program: Command): void {
  const command = program
    .command('take')
    .summary('print the value of an atomic key and delete it')
    .description(
      'Delete an atomic key and print its value. Of several clients that take a value, one gets it, and the others exit with 3.',
    )
    .argument('<bucket>')
    .argument('<key>')
    .option('--atomic', 'has no effect: this command always uses the atomic key');
  addRetryOption(command, '0s');
  command.action(async (bucket: string, key: string) => {
    process.exitCode = await take(bucket, key, command.optsWithGlobals<Options>());
  });
}

/** It reads the value and then deletes that version, so that it has the value even if a response is lost. */
async function take(bucket: string, key: string, options: Options): Promise<ExitCode> {
  const { o, retryFor } = options;
  const name = checkedName(bucket, key);
  const action = `take ${name}`;
  const client = clientFrom(options);
  const print = async (read: ReadResult): Promise<void> => {
    if (o === 'json') await writeJson(documentOf(bucket, key, read));
    else for (const { value } of read.siblings) await printValue(value);
  };
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const read = await explaining(
      action,
      withRetry(() => client.get(bucket, key, { atomic: true }), retryFor),
    );
    if (read.siblings.length === 0) {
      await print(read);
      sayError(`${name} not found among the atomic keys.`);
      if (await hasOtherKey(client, bucket, key, { atomic: true }))
        say(
          'A separate ordinary key has this name. Only atomic keys can be taken: use get and delete for that one.',
        );
      return EXIT.notFound;
    }
    if (read.etag === undefined)
      throw new Failure(`cannot ${action}: the read returned no ETag. Nothing was deleted.`, EXIT.failure);
    const idempotencyKey = randomUUID();
    const send = () => client.delete(bucket, key, { atomic: true, ifMatch: read.etag, idempotencyKey });
    const repeatHint = 'Another client may have taken the value, or may still.';
    try {
      await sendWrite(send, { action, idempotencyKey, repeatHint, retryFor });
    } catch (error) {
      if (!(error instanceof Failure)) throw error;
      if (error.exit === EXIT.precondition) continue;
      if (error.cause instanceof CircletError && error.cause.outcome === 'unknown') await print(read);
      throw error;
    }
    await print(read).catch(rethrowAfterWrite);
    return EXIT.ok;
  }
  throw new Failure(
    `cannot ${action}: other clients changed it during each of ${ATTEMPTS_MAX} attempts. Nothing was deleted.`,
    EXIT.unavailable,
  );
}
