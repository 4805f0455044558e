import { asCircletError } from '@circlet/client/errors.ts';
import { CircletError, connect, type Lock, type RawClient } from '@circlet/client/index.ts';
import { onAbort } from '@circlet/client/transport/abort.ts';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { formatDuration, parseDuration } from '../output/duration.ts';
import { EXIT } from '../output/exit-codes.ts';
import { explain, Failure, fileFailure, reasonOf, usageFailure } from '../output/failure.ts';
import { sayError, sayWarning } from '../output/terminal.ts';
import { checkedName } from '../support/name-checks.ts';
import { ProcessGroup } from '../support/process-group.ts';
import { type GlobalOptions, tokenFrom, URL_DEFAULT } from '../support/settings.ts';
import { onFirstSignal, type StopHandler } from '../support/signals.ts';

interface Options extends GlobalOptions {
  /** In seconds. */
  readonly ttl: number;
  readonly wait?: number;
}

/** The client reports a loss when a tenth of the lease is left. The command gets half of that to end by itself. */
const GRACE_SHARE = 1 / 20;
const GRACE_MS_MAX = 10_000;

const QUIET_MS = 1_000;

const USAGE = 'circlet lock BUCKET KEY -- COMMAND...';

/** SIGINT and SIGTERM come through `onFirstSignal`. */
const FORWARDED = ['SIGHUP', 'SIGQUIT', 'SIGUSR1', 'SIGUSR2', 'SIGWINCH'] as const;

export function addLock(program: Command): void {
  const command = program
    .command('lock')
    .summary('run a command while holding a lock')
    .usage('[options] <bucket> <key> -- <command...>')
    .showHelpAfterError(`Usage: ${USAGE} (the -- is needed)`)
    .description(
      'Wait for the lock, run the command with the fencing token in CIRCLET_FENCING_TOKEN, release the lock, and exit as the command did. ' +
        'If the lock is lost, the command and its children get SIGTERM, and SIGKILL before the lease ends.',
    )
    .argument('<bucket>')
    .argument('<key>')
    .argument('<command...>', 'a program and its arguments; no shell is involved')
    .addOption(
      new Option('--ttl <duration>', 'the lease, which is renewed while the command runs')
        .argParser(parseLease)
        .default(15, '15s'),
    )
    .option('--wait <duration>', 'exit with 7 after this long; 0s tries once (default: no limit)', parseWait);
  command.action(async (bucket: string, key: string, words: string[]) => {
    checkSeparator(program, words);
    process.exitCode = await lock(bucket, key, words, command.optsWithGlobals<Options>());
  });
}

/** Commander drops the `--`, so without a key it would take the program for the key, and run the first argument. */
function checkSeparator(program: Command, words: readonly string[]): void {
  const { rawArgs } = program as Command & { readonly rawArgs: readonly string[] };
  const at = rawArgs.indexOf('--');
  if (at === -1) throw usageFailure(`-- is needed before the command: ${USAGE}`);
  if (rawArgs.length - at - 1 !== words.length)
    throw usageFailure(`give exactly a bucket and a key before --: ${USAGE}`);
}

