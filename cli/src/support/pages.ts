import type { KeyPage, KeyPageOptions } from '@circlet/client/index.ts';
import { pagesOf } from '@circlet/client/list-keys.ts';
import { type Command, Option } from 'commander';
import { EXIT, type ExitCode } from '../output/exit-codes.ts';
import { explaining } from '../output/failure.ts';
import { plural } from '../output/human.ts';
import type { AtomicOption } from './atomic-option.ts';
import { addRetryOption, type GlobalOptions, type QuorumOptions } from './settings.ts';
import { sayWarning, stdoutIsClosed } from '../output/terminal.ts';
import type { PageReader, Patience } from './page-reader.ts';

/** The options of `ls` and `export`, which both page through a bucket. */
export interface PagesOptions extends GlobalOptions, Pick<QuorumOptions, 'r'>, AtomicOption, Patience {
  readonly prefix?: string;
}

/** What only `ls` can ask for. `limit` is the total. */
export type RangeOptions = Pick<KeyPageOptions, 'start' | 'end' | 'reverse' | 'delimiter' | 'limit'>;

export function addPagesOptions(command: Command): void {
  command
    .option('--prefix <text>', 'only keys with this prefix')
    .addOption(
      new Option('--r <n>', 'owners to query for each key (default: quorum)').argParser((text) => text),
    );
  addRetryOption(command, '30s');
}

export function hasteOf(command: Command): Pick<Patience, 'isHasty'> {
  return { isHasty: command.getOptionValueSource('retryFor') === 'default' };
}

/**
 * Reads all pages, or stops when the reader closes stdout. Returns the number of vnodes whose keys may be
 * missing.
 */
export async function eachPage(
  reader: PageReader,
  bucket: string,
  { prefix, start, end, reverse, delimiter, limit: total, atomic }: PagesOptions & RangeOptions,
  values: boolean,
  onPage: (page: KeyPage) => Promise<void>,
): Promise<number> {
  const action = `list the ${atomic === true ? 'atomic ' : ''}keys of ${bucket}`;
  const query = { prefix, start, end, reverse, delimiter, values, atomic };
  const pages = pagesOf(
    (cursor, limit) => explaining(action, reader.read(bucket, { ...query, cursor, limit })),
    total,
  );
  const missing = new Set<number>();
  let isDegraded = false;
  for await (const page of pages) {
    for (const vnode of page.missing) missing.add(vnode);
    isDegraded ||= page.degraded === true;
    await onPage(page);
    if (stdoutIsClosed()) break;
  }
  if (isDegraded && missing.size === 0)
    sayWarning(
      'only a minority of the owners of some keys was reachable, so recent writes may be missing. Use --r quorum to make that an error.',
    );
  return missing.size;
}

export function exitFor(missing: number): ExitCode {
  if (missing === 0) return EXIT.ok;
  sayWarning(
    `too few owners of ${plural(missing, 'vnode')} were reachable, so keys may be missing. Run it again when all nodes are up and none is refilling.`,
  );
  return EXIT.unavailable;
}
