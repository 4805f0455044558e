import type { KeyPage, RawClient } from '@circlet/client/index.ts';
import { type Command, Option } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { explaining } from '../output/failure.ts';
import { plural } from '../output/human.ts';
import { addRetryOption, type GlobalOptions, type QuorumOptions } from './settings.ts';
import { sayWarning, stdoutIsClosed } from '../output/terminal.ts';
import { patiently } from './with-retry.ts';

/** What `ls` and `export` have in common: all pages of a bucket, one after the other. */
export interface PagesOptions extends GlobalOptions, Pick<QuorumOptions, 'r'> {
  readonly prefix?: string;
  readonly retryFor: number;
}

export function addPagesOptions(command: Command, rDefault: 'one' | 'quorum' = 'one'): void {
  command
    .option('--prefix <text>', 'only keys that begin with it')
    .addOption(
      new Option('--r <n>', `owners of each key that are asked (default: ${rDefault})`).argParser(
        (text) => text,
      ),
    );
  addRetryOption(command, '30s');
}

/** Reads all pages, or until the reader of stdout has gone. Returns the number of vnodes whose keys may be missing. */
export async function eachPage(
  client: RawClient,
  bucket: string,
  { prefix, retryFor }: PagesOptions,
  values: boolean,
  take: (page: KeyPage) => Promise<void>,
): Promise<number> {
  let cursor: string | undefined;
  const missing = new Set<number>();
  do {
    const attempt = async () => await client.keyPage(bucket, { prefix, cursor, values });
    const page = await explaining(`list the keys of ${bucket}`, patiently(attempt, retryFor));
    for (const vnode of page.missing) missing.add(vnode);
    await take(page);
    ({ cursor } = page);
  } while (cursor !== undefined && !stdoutIsClosed());
  return missing.size;
}

export function exitFor(missing: number): ExitCode {
  if (missing === 0) return EXIT.ok;
  sayWarning(
    `too few owners of ${plural(missing, 'vnode')} could be asked, so keys may be missing. Run it again when all pods are there.`,
  );
  return EXIT.unavailable;
}
