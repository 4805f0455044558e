import { type Command, InvalidArgumentError } from 'commander';
import { parseDuration } from '../output/duration.ts';
import { RIGHTS } from './new-token.ts';

export interface TokenOptions {
  readonly bucket: readonly string[];
  readonly may: readonly string[];
  /** The lifetime in milliseconds, which is infinite for "never". */
  readonly expires?: number;
}

export function addTokenOptions(command: Command): void {
  command
    .requiredOption(
      '--bucket <name>',
      "bucket to grant access to, a prefix followed by *, or '*' for all; required and repeatable",
      collect,
    )
    .option('--may <rights>', `any of ${RIGHTS.join(',')}`, parseRights, ['read', 'write'])
    .option('--expires <duration>', 'lifetime of the token, such as 90d (default: never)', parseLifetime);
}

export function parseLifetime(text: string): number {
  if (text === 'never') return Number.POSITIVE_INFINITY;
  const ms = parseDuration(text);
  if (ms === undefined || ms < 1_000 || ms > 36_500 * 86_400_000)
    throw new InvalidArgumentError('Give a duration from 1s to 36500d, such as 90d, or "never".');
  return ms;
}

function collect(bucket: string, previous: readonly string[] = []): readonly string[] {
  if (bucket === '') throw new InvalidArgumentError("Give a bucket's name, or '*' for all.");
  return [...previous, bucket];
}

function parseRights(text: string): readonly string[] {
  const rights = text.split(',');
  if (!rights.every((right) => RIGHTS.includes(right)))
    throw new InvalidArgumentError(`Give one or more of ${RIGHTS.join(',')}.`);
  return rights;
}