async function lock(
  bucket: string,
  key: string,
  words: readonly string[],
  options: Options,
): Promise<number> {
  const name = checkedName(bucket, key);
  if (words[0] === '') throw usageFailure('the command is empty. Give a program after --.');
  // This reports an unreadable file now. The client reads it for each request, because a lock can outlast a token.
  tokenFrom(options);
  const { url = URL_DEFAULT, timeout: timeoutMs, ttl: ttlSeconds, wait: waitMs } = options;
  const client = connect({ url, timeoutMs, token: () => tokenFrom(options) });
  const waiting = new AbortController();
  onFirstSignal((exit) => waiting.abort(exit));
  const { signal } = waiting;
  let code: number | undefined;
  let endNotice: (() => void) | undefined;
  try {
    const locks = client.atomic(bucket);
    // The client would wait through an outage, and so for ever at a wrong URL.
    if (waitMs === undefined) await locks.has(key, { signal });
    const graceMs = Math.min(GRACE_MS_MAX, ttlSeconds * 1_000 * GRACE_SHARE);
    endNotice = noticeOfWait(client.raw, bucket, key);
    const work = async (held: Lock): Promise<number> => {
      endNotice?.();
      signal.throwIfAborted();
      return (code = await run(words, held, graceMs));
    };
    return await locks.withLock(key, work, { ttlSeconds, waitMs, signal });
  } catch (error) {
    if (signal.aborted) return signal.reason as number;
    if (!(error instanceof CircletError)) throw error;
    if (error.code === 'lock_held')
      throw new Failure(
        `${name} is still locked after ${formatDuration(waitMs ?? 0)}. The command was not run.`,
        EXIT.precondition,
      );
    if (error.code !== 'lock_lost') throw explain(`lock ${name}`, error);
    const cause = error.cause instanceof CircletError ? ` The last error was: ${reasonOf(error.cause)}.` : '';
    const ending = code === undefined ? 'The command was not run.' : `The command ended with ${code}.`;
    throw new Failure(
      `lost the lock ${name}: ${error.message.replace(/^.* is lost: /, '')}${cause} ${ending}`,
      EXIT.lockLost,
    );
  } finally {
    endNotice?.();
  }
}

/** Says after a moment that the command waits, and whether waiting can help. Returns the function that cancels this. */
function noticeOfWait(raw: RawClient, bucket: string, key: string): () => void {
  const name = checkedName(bucket, key);
  const ended = new AbortController();
  const { signal } = ended;
  const tell = async (): Promise<void> => {
    sayWarning(`waiting for the lock ${name}.`);
    try {
      const [held] = (await raw.get(bucket, key, { atomic: true, signal })).siblings;
      if (held !== undefined && held.ttlSeconds === undefined)
        sayWarning(
          `${name} has no TTL, so it never frees itself. The wait lasts until someone deletes the key.`,
        );
    } catch (error) {
      if (!signal.aborted) sayWarning(`cannot read ${name}: ${reasonOf(asCircletError(error))}.`);
    }
  };
  const timer = setTimeout(() => void tell(), QUIET_MS);
  return () => {
    clearTimeout(timer);
    ended.abort();
  };
}

async function run(words: readonly string[], { token, signal }: Lock, graceMs: number): Promise<number> {
  // The handlers come first, because the command may run before `start` returns.
  let running: ProcessGroup | undefined;
  let wasAskedToEnd = false;
  const forward = (name: NodeJS.Signals): void => {
    wasAskedToEnd ||= /INT|TERM|HUP|QUIT/.test(name);
    running?.signal(name);
  };
  const onStop: StopHandler = (exit) => {
    onFirstSignal(onStop);
    forward(exit === EXIT.interrupted ? 'SIGINT' : 'SIGTERM');
  };
  onFirstSignal(onStop);
  for (const name of FORWARDED) process.on(name, forward);
  // Ctrl-Z would stop the renewals, but not the command.
  process.on('SIGTSTP', () => undefined);

  const env = { ...process.env, CIRCLET_FENCING_TOKEN: String(token) };
  const started = await ProcessGroup.start(words, env).catch((error: NodeJS.ErrnoException) => error);
  if (started instanceof Error) {
    sayError(fileFailure(`run ${words[0]}`, started).message);
    return started.code === 'ENOENT' ? 127 : 126;
  }
  using group = (running = started);

  let stopped: Promise<void> | undefined;
  const unsubscribe = onAbort(signal, () => (stopped = group.stop(graceMs)));
  const code = await group.exited;
  unsubscribe();
  // A shell ends at a signal without waiting for its children, which must not overlap with the next owner.
  await (stopped ?? (wasAskedToEnd ? group.stop(graceMs) : undefined));
  return code;
}

function parseLease(text: string): number {
  const seconds = (parseDuration(text) ?? 0) / 1_000;
  if (!Number.isInteger(seconds) || seconds < 1 || seconds > 86_400)
    throw new InvalidArgumentError('Give whole seconds from 1s to 24h, with a unit.');
  return seconds;
}

function parseWait(text: string): number {
  const ms = parseDuration(text);
  if (ms === undefined) throw new InvalidArgumentError('Give a duration with its unit, such as 0s or 5m.');
  return ms;
}
