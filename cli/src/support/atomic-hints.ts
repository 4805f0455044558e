import { CircletError, type KeyRange } from '@circlet/client/index.ts';
import { say } from '../output/terminal.ts';
import { type AtomicOption, mayHaveAtomicKeys } from './atomic-option.ts';
import type { clientFrom } from './settings.ts';

/** Hints for a user who may mean the other kind of key. */

type Client = ReturnType<typeof clientFrom>;

/** A hint is not worth waiting for, as it would be on the minority side of a partition. */
const PROBE = { atomic: true, timeoutMs: 500 };

export async function hintAtAtomicKey(
  client: Client,
  bucket: string,
  key: string,
  { atomic }: AtomicOption,
  verb: 'read' | 'touch' | 'delete',
): Promise<void> {
  if (atomic === true) return;
  const exists = async (): Promise<boolean> => (await client.get(bucket, key, PROBE)).siblings.length > 0;
  if (await isConfirmed(bucket, exists))
    say(`A separate atomic key has this name. To ${verb} that one, add --atomic.`);
}

export async function hintAtOrdinaryKey(client: Client, bucket: string, key: string): Promise<void> {
  const exists = async (): Promise<boolean> =>
    (await client.get(bucket, key, { ...PROBE, atomic: false })).siblings.length > 0;
  if (await isConfirmed(bucket, exists))
    say(
      'A separate ordinary key has this name. Only atomic keys can be taken: use get and delete for that one.',
    );
}

export async function hintAtAtomicKeys(
  client: Client,
  bucket: string,
  { atomic, prefix, start, end }: AtomicOption & KeyRange,
): Promise<void> {
  if (atomic === true) return;
  const exist = async (): Promise<boolean> =>
    (await client.keyPage(bucket, { ...PROBE, prefix, start, end, limit: 1 })).keys.length > 0;
  if (await isConfirmed(bucket, exist)) say('There are only atomic keys. To list them, add --atomic.');
}

/**
 * A failed probe confirms nothing and does not fail the command, which has its result: the token may lack the
 * right, the server may be older, or the key's owners may have no majority.
 */
async function isConfirmed(bucket: string, probe: () => Promise<boolean>): Promise<boolean> {
  try {
    return mayHaveAtomicKeys(bucket) && (await probe());
  } catch (error) {
    if (error instanceof CircletError) return false;
    throw error;
  }
}
