import { CircletError, type KeyRange, type RawClient } from '@circlet/client/index.ts';
import { pagesOf } from '@circlet/client/list-keys.ts';
import { say } from '../output/terminal.ts';
import { type AtomicOption, mayHaveAtomicKeys } from './atomic-option.ts';

/** A command uses either ordinary or atomic keys. These functions tell its user that the other kind exists. */

/** A remark is not worth waiting for, as it would be on the minority side of a partition. */
const PROBE_MS_MAX = 500;

export async function mentionOtherKey(
  client: RawClient,
  bucket: string,
  key: string,
  used: AtomicOption,
  verb: 'read' | 'write' | 'touch' | 'delete' | 'watch',
): Promise<void> {
  const { kind, advice } = otherThan(used);
  if (await hasOtherKey(client, bucket, key, used))
    say(`A separate ${kind} key has this name. To ${verb} that one, ${advice}.`);
}

export async function hasOtherKey(
  client: RawClient,
  bucket: string,
  key: string,
  used: AtomicOption,
): Promise<boolean> {
  return await isConfirmed(
    bucket,
    used,
    async (probe) => (await client.get(bucket, key, probe)).siblings.length > 0,
  );
}

export async function mentionOtherKeys(
  client: RawClient,
  bucket: string,
  used: AtomicOption & KeyRange,
  verb: 'list' | 'watch' | 'delete',
): Promise<void> {
  const { prefix, start, end } = used;
  const exist = await isConfirmed(bucket, used, async (probe) => {
    // A page that covers only deleted keys is empty, but has a cursor.
    const pages = pagesOf((cursor) =>
      client.keyPage(bucket, { ...probe, prefix, start, end, cursor, limit: 1 }),
    );
    for await (const { keys } of pages) if (keys.length > 0) return true;
    return false;
  });
  const { kind, advice } = otherThan(used);
  if (exist) say(`This command skips the bucket's ${kind} keys. To ${verb} them, ${advice}.`);
}

function otherThan({ atomic }: AtomicOption): { readonly kind: string; readonly advice: string } {
  return atomic === true
    ? { kind: 'ordinary', advice: 'leave out --atomic' }
    : { kind: 'atomic', advice: 'add --atomic' };
}

interface Probe {
  readonly atomic: boolean;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/**
 * A failed probe confirms nothing and does not fail the command, which has its result: the token may lack the
 * right, the server may be older, or the key's owners may have no majority.
 */
async function isConfirmed(
  bucket: string,
  { atomic }: AtomicOption,
  find: (probe: Probe) => Promise<boolean>,
): Promise<boolean> {
  if (!mayHaveAtomicKeys(bucket)) return false;
  const signal = AbortSignal.timeout(PROBE_MS_MAX);
  try {
    return await find({ atomic: atomic !== true, timeoutMs: PROBE_MS_MAX, signal });
  } catch (error) {
    if (error instanceof CircletError || error === signal.reason) return false;
    throw error;
  }
}
