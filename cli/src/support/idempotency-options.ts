import { randomUUID } from 'node:crypto';
import { type Command, InvalidArgumentError } from 'commander';
import { usageFailure } from '../output/failure.ts';
import { addIdempotencyOption } from './settings.ts';
import { shellWord } from '../output/shell.ts';

/** The options that make a write idempotent. */
export interface IdempotencyOptions {
  /** False with `--no-idempotency-key`. */
  readonly idempotencyKey?: string | false;
  readonly sequence?: number;
}

export interface Idempotency {
  readonly idempotencyKey: string | undefined;
  readonly sequence: number | undefined;
}

export function addIdempotencyOptions(command: Command): void {
  addIdempotencyOption(command);
  command
    .option(
      '--sequence <number>',
      'sequence number of this write; --idempotency-key then identifies the writer',
      parseSequence,
    )
    .option('--no-idempotency-key', 'send no idempotency key, so that a repeat is a second write');
}

export function idempotencyOf({ idempotencyKey, sequence }: IdempotencyOptions): Idempotency {
  if (sequence !== undefined && typeof idempotencyKey !== 'string')
    throw usageFailure(
      '--sequence needs --idempotency-key, which identifies the writer whose writes are numbered.',
    );
  return {
    idempotencyKey: idempotencyKey === false ? undefined : (idempotencyKey ?? randomUUID()),
    sequence,
  };
}

/** Returns advice on how to repeat a write whose outcome is unknown. */
export function repeatHintOf(
  { idempotencyKey, sequence }: Idempotency,
  operation: 'write' | 'delete',
  isAtomic = false,
): string {
  if (idempotencyKey === undefined)
    return `A read does not rule that out. Without an idempotency key, running it again is a second ${operation}.`;
  const numbered = sequence === undefined ? '' : ` --sequence ${sequence}`;
  // As a word of its own, a key that begins with a dash could be read as an option.
  const separator = idempotencyKey.startsWith('-') ? '=' : ' ';
  return `Run it again${isAtomic ? ' within ten minutes' : ''} with --idempotency-key${separator}${shellWord(idempotencyKey)}${numbered}: all repeats count as one ${operation}.`;
}

function parseSequence(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError('Give a whole number of up to 15 digits.');
  return Number(text);
}
