import { parseJsonText, placeOfMember, repeatedName } from '@circlet/shared/api/json-text.ts';
import type { TransactionOperation, TransactionResult } from '@circlet/shared/api/transactions.ts';
import { parseJson } from '@circlet/client/bytes.ts';
import { CircletError, type Explanation, type TransportResponse } from '@circlet/client/index.ts';
import { asExplanation } from '@circlet/client/problems.ts';
import { quorumQuery } from '@circlet/client/query.ts';
import { jsonOf } from '@circlet/client/responses.ts';
import { isObject } from '@circlet/client/shape.ts';
import { COMMITTED } from '@circlet/client/transaction/requests.ts';
import type { Command } from 'commander';
import { EXIT } from '../output/exit-codes.ts';
import { explain, Failure, usageFailure } from '../output/failure.ts';
import { plural, printable } from '../output/human.ts';
import { say, sayRaw, sayWarning, writeJson } from '../output/terminal.ts';
import { printCounter, rethrowAfterWrite } from '../output/write-result.ts';
import { explanationOf } from '../support/explained.ts';
import {
  addIdempotencyOptions,
  type Idempotency,
  type IdempotencyOptions,
  idempotencyOf,
  repeatHintOf,
} from '../support/idempotency-options.ts';
import { readValue } from '../support/input.ts';
import { hasOtherKey } from '../support/other-kind.ts';
import { sendWrite } from '../support/send-write.ts';
import { addRetryOption, clientFrom, type GlobalOptions } from '../support/settings.ts';
import { formatExplanation } from './explain.ts';

interface Options extends GlobalOptions, IdempotencyOptions {
  readonly explain?: boolean;
  readonly retryFor: number;
}

const EXAMPLE = '[{"op":"put","bucket":"logins","key":"ada","value":17,"ifNoneMatch":"*"}]';

export function addTransaction(program: Command): void {
  const command = program
    .command('transaction')
    .summary('change several atomic keys together')
    .description(
      'Apply all operations in a JSON file at one moment, or none, and print the result of each patch that increments. ' +
        `The operations are put, patch, delete and check, as in ${EXAMPLE}.`,
    )
    .argument('[file]', 'the file, or - for stdin')
    .option('--explain', 'show the steps and their replica calls on stderr; this is not a dry run');
  addIdempotencyOptions(command);
  addRetryOption(command, '0s');
  command.action(async (file: string | undefined) => {
    if (file === undefined && process.stdin.isTTY)
      throw usageFailure('no transaction. Give FILE, or - to read standard input.');
    await run(parseInput(await readValue(file ?? '-')), command.optsWithGlobals<Options>());
  });
}

async function run(input: Input, options: Options): Promise<void> {
  const idempotency = idempotencyOf(options);
  const { idempotencyKey } = idempotency;
  const repeatHint = repeatHintOf(idempotency, 'write', true);
  const plan = { action: 'commit the transaction', idempotencyKey, repeatHint, retryFor: options.retryFor };
  const result = await sendWrite(() => send(input, idempotency, options), plan).catch((error: unknown) => {
    throw withPlace(error, input);
  });
  if (options.o === 'json') {
    const { etag = null, revision = null, results } = result;
    await writeJson({ etag, revision, results, idempotencyKey: idempotencyKey ?? null }).catch(
      rethrowAfterWrite,
    );
  } else for (const { counter } of result.results) if (counter !== undefined) await printCounter(counter);
  // The coordinator has accepted the operations, so they have this shape.
  const { operations } = JSON.parse(input.body) as { operations: TransactionOperation[] };
  await mentionOrdinaryKeys(operations, options);
}

async function mentionOrdinaryKeys(
  operations: readonly TransactionOperation[],
  options: Options,
): Promise<void> {
  const client = clientFrom(options);
  const writes = operations.filter(({ op }) => op !== 'check');
  const found = await Promise.all(
    writes.map(({ bucket, key }) => hasOtherKey(client, bucket, key, { atomic: true })),
  );
  for (const { bucket, key } of writes.filter((_, i) => found[i]))
    say(
      `A separate ordinary key has the name ${bucket}/${key}. The transaction changed only the atomic one.`,
    );
}

