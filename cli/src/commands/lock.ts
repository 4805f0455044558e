import { VALUE_BYTES_MAX } from '@circlet/client/atomic/lock-requests.ts';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { runInForeground } from '../lock/foreground.ts';
import { defaultValue } from '../lock/holder-text.ts';
import { keepLock, type Options } from '../lock/keeper.ts';
import { KEEPER } from '../lock/messages.ts';
import { parseDuration } from '../output/duration.ts';
import { usageFailure } from '../output/failure.ts';
import { checkedName } from '../support/name-checks.ts';

const USAGE = 'circlet lock BUCKET KEY -- COMMAND...';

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
    .option(
      '--value <text>',
      'what others see as the holder (default: the program without its arguments, the host and the pid)',
    )
    .option('--wait <duration>', 'exit with 7 after this long; 0s tries once (default: no limit)', parseWait);
  command.action(async (bucket: string, key: string, words: string[]) => {
    checkSeparator(program, words);
    const name = checkedName(bucket, key);
    if (words[0] === '') throw usageFailure('the command is empty. Give a program after --.');
    if (Buffer.byteLength(command.opts<Options>().value ?? '') > VALUE_BYTES_MAX)
      throw usageFailure(`--value may have at most ${VALUE_BYTES_MAX} bytes.`);
    const mark = process.env[KEEPER];
    const options = command.optsWithGlobals<Options>();
    if (mark === undefined) process.exitCode = await runInForeground(name, words, options.tokenFile);
    else await keepLock(bucket, key, mark, { value: defaultValue(words[0] ?? '', process.ppid), ...options });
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
