import type { Circlet } from 'circlet/client';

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
