import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { withoutCookie } from '@circlet/shared/api/busiest.ts';
import type { CircletError } from '@circlet/client/index.ts';
import { BATCH_OPERATIONS_MAX } from '@circlet/client/limits.ts';
import { type Command, Option } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { Failure, explain, usageFailure } from '../output/failure.ts';
import { formatCount, plural } from '../output/human.ts';
import { EXISTS, LOCKED } from '../import/atomic-sender.ts';
import { AutoBatching } from '../import/auto-batching.ts';
import { Destinations } from '../import/destinations.ts';
import { checkMayRestore, type RestoredProperties, restoreProperties } from '../import/properties.ts';
import { showProgress } from '../import/report/display.ts';
import { ErrorsFile, errorEntry } from '../import/report/errors-file.ts';
import type { PropertiesLine } from '../import/read/export-line.ts';
import { exportReader } from '../import/read/export-reader.ts';
import { BATCH_WEIGHT, type Chunk, type Ending, Importer } from '../import/importer.ts';
import { type Input, type InputOptions, addInputOptions } from '../import/read/input.ts';
import { type AnyRecord, asAtomic, InputError } from '../import/read/record.ts';
import { formatReport, reportOf } from '../import/report/report.ts';
import { resumeCommand } from '../import/resume.ts';
import { type SenderOptions, SUPERSEDED } from '../import/sender.ts';
import { Tally } from '../import/report/tally.ts';
import { Warnings } from '../import/report/warnings.ts';
import {
  type GlobalOptions,
  type QuorumOptions,
  addQuorumOptions,
  addRetryOption,
  callOptionsFrom,
  clientFrom,
  wholeNumber,
} from '../support/settings.ts';
import { onFirstSignal } from '../support/signals.ts';
import { say, sayError, sayWarning, writeData, writeJson } from '../output/terminal.ts';
import {
  addAtomicOption,
  ATOMIC_BUCKET_BYTES_MAX,
  type AtomicOption,
  mayHaveAtomicKeys,
} from '../support/atomic-option.ts';
import { checkedBucket } from '../support/name-checks.ts';

interface Options extends GlobalOptions, QuorumOptions, InputOptions, AtomicOption {
  readonly all?: boolean;
  readonly concurrency?: number;
  readonly batch?: number;
  readonly ifAbsent?: boolean;
  readonly replace?: boolean;
  readonly restartTtls?: boolean;
  readonly errors?: string;
  readonly skip: number;
  readonly retryFor: number;
}

const CONCURRENCY_DEFAULT = 64;
const BATCH_CONCURRENCY_DEFAULT = CONCURRENCY_DEFAULT / BATCH_WEIGHT;

export function addImport(program: Command): void {
  const command = program
    .command('import')
    .summary('store the records of a file')
    .description(
      'Store the records of a JSON or CSV file (- for stdin), each under the key that --key names. Without --key, ' +
        'the file is a JSON object of keys and values, or one that "circlet export" wrote. Run it again after an ' +
        'interruption or a failure: with the same token, no record is stored twice. A key that has a value, even an equal one, gets a sibling, unless ' +
        '--replace is given. An atomic key that has another value fails instead.',
    )
    .usage('[options] <bucket> <file>\n       circlet import [options] --all <file>')
    .argument('[bucket]')
    .argument('[file]')
    .addOption(
      new Option(
        '--all',
        'restore every bucket and its properties from a file of "circlet export --all"',
      ).conflicts(['key', 'value', 'records', 'atomic']),
    );
  addInputOptions(command);
  command
    .addOption(
      number(
        '--concurrency <n>',
        `concurrent requests, of one record each without --batch (default: ${CONCURRENCY_DEFAULT}; of batches, ${BATCH_CONCURRENCY_DEFAULT})`,
        1,
        1024,
      ),
    )
    .addOption(
      number(
        '--batch <n>',
        'records per request (default: up to 100; with --concurrency, 1)',
        2,
        BATCH_OPERATIONS_MAX,
      ),
    )
    .option('--replace', 'replace what a key holds instead of adding a sibling; also restores deleted keys')
    .option('--if-absent', 'skip keys that already have another value, and count them')
    .option('--restart-ttls', 'count the TTLs of an export from now; also stores values that have expired')
    .option('--errors <file>', 'write the failed records to a file, as NDJSON')
    .addOption(
      number(
        '--skip <n>',
        'skip the first n records, which are known to be stored',
        0,
        Number.MAX_SAFE_INTEGER,
      ).default(0),
    );
  addAtomicOption(command, 'store the records as atomic keys');
  addQuorumOptions(command);
  addRetryOption(command, '120s');
  command.action(async (first: string | undefined, second: string | undefined) => {
    const options = command.optsWithGlobals<Options>();
    if (options.all === true && second !== undefined)
      throw usageFailure('--all takes only a file, whose lines name their buckets.');
    const [bucket, file] = options.all === true ? ['', first] : [first, second];
    if (bucket === undefined || file === undefined)
      throw usageFailure(
        `missing required argument '${bucket === undefined ? 'bucket' : 'file'}' (see --help)`,
      );
    process.exitCode = await runImport(bucket, file, options);
  });
}