async function send(
  { body }: Input,
  { idempotencyKey, sequence }: Idempotency,
  options: Options,
): Promise<TransactionResult> {
  const show = (explanation: Explanation | undefined): void => {
    if (options.explain && explanation) sayRaw(formatSteps(explanation));
  };
  let response: TransportResponse;
  try {
    response = await clientFrom(options).request({
      method: 'POST',
      path: `/v1/transaction${quorumQuery({ timeoutMs: options.timeout }, options.explain)}`,
      headers: {
        'content-type': 'application/json',
        ...(idempotencyKey !== undefined && { 'idempotency-key': idempotencyKey }),
        ...(sequence !== undefined && { 'circlet-sequence': `${sequence}` }),
      },
      body,
      idempotent: idempotencyKey !== undefined,
    });
  } catch (error) {
    if (error instanceof CircletError) show(error.explanation);
    throw error;
  }
  show(asExplanation(parseJson(response.headers['circlet-explain'])));
  const warning = response.headers['circlet-warning'];
  if (warning !== undefined) sayWarning(`${warning}.`);
  return jsonOf(response, COMMITTED, 'unknown') as TransactionResult;
}

function titleOf({
  name,
  operation,
  attempt,
}: NonNullable<Explanation['operations'][number]['step']>): string {
  return name === 'joint'
    ? 'joint commit of all keys'
    : `${name} operation ${operation} in attempt ${attempt}`;
}

function formatSteps({ traceId, operations, operationsOmitted, attempts = [] }: Explanation): string {
  const lines = attempts.map(({ attempt, afterMs, tookMs, outcome, blocked }) => {
    const where = blocked.length === 0 ? '' : ` at operation ${blocked.join(', ')}`;
    return `attempt ${attempt}: began after ${afterMs} ms, took ${tookMs} ms, ${printable(outcome)}${where}`;
  });
  if (operationsOmitted !== undefined)
    lines.push(`${plural(operationsOmitted, 'step')} did not fit the response`);
  const named = operations.map(({ step, ...each }) =>
    step ? { ...each, does: printable(titleOf(step)) } : each,
  );
  return `${lines.join('\n')}\n\n${formatExplanation(explanationOf({ traceId, operations: named }))}`;
}

/** Adds to a refusal where its operation stands in the file. */
function withPlace(error: unknown, input: Input): unknown {
  if (!(error instanceof Failure && error.cause instanceof CircletError)) return error;
  const { cause } = error;
  const index = cause.problem?.operation;
  if (index === undefined || cause.outcome !== 'none') return error;
  const { message, exit } = explain(`apply the operation at ${input.placeOf(index)}`, cause);
  return new Failure(message, cause.code === 'lock_lost' ? EXIT.precondition : exit, { cause });
}

interface Input {
  readonly body: string;
  placeOf(operation: number): string;
}

/** Accepts an array, or the body of the request. The text is sent as it is, so numbers keep their digits. */
function parseInput(bytes: Buffer): Input {
  const text = textOf(bytes);
  let json: unknown;
  try {
    json = parseJsonText(text);
  } catch (error) {
    throw usageFailure(`the transaction is not valid JSON: ${(error as Error).message}.`);
  }
  // The name that is dropped could be a condition.
  const repeat = repeatedName(text);
  if (repeat !== undefined) throw usageFailure(`in the transaction, ${repeat}. Remove one of them.`);
  if (Array.isArray(json))
    return { body: `{"operations":${text}}`, placeOf: (index) => placeOfMember(text, [index]) };
  if (isObject(json) && Array.isArray(json['operations']))
    return { body: text, placeOf: (index) => placeOfMember(text, ['operations', index]) };
  throw usageFailure(`the transaction must be a JSON array of operations, such as ${EXAMPLE}.`);
}

/** Windows PowerShell saves UTF-16 with a byte order mark. */
const MARKS: Readonly<Record<string, string>> = { fffe: 'utf-16le', feff: 'utf-16be' };

function textOf(bytes: Buffer): string {
  try {
    return new TextDecoder(MARKS[bytes.toString('hex', 0, 2)], { fatal: true }).decode(bytes);
  } catch {
    throw usageFailure('the transaction is not valid UTF-8. Save it as UTF-8.');
  }
}
