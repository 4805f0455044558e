import type { Circlet } from '@circlet/client/index.ts';
import { codeOf } from '../options.ts';
import { warn } from '../warn.ts';

/** The clients of the limiters that were created since the last hit, by bucket and settings. */
const created = new Map<string, Circlet[]>();

/**
 * Returns the prefix of a limiter that was given none. It has to be the same on every server, so it consists of the
 * settings and of the limiter's number among those of its client that have the same ones.
 */
export function defaultPrefix(client: Circlet, bucket: string, windowMs: number, limit: unknown): string {
  const settings = `${windowMs}/${typeof limit === 'number' ? limit : 'varying'}`;
  const earlier = created.get(`${bucket}/${settings}`) ?? [];
  created.set(`${bucket}/${settings}`, [...earlier, client]);
  const number = earlier.filter((each) => each === client).length;
  if (number === 0 && earlier.length === 1)
    process.emitWarning(
      'Two rate limiters have the same bucket, window and limit but different Circlet clients, so they count together, as two servers do. To count apart, give them one client, or each a prefix.',
    );
  return `hits/${settings}/${number}:`;
}

/** A limiter that is created again, for each request or after a reload, must find its counters again. */
export function restartNumbering(): void {
  created.clear();
}

const DEFAULT_PREFIX = /^hits\/[^/]+\/[^/]+\/\d+:$/;

/** Returns the results of `defaultPrefix` under which the bucket has counters. */
export async function prefixesInUse(client: Circlet, bucket: string): Promise<string[]> {
  const found: string[] = [];
  let cursor: string | undefined;
  try {
    do {
      const page = await client.raw.keyPage(bucket, {
        atomic: true,
        prefix: 'hits/',
        delimiter: ':',
        cursor,
      });
      if (!page.complete)
        throw new Error(
          'CircletStore cannot find all limiters, because too few replicas responded. Try again.',
        );
      found.push(...page.prefixes.filter((prefix) => DEFAULT_PREFIX.test(prefix)));
      ({ cursor } = page);
    } while (cursor !== undefined);
  } catch (error) {
    // Limiters with the prefix "hits:" are still found, and their scripts never needed this right.
    if (codeOf(error) !== 'forbidden') throw error;
    warn(
      'This CircletStore misses the counters of limiters that have no prefix. Give its token the right "list", or give it and the limiter the same prefix.',
    );
  }
  return found;
}