function number(flags: string, description: string, min: number, max: number): Option {
  return new Option(flags, description).argParser(wholeNumber(min, max));
}

/** How many failures are printed on stderr. The rest appear only in the counts and in the `--errors` file. */
const FAILURES_PRINTED = 5;

/** `bucket` is empty with `--all`. */
async function runImport(bucket: string, path: string, options: Options): Promise<ExitCode> {
  check(bucket, path, options);
  const isAll = options.all === true;
  const withProperties = new Map<string, PropertiesLine>();
  const unchecked: PropertiesLine[] = [];
  const onProperties = (line: PropertiesLine): void => {
    withProperties.set(line.bucket, line);
    unchecked.push(line);
  };
  const reader = exportReader(isAll ? onProperties : undefined);
  // Loaded on first use, so that the other commands start without the parsers.
  const { readInput } = await import('../import/read/read-input.ts');
  const input = await readInput(path, isAll ? { ...options, format: 'ndjson' } : options, reader).catch(
    (error: unknown) => {
      throw error instanceof InputError ? unreadable(path, error) : error;
    },
  );
  await using errorsFile =
    options.errors === undefined
      ? undefined
      : await ErrorsFile.open(options.errors, { append: options.skip > 0 });
  const { client, importer, tally, warnings, stop } = importerFor(bucket, options, errorsFile);
  let exitWhenStopped: ExitCode = EXIT.interrupted;
  onFirstSignal((exit) => {
    exitWhenStopped = exit;
    say('Stopping: waiting for requests in flight. Press Ctrl-C again to quit at once.');
    stop.abort();
  });

  const restoring = { mode: modeOf(options), retryForMs: options.retryFor, stop: stop.signal };
  // An export has its properties before its keys, so this fails before any key is sent.
  const checkRights = (): Promise<void> => checkMayRestore(client, unchecked.splice(0), restoring);
  const startedMs = performance.now();
  const display = showProgress(() => ({ ...progressOf(tally), totalBytes: input.totalBytes }));
  const ending = await importer
    .run(chunksOf(input, importer.halted, errorsFile, options, checkRights))
    .catch((error: unknown) => {
      if (error instanceof InputError) return { kind: 'unreadable' as const, error };
      throw error;
    })
    .finally(() => display.stop());
  const elapsedMs = performance.now() - startedMs;
  const isFinished = ending.kind === 'finished';
  const properties =
    isAll && isFinished
      ? await restoreProperties(client, [...withProperties.values()], restoring)
      : undefined;
  const summary = input.summary();
  for (const note of summary.notes) say(`${note}.`);
  const warningTexts = [
    ...summary.warnings.map((text) => `${text}.`),
    ...(await warnings.all(isFinished, withProperties.size > 0)),
  ];
  for (const warning of warningTexts) sayWarning(warning);
  if (ending.kind !== 'unreadable' || tally.read > 0) {
    const { unsettled, settledUpTo } = importer;
    const facts = {
      bucket: isAll ? null : bucket,
      source: path,
      ending: ending.kind,
      tally,
      unsettled,
      settledUpTo,
      elapsedMs,
    };
    const report = reportOf({ ...facts, ifAbsent: options.ifAbsent === true });
    if (options.o === 'json')
      await writeJson({ ...report, properties, input: summary, warnings: warningTexts });
    else await writeData(formatReport(report, options));
  }
  // An import that stopped early without a failed record leaves an earlier errors file in place.
  if (isFinished || tally.failed > 0) await errorsFile?.commit();
  if (ending.kind === 'unreadable') throw unreadable(path, ending.error);
  if (properties === undefined) return conclude(ending, tally, importer, path, exitWhenStopped);
  const isCutShort = reportProperties(properties) < withProperties.size && stop.signal.aborted;
  const exit = conclude(isCutShort ? { kind: 'stopped' } : ending, tally, importer, path, exitWhenStopped);
  return exit === EXIT.ok && properties.failures.length > 0 ? EXIT.failure : exit;
}

