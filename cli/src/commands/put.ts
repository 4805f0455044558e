import { CircletError, type RawClient, type WriteResult } from '@circlet/client/index.ts';
import type { Command } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { Failure, explain, explaining, usageFailure } from '../output/failure.ts';
import { plural } from '../output/human.ts';
import { readValue } from '../support/input.ts';
import {
  type GlobalOptions,
  type QuorumOptions,
  addQuorumOptions,
  addRetryOption,
  clientFrom,
  parseEtag,
  parseHeaderText,
  parseMeta,
  parseTtl,
} from '../support/settings.ts';
import { onSignalSay } from '../support/signals.ts';
import { sayError } from '../output/terminal.ts';
import { checkedName } from '../support/name-checks.ts';
import { patiently } from '../support/with-retry.ts';
import {
  addWriteNameOptions,
  repeatHintOf,
  type WriteName,
  type WriteNameOptions,
  writeNameOf,
} from '../support/idempotency-options.ts';
import { writeWritten } from '../output/written.ts';

interface Options extends GlobalOptions, QuorumOptions, WriteNameOptions {
  readonly file?: string;
  readonly contentType?: string;
  readonly meta?: Readonly<Record<string, string>>;
  readonly context?: string | undefined;
  readonly replace?: boolean;
  readonly ifAbsent?: boolean;
  readonly ifMatch?: string;
  readonly ttl?: number;
  readonly retryFor: number;
}

export function addPut(program: Command): void {
  const command = program
    .command('put')
    .summary('write a value')
    .description(
      'Write a value: the VALUE argument (after -- when it begins with a dash), --file, or - for stdin. ' +
        'Without --replace or --context the write is concurrent with what is there, and both stay as siblings.',
    )
    .argument('<bucket>')
    .argument('<key>')
    .argument('[value]')
    .option('--file <file>', 'read the value from a file')
    .option(
      '--content-type <type>',
      'kept with the value (default: application/octet-stream)',
      parseHeaderText,
    )
    .option('--meta <name=value>', 'metadata kept with the value; repeat it for more', parseMeta)
    .option('--ttl <duration>', 'after that the value is gone: 90s, 15m, 24h; 0s keeps it for ever', parseTtl)
    .option('--replace', 'read the key first, and replace all values that the read finds')
    .option(
      '--context <token>',
      'replace what this context has seen (from get or put with -o json)',
      parseHeaderText,
    )
    .option('--if-absent', 'only if a read finds no live value (a check, not a lock)')
    .option('--if-match <etag>', 'only if a read finds this ETag (a check, not a lock)', parseEtag);
  addWriteNameOptions(command);
  addQuorumOptions(command);
  addRetryOption(command, '0s');
  command.action(async (bucket: string, key: string, value: string | undefined) => {
    process.exitCode = await put(bucket, key, value, command.optsWithGlobals<Options>());
  });
}

interface Put {
  readonly bucket: string;
  readonly key: string;
  readonly value: Buffer;
}

type Written = WriteResult & Pick<WriteName, 'idempotencyKey'>;

async function put(
  bucket: string,
  key: string,
  argument: string | undefined,
  options: Options,
): Promise<ExitCode> {
  checkedName(bucket, key);
  checkOptions(options);
  const value = await valueOf(argument, options.file);
  const client = clientFrom(options);
  const written = await (options.replace === true ? replace : write)(client, { bucket, key, value }, options);
  if (options.o === 'json') await writeWritten(bucket, key, written, written.idempotencyKey);
  return EXIT.ok;
}

function checkOptions(options: Options): void {
  const conflict = options.replace === true ? conflictWithReplace(options) : undefined;
  if (conflict !== undefined) throw usageFailure(`--replace cannot be combined with ${conflict}. Give one.`);
  if (options.ifAbsent === true && options.ifMatch !== undefined) {
    throw usageFailure('--if-absent and --if-match exclude each other. Give one.');
  }
  const { idempotencyKey } = writeNameOf(options);
  if (options.ifMatch?.trim() === '*' && options.context === undefined && idempotencyKey !== undefined) {
    throw usageFailure(
      "--if-match '*' needs --context: a write that may be repeated has to name what it replaces. Read the key first.",
    );
  }
}

