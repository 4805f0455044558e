import { CircletError, type RawClient, type ReadResult, type WriteResult } from '@circlet/client/index.ts';
import type { Command } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { Failure, explaining, usageFailure } from '../output/failure.ts';
import { plural } from '../output/human.ts';
import { sayWarning } from '../output/terminal.ts';
import { type AtomicOption, addAtomicOption } from '../support/atomic-option.ts';
import { argumentOrFile } from '../support/input.ts';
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
import { sendWrite } from '../support/send-write.ts';
import { SIBLING_ROUNDS_MAX } from '../support/client-results.ts';
import { checkedName } from '../support/name-checks.ts';
import { mentionOtherKey } from '../support/other-kind.ts';
import { withRetry } from '../support/with-retry.ts';
import {
  addIdempotencyOptions,
  repeatHintOf,
  type Idempotency,
  type IdempotencyOptions,
  idempotencyOf,
} from '../support/idempotency-options.ts';
import { printWriteResult } from '../output/write-result.ts';

interface Options extends GlobalOptions, QuorumOptions, IdempotencyOptions, AtomicOption {
  readonly file?: string;
  readonly contentType?: string;
  readonly meta?: Readonly<Record<string, string>>;
  readonly context?: string | undefined;
  readonly replace?: boolean;
  readonly ifAbsent?: boolean;
  readonly ifMatch?: string;
  readonly ttl?: number;
  readonly keepTtl?: boolean;
  readonly retryFor: number;
}

export function addPut(program: Command): void {
  const command = program
    .command('put')
    .summary('write a value')
    .description(
      'Write a value: the VALUE argument (after -- when it begins with a dash), --file, or - for stdin. ' +
        'Without --replace or --context, the value becomes a sibling of any existing value. ' +
        'With --atomic it replaces the value, and the conditions are compare-and-set.',
    )
    .argument('<bucket>')
    .argument('<key>')
    .argument('[value]')
    .option('--file <file>', 'read the value from a file')
    .option(
      '--content-type <type>',
      'content type of the value (default: application/octet-stream)',
      parseHeaderText,
    )
    .option('--meta <name=value>', 'metadata to store with the value; repeatable', parseMeta)
    .option(
      '--ttl <duration>',
      'expire the value after this time: 90s, 15m, 24h, 30d; 0s keeps it for ever',
      parseTtl,
    )
    .option('--keep-ttl', "keep the key's present expiry; --ttl then applies only if it has none")
    .option('--replace', 'read the key first, and replace all values that the read finds')
    .option(
      '--context <token>',
      'replace the values that this context covers (from get or put with -o json)',
      parseHeaderText,
    )
    .option('--if-absent', 'with --atomic: only if the key has no value')
    .option(
      '--if-match <etag>',
      'with --atomic: only if the key has this ETag or revision=N; with --context: a check of the ETag',
      parseEtag,
    );
  addAtomicOption(command);
  addIdempotencyOptions(command);
  addQuorumOptions(command);
  addRetryOption(command, '0s');
  command.action(async (bucket: string, key: string, value: string | undefined) => {
    process.exitCode = await put(bucket, key, value, command.optsWithGlobals<Options>());
  });
}

/** The coordinator's own text gives advice for HTTP. */
const SIBLING_WARNING =
  'sibling: the value was stored beside another value or a delete. To overwrite, use --replace';

interface Put {
  readonly bucket: string;
  readonly key: string;
  readonly value: Buffer;
}

type Written = WriteResult & Pick<Idempotency, 'idempotencyKey'>;

async function put(
  bucket: string,
  key: string,
  argument: string | undefined,
  options: Options,
): Promise<ExitCode> {
  checkedName(bucket, key);
  checkOptions(options);
  const value = await argumentOrFile('value', argument, options.file);
  const client = clientFrom(options);
  const written = await (options.replace === true && options.atomic !== true ? replace : write)(
    client,
    { bucket, key, value },
    options,
  );
  if (written.warning !== undefined) sayWarning(written.warning.replace(/^sibling: [^;]*/, SIBLING_WARNING));
  if (options.o === 'json') await printWriteResult(bucket, key, written, written.idempotencyKey);
  // A context or an ETag comes from a key of this kind, so the user meant that one.
  if (options.context === undefined && options.ifMatch === undefined)
    await mentionOtherKey(client, bucket, key, options, 'write');
  return EXIT.ok;
}