/** Returns the number of buckets that were dealt with. */
function reportProperties({ stored, kept, failures }: RestoredProperties): number {
  say(
    `Restored the properties of ${plural(stored, 'bucket')}${kept > 0 ? `; ${formatCount(kept)} kept their own` : ''}.`,
  );
  for (const failure of failures) sayError(failure);
  return stored + kept + failures.length;
}

function modeOf({ replace, ifAbsent }: Options): SenderOptions['mode'] {
  return replace === true ? 'replace' : ifAbsent === true ? 'ifAbsent' : 'add';
}

function importerFor(bucket: string, options: Options, errorsFile: ErrorsFile | undefined) {
  const client = clientFrom(options);
  const tally = new Tally();
  const stop = new AbortController();
  const mode = modeOf(options);
  const isBatched = options.batch !== undefined;
  // Whoever limits the requests means to limit the load, which batches would multiply.
  const auto = isBatched || options.concurrency !== undefined ? undefined : new AutoBatching();
  const isValueAlone = /^\/?key$/.test(options.key ?? '') && /^\/?value$/.test(options.value ?? '');
  const destinations = new Destinations(client, {
    bucket,
    mode,
    isBatched,
    auto,
    atomicClient: clientFrom(options, { autoBatch: true }),
    quorum: callOptionsFrom(options),
  });
  const { restartTtls = false } = options;
  const warnings = new Warnings({
    client,
    destinations,
    tally,
    isAdding: mode === 'add',
    isValueAlone,
    restartTtls,
  });
  const importer = new Importer({
    bucket,
    skip: options.skip,
    concurrency: options.concurrency ?? (isBatched ? BATCH_CONCURRENCY_DEFAULT : CONCURRENCY_DEFAULT),
    batch: options.batch ?? auto?.records ?? 1,
    auto,
    restartTtls,
    inOrder: mode !== 'add' || auto !== undefined,
    retryForMs: options.retryFor,
    send: destinations.send,
    tally,
    stop: stop.signal,
    onStored: (record) => warnings.onStored(record),
    onFailed: (record, error) => {
      warnings.onFailed(record);
      errorsFile?.add(errorEntry(record, error));
      if (tally.failed <= FAILURES_PRINTED) printFailure(record, error);
      if (tally.failed === FAILURES_PRINTED && options.errors === undefined) {
        say('Further failures are only counted; --errors FILE keeps them all.');
      }
    },
  });
  return { client, importer, tally, warnings, stop };
}

/** Reads no faster than the errors file is written, and stops when that fails. */
async function* chunksOf(
  input: Input,
  halted: AbortSignal,
  errorsFile: ErrorsFile | undefined,
  { atomic }: AtomicOption,
  beforeChunk: () => Promise<void>,
): AsyncGenerator<Chunk> {
  for await (const chunk of input.chunks(halted)) {
    await beforeChunk();
    yield atomic === true ? { ...chunk, records: chunk.records.map(asAtomic) } : chunk;
    await errorsFile?.flush();
  }
}

function unreadable(path: string, error: InputError): Failure {
  return new Failure(`cannot import ${path}: ${error.message}.`, EXIT.failure);
}

function check(bucket: string, path: string, options: Options): void {
  const { all, atomic, ifAbsent, replace, errors, format = 'ndjson' } = options;
  if (all !== true) checkedBucket(bucket);
  else if (format !== 'ndjson')
    throw usageFailure('--all reads an export, which is NDJSON. Leave out --format.');
  if (atomic === true && !mayHaveAtomicKeys(bucket))
    throw usageFailure(`the name of a bucket with atomic keys has at most ${ATOMIC_BUCKET_BYTES_MAX} bytes.`);
  if (replace === true && ifAbsent === true)
    throw usageFailure('--replace and --if-absent exclude each other. Give one.');
  if (errors !== undefined && path !== '-' && isSameFile(errors, path)) {
    throw usageFailure('--errors would overwrite the input. Name another file.');
  }
}