function conflictWithReplace({ context, ifAbsent, ifMatch, idempotencyKey }: Options): string | undefined {
  if (context !== undefined) return '--context, which replaces only what that context has seen';
  if (ifAbsent === true) return '--if-absent, which replaces nothing';
  if (ifMatch !== undefined) return '--if-match, which replaces only the value that it names';
  if (typeof idempotencyKey === 'string')
    return '--idempotency-key: each run reads a new context, so a second run is a different write';
  return undefined;
}

/** A key has at most 1,280 siblings and a context covers some 400, so four rounds do unless other clients keep adding. */
const REPLACE_ROUNDS_MAX = 8;

/** A context covers only the siblings that fit one response, so this reads and writes until a read has shown them all. */
async function replace(client: RawClient, what: Put, options: Options): Promise<Written> {
  const { bucket, key } = what;
  let remaining = 0;
  const partly = (): string =>
    `${bucket}/${key} has the new value, but ${plural(remaining, 'older value')} may remain. Run it again.`;
  for (let round = 0; round < REPLACE_ROUNDS_MAX; round++) {
    try {
      const read = patiently(async () => await client.get(bucket, key), options.retryFor);
      const found = await explaining(`read ${bucket}/${key} to replace it`, read);
      if (found.siblings.length > 0 && found.context === undefined)
        throw new Failure(
          `cannot replace ${bucket}/${key}: the read returned no context. Nothing was written.`,
          EXIT.failure,
        );
      const written = await write(client, what, { ...options, context: found.context });
      remaining = found.omitted;
      if (remaining === 0) return written;
    } catch (error) {
      if (round === 0 || !(error instanceof Failure)) throw error;
      // Exit codes other than 5 promise that nothing was written.
      throw new Failure(`${partly()} The last step failed: ${error.message}`, EXIT.unavailable);
    }
  }
  throw new Failure(partly(), EXIT.unavailable);
}

async function write(client: RawClient, { bucket, key, value }: Put, options: Options): Promise<Written> {
  const doing = `write ${bucket}/${key}`;
  const writeName = writeNameOf(options);
  const { idempotencyKey } = writeName;
  const repeatHint =
    options.replace === true
      ? 'Run it again: it replaces what is there then.'
      : repeatHintOf(writeName, 'write');
  onSignalSay(() => sayError(`interrupted. The write may have happened, or appear later. ${repeatHint}`));
  const { contentType, meta, context, ifAbsent, ifMatch, ttl } = options;
  const putOptions = { contentType, meta, context, ifAbsent, ifMatch, ttlSeconds: ttl, ...writeName };
  let doubt: CircletError | undefined;
  const attempt = async (): Promise<WriteResult> => {
    try {
      return await client.put(bucket, key, value, putOptions);
    } catch (error) {
      if (!(error instanceof CircletError)) throw error;
      // What does not hold any more may be our own earlier attempt: then this refusal says nothing about that one.
      if (error.code === 'precondition_failed' && doubt !== undefined) {
        throw explain(doing, doubt, 'Read the key to find out.');
      }
      // Without an idempotency key, another attempt could be a second write.
      if (error.outcome === 'unknown' && idempotencyKey === undefined)
        throw explain(doing, error, repeatHint);
      if (error.outcome === 'unknown') doubt = error;
      throw error;
    }
  };
  return { ...(await explaining(doing, patiently(attempt, options.retryFor), repeatHint)), idempotencyKey };
}

async function valueOf(argument: string | undefined, file: string | undefined): Promise<Buffer> {
  if (argument !== undefined && file !== undefined)
    throw usageFailure('VALUE and --file exclude each other. Give one.');
  if (file !== undefined) return await readValue(file);
  if (argument === '-') return await readValue('-');
  if (argument === undefined)
    throw usageFailure('no value. Give VALUE, --file FILE, or - to read standard input.');
  return Buffer.from(argument);
}