function checkOptions(options: Options): void {
  const conflict = options.replace === true ? conflictWithReplace(options) : undefined;
  if (conflict !== undefined) throw usageFailure(`--replace cannot be combined with ${conflict}. Give one.`);
  if (options.ifAbsent === true && options.ifMatch !== undefined) {
    throw usageFailure('--if-absent and --if-match exclude each other. Give one.');
  }
  if (options.atomic !== true && options.ifAbsent === true) throw needsAtomic('--if-absent');
  if (options.atomic !== true && options.ifMatch !== undefined && options.context === undefined)
    throw needsAtomic('--if-match without --context');
  idempotencyOf(options);
}

function needsAtomic(condition: string): Failure {
  return usageFailure(`${condition} needs --atomic, because two writers of an ordinary key could both pass.`);
}

function conflictWithReplace({ context, ifAbsent, ifMatch, idempotencyKey }: Options): string | undefined {
  if (context !== undefined) return '--context, which replaces only the values that the context covers';
  if (ifAbsent === true) return '--if-absent, which replaces nothing';
  if (ifMatch !== undefined) return '--if-match, which replaces only the value that it names';
  if (typeof idempotencyKey === 'string')
    return '--idempotency-key: each run reads a new context, so a second run is a different write';
  return undefined;
}

/** A context covers only the siblings that fit one response, so this reads and writes until a read has shown them all. */
async function replace(client: RawClient, entry: Put, options: Options): Promise<Written> {
  const { bucket, key } = entry;
  let remaining = 0;
  const partialText = (): string =>
    `${bucket}/${key} has the new value, but ${plural(remaining, 'older value')} may remain. Run it again.`;
  for (let round = 0; round < SIBLING_ROUNDS_MAX; round++) {
    try {
      const read = withRetry(async () => await readToReplace(client, entry), options.retryFor);
      const found = await explaining(`read ${bucket}/${key} to replace it`, read);
      if (found.siblings.length > 0 && found.context === undefined)
        throw new Failure(
          `cannot replace ${bucket}/${key}: the read returned no context. Nothing was written.`,
          EXIT.failure,
        );
      const written = await write(client, entry, { ...options, context: found.context });
      remaining = found.omitted;
      if (remaining === 0) return written;
    } catch (error) {
      if (round === 0 || !(error instanceof Failure)) throw error;
      // Exit codes other than 5 promise that nothing was written.
      throw new Failure(`${partialText()} The last step failed: ${error.message}`, EXIT.unavailable);
    }
  }
  throw new Failure(partialText(), EXIT.unavailable);
}

/** Settles for one owner if the others are down. A value that only those have becomes a sibling. */
async function readToReplace(client: RawClient, { bucket, key }: Put): Promise<ReadResult> {
  try {
    return await client.get(bucket, key);
  } catch (error) {
    const problem = error instanceof CircletError ? error.problem : undefined;
    const areDown = problem?.ownersDown === true || problem?.reason === 'lww_owners_down';
    if (!areDown || !problem.got) throw error;
    return await client.get(bucket, key, { r: 1 });
  }
}

async function write(client: RawClient, { bucket, key, value }: Put, options: Options): Promise<Written> {
  const action = `write ${bucket}/${key}`;
  const idempotency = idempotencyOf(options);
  const { idempotencyKey } = idempotency;
  const repeatHint =
    options.replace === true
      ? 'Running it again replaces whatever the key holds at that time.'
      : repeatHintOf(idempotency, 'write', options.atomic);
  const { atomic, contentType, meta, context, ifAbsent, ifMatch, ttl, keepTtl, retryFor } = options;
  const putOptions = {
    atomic,
    contentType,
    meta,
    context,
    ifAbsent,
    ifMatch,
    ttlSeconds: ttl,
    keepTtl,
    ...idempotency,
  };
  const send = async (): Promise<WriteResult> => await client.put(bucket, key, value, putOptions);
  return { ...(await sendWrite(send, { action, idempotencyKey, repeatHint, retryFor })), idempotencyKey };
}