/** Compares inodes, because either path may be a link. */
function isSameFile(a: string, b: string): boolean {
  const [left, right] = [a, b].map((path) => statSync(path, { throwIfNoEntry: false }));
  if (left === undefined || right === undefined) return resolve(a) === resolve(b);
  return left.dev === right.dev && left.ino === right.ino;
}

function progressOf({ settled, failed, position, trouble }: Tally) {
  return { settled, failed, position, trouble };
}

function printFailure(record: AnyRecord, error: CircletError | undefined): void {
  const key = record.key === undefined ? '' : ` The key is ${JSON.stringify(withoutCookie(record.key))}.`;
  if (record.kind === 'malformed') sayWarning(`line ${record.line}: ${record.reason}.${key}`);
  else if (error?.code === SUPERSEDED)
    sayWarning(`line ${record.line}: deleted, overwritten or expired since an earlier import.${key}`);
  else if (error !== undefined) sayWarning(explain(`store line ${record.line}`, error).message + key);
}

/** Another run alone helps only with the records whose error may pass. */
function adviceFor(failed: number, { retryable, failures }: Tally): string {
  const tooLarge = failures.get('value_too_large') ?? 0;
  const limit =
    tooLarge === 0
      ? ''
      : ' For a value that is too large, split the record, or store one field of it with --value.';
  if (retryable >= failed)
    return 'Run the import again to retry them: with the same token, no record is stored twice.';
  const them =
    retryable === 0 ? 'them' : `the ${formatCount(failed - retryable)} that cannot be stored as they are,`;
  return `Correct ${them} and run the import again: with the same token, no record is stored twice.${limit}`;
}

function conclude(
  ending: Ending,
  tally: Tally,
  importer: Importer,
  path: string,
  exitWhenStopped: ExitCode,
): ExitCode {
  if (ending.kind === 'finished') {
    if (tally.failed === 0) return EXIT.ok;
    const superseded = tally.failures.get(SUPERSEDED) ?? 0;
    if (superseded > 0) {
      sayError(
        `${plural(superseded, 'record')} of ${path} ${superseded === 1 ? 'was' : 'were'} not stored again: deleted, overwritten or expired since an earlier import. Run it with --if-absent to restore keys that have no value, or with --replace to overwrite newer values too.`,
      );
    }
    const existing = tally.failures.get(EXISTS) ?? 0;
    if (existing > 0) {
      sayError(
        `${plural(existing, 'atomic key')} already had another value. Run it with --replace to overwrite such values, or with --if-absent to keep them.`,
      );
    }
    const locked = tally.failures.get(LOCKED) ?? 0;
    if (locked > 0) {
      sayError(
        `${plural(locked, 'atomic key is', 'atomic keys are')} held as ${locked === 1 ? 'a lock' : 'locks'} now, and no import overwrites a lock. If the data belongs there, stop the programs that take such locks, and run the import again.`,
      );
    }
    const failed = tally.failed - superseded - existing - locked;
    if (failed === 0) return EXIT.failure;
    const advice = adviceFor(failed, tally);
    sayError(
      `${plural(failed, failed < tally.failed ? 'other record' : 'record')} of ${path} failed. ${advice}`,
    );
    return EXIT.failure;
  }
  let exit = exitWhenStopped;
  if (ending.kind === 'stopped') sayError('interrupted.');
  else {
    const failure = explain(`import ${path}`, ending.error);
    sayError(failure.message);
    exit = failure.exit;
  }
  // After a failure, `--skip` would skip the failed record along with the stored ones.
  const skip = tally.failed === 0 ? importer.settledUpTo : undefined;
  const same = path === '-' ? ' (give it the same input)' : '';
  say(`To resume${same}: ${resumeCommand(process.argv.slice(2), skip)}`);
  if (skip !== undefined && skip > 0) say('Without --skip it resends every record, which is also safe.');
  return exit;
}
