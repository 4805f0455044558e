import { isUtf8 } from 'node:buffer';
import { connect, type ReadResult, type WatchStatus } from '@circlet/client/index.ts';
import { watchChanges } from '@circlet/client/watch/changes.ts';
import type { Command } from 'commander';
import { watchForClosedPipe } from '../output/closed-pipe.ts';
import { explaining, reasonOf, usageFailure } from '../output/failure.ts';
import { formatBytes, printable, printableJson } from '../output/human.ts';
import {
  forStdout,
  say,
  sayWarning,
  stderrIsTerminal,
  stdoutIsClosed,
  stdoutIsTerminal,
  writeData,
} from '../output/terminal.ts';
import { type AtomicOption, addAtomicOption } from '../support/atomic-option.ts';
import { bufferOf, onlyValue } from '../support/client-results.ts';
import { checkedBucket, checkedName } from '../support/name-checks.ts';
import { mentionOtherKey, mentionOtherKeys } from '../support/other-kind.ts';
import { addRetryOption, type GlobalOptions, URL_DEFAULT } from '../support/settings.ts';
import { credentialsFrom } from '../support/token-source.ts';
import { withRetry } from '../support/with-retry.ts';
import { documentOf } from './get.ts';

interface Options extends GlobalOptions, AtomicOption {
  readonly prefix?: string;
  readonly retryFor: number;
}

const MISSING: ReadResult = {
  siblings: [],
  omitted: 0,
  context: undefined,
  etag: undefined,
  traceId: undefined,
};

export function addWatch(program: Command): void {
  const command = program
    .command('watch')
    .summary('print the changes of a key, a prefix or a bucket')
    .description(
      'Print the present values and then each change, one per line, until interrupted. ' +
        'Once connected, it reconnects and resumes by itself.',
    )
    .argument('<bucket>')
    .argument('[key]')
    .option('--prefix <text>', 'only keys that begin with this');
  addAtomicOption(command, 'watch the atomic keys instead of the ordinary ones');
  addRetryOption(command, '0s');
  command.action(async (bucket: string, key: string | undefined) => {
    const options = command.optsWithGlobals<Options>();
    if (key !== undefined && options.prefix !== undefined)
      throw usageFailure('A key and --prefix exclude each other. Give one.');
    const name = key === undefined ? checkedBucket(bucket) : checkedName(bucket, key);
    await explaining(
      `watch ${name}`,
      withRetry(() => watch(bucket, key, options), options.retryFor),
    );
  });
}

async function watch(bucket: string, key: string | undefined, options: Options): Promise<void> {
  const { prefix, atomic, o } = options;
  const { raw } = connect({
    url: options.url ?? URL_DEFAULT,
    timeoutMs: options.timeout,
    ...credentialsFrom(options),
    retry: false,
  });
  const mentionOtherKind = (): Promise<void> =>
    key === undefined
      ? mentionOtherKeys(raw, bucket, options, 'watch')
      : mentionOtherKey(raw, bucket, key, options, 'watch');
  using printer = statusPrinter(options, () => void mentionOtherKind());
  using pipe = watchForClosedPipe();
  const range = {
    ...(key === undefined ? { prefix } : { key }),
    atomic,
    signal: pipe.signal,
    onStatus: printer.onStatus,
  };
  for await (const change of watchChanges(raw, bucket, range, async (_, read) => ({ read }))) {
    if (change.type === 'error') {
      sayWarning(`cannot read ${bucket}/${change.key}: ${change.error.message}`);
      continue;
    }
    const read = change.type === 'set' ? change.read : MISSING;
    await writeData(
      o === 'json'
        ? jsonLine({ event: 'change', ...documentOf(bucket, change.key, read) })
        : textLine(change.key, read),
    );
    if (stdoutIsClosed()) return;
    printer.onChange();
  }
}

/** A busy stream is often behind for a moment. A lag that outlasts a heartbeat deserves a warning. */
const LAG_MS_MAX = 5_000;

/** A start that yields nothing for this long would pass for an empty bucket. */
const START_MS_MAX = 2_000;

interface StatusPrinter extends Disposable {
  readonly onStatus: (status: WatchStatus) => void;
  readonly onChange: () => void;
}

/** Marks the end of the present values, and says once when the watch loses or regains touch. */
function statusPrinter({ o, atomic }: Options, onSynced: () => void): StatusPrinter {
  let wasEverSynced = false;
  let hasWarned = false;
  let lagTimer: NodeJS.Timeout | undefined;
  const stopTimer = (): void => {
    clearTimeout(lagTimer);
    lagTimer = undefined;
  };
  const warn = (message: string): void => {
    stopTimer();
    if (!hasWarned) sayWarning(message);
    hasWarned = true;
  };
  const onLag = (): void => warn('the watch is behind, or too few nodes answer. Changes may be late.');
  const onStatus = ({ synced, current, error }: WatchStatus): void => {
    if (synced && !wasEverSynced) {
      wasEverSynced = true;
      stopTimer();
      if (o === 'json') void writeData(jsonLine({ event: 'synced' }));
      else if (stderrIsTerminal())
        say(`Waiting for changes of ${atomic === true ? 'atomic' : 'ordinary'} keys. Ctrl-C ends the watch.`);
      onSynced();
    }
    if (error !== undefined) warn(`the watch is reconnecting: ${reasonOf(error)}.`);
    else if (!current) lagTimer ??= setTimeout(onLag, wasEverSynced ? LAG_MS_MAX : START_MS_MAX);
    else {
      stopTimer();
      if (hasWarned) sayWarning('the watch is current again.');
      hasWarned = false;
    }
  };
  const onChange = (): void => {
    if (!wasEverSynced) lagTimer?.refresh();
  };
  return { onStatus, onChange, [Symbol.dispose]: stopTimer };
}

function jsonLine(document: object): string {
  const json = JSON.stringify(document);
  return `${stdoutIsTerminal() ? printableJson(json) : json}\n`;
}

function textLine(key: string, read: ReadResult): string {
  const only = onlyValue(read);
  const count = read.siblings.length + read.omitted;
  const fields =
    only !== undefined
      ? ['set', key, textOf(bufferOf(only.value))]
      : count === 0
        ? ['delete', key]
        : ['siblings', key, String(count)];
  return `${fields.map((field) => forStdout(field).replaceAll('\t', printable)).join('\t')}\n`;
}

function textOf(value: Buffer): string {
  return value.includes(0) || !isUtf8(value) ? `(binary, ${formatBytes(value.length)})` : value.toString();
}
