import { existsSync } from 'node:fs';
import { hostname } from 'node:os';
import { basename } from 'node:path';
import type { LockHolder } from '@circlet/client/index.ts';
import { printable } from '../output/human.ts';

/** Every reader of the bucket sees a lock's value, so it leaves out the arguments, which can hold a password. */
export function defaultValue(program: string, pid: number): string {
  // A whole command line in quotes, or NAME=VALUE, is a common mistake.
  const path = existsSync(program) ? program : program.replace(/[\s=].*/s, '');
  return `${basename(path)} on ${hostname()} (pid ${pid})`;
}

/** Returns a sentence to append to a message. The value is escaped for a log file too, which ends up on a terminal. */
export function heldBy(holder: LockHolder | undefined): string {
  return holder?.value ? ` It is held by "${printable(holder.value)}".` : '';
}
