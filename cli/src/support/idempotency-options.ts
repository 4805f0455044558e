import { randomUUID } from 'node:crypto';
import { type Command, InvalidArgumentError } from 'commander';
import { usageFailure } from '../output/failure.ts';
import { addIdempotencyOption } from './settings.ts';
import { shellWord } from '../output/shell.ts';

/** The options of `put` and `delete` that make all attempts at a write one write. */
export interface WriteNameOptions {
  /** False with `--no-idempotency-key`. */
  readonly idempotencyKey?: string | false;
  readonly sequence?: number;
}

export interface WriteName {
  readonly idempotencyKey: string | undefined;
  readonly sequence: number | undefined;
}

export function addWriteNameOptions(command: Command): void {
  addIdempotencyOption(command);
  command
    .option(
      '--sequence <number>',
      'number of this write among those of the writer that --idempotency-key names',
      parseSequence,
    )
    .option(
      '--no-idempotency-key',
      'send none: the key remembers nothing of this write, and a repeat is a second write',
    );
}

export function writeNameOf({ idempotencyKey, sequence }: WriteNameOptions): WriteName {
  if (sequence !== undefined && typeof idempotencyKey !== 'string')
    throw usageFailure('--sequence needs --idempotency-key: it names the writer whose writes are numbered.');
  return {
    idempotencyKey: idempotencyKey === false ? undefined : (idempotencyKey ?? randomUUID()),
    sequence,
  };
}

/** How to repeat a write whose outcome is unknown. */
export function repeatHintOf({ idempotencyKey, sequence }: WriteName, what: 'write' | 'delete'): string {
  if (idempotencyKey === undefined)
    return `Read the key to find out: without an idempotency key, running it again is a second ${what}.`;
  const numbered = sequence === undefined ? '' : ` --sequence ${sequence}`;
  // As a word of its own, a key that begins with a dash could be read as an option.
  const separator = idempotencyKey.startsWith('-') ? '=' : ' ';
  return `Run it again with --idempotency-key${separator}${shellWord(idempotencyKey)}${numbered}: however often that is, it stays one ${what}.`;
}

function parseSequence(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError('It is a whole number of up to 15 digits.');
  return Number(text);
}
