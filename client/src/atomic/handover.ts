import { toUtf8 } from '../bytes.ts';
import { CircletError } from '../errors.ts';
import type { SendOptions } from '../transport/call.ts';
import type { AtomicKey } from './atomic-key.ts';
import type { LockQueue } from './lock-queue.ts';
import { newValueFor, ttlSecondsOf } from './lock-value.ts';
import type { LockWatches } from './lock-watch.ts';

export interface Owner {
  readonly id: string;
  readonly target: AtomicKey;
  readonly queue: LockQueue;
  readonly watches: LockWatches;
}

/** Served places usually go with the next arrival. This many are worth a write of their own. */
const PASSED_MAX = 16;

/**
 * Ends an ownership with one conditional write of the lock's key, and returns false if the key does not have this
 * ETag. If somebody waits, the write makes the first waiter the owner. The key is then never free, so no newcomer
 * can overtake, and the waiter learns of its turn without a request.
 */
export async function handOver(owner: Owner, etag: string, request: SendOptions): Promise<boolean> {
  const { id, target, queue, watches } = owner;
  let line = await queue.read(id, request);
  // The queue goes first, or the next owner would take its served places for waiters.
  if (line?.waiting.length === 0 && !(await queue.tidy(line, request))) line = await queue.read(id, request);
  const next = line?.waiting[0];
  if (line === undefined || next === undefined) return await target.delete(etag, request);

  const ttlSeconds = ttlSecondsOf(next.id);
  const options = { ...request, ttlSeconds, contentType: 'application/json', ifMatch: etag };
  try {
    await target.put(toUtf8(newValueFor(next.id)), options);
  } catch (error) {
    // If another attempt may have succeeded, the refusal does not show that the lock was lost.
    if (error instanceof CircletError && error.code === 'precondition_failed' && error.outcome === 'none')
      return false;
    throw error;
  }
  const watch = watches.find(target);
  if (watch !== undefined) watch.served = line.passed;
  if (line.passed.length >= PASSED_MAX) await queue.tidy(line, request);
  return true;
}
