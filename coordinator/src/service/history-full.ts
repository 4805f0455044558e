import type { AtomicAction } from '../core/atomic/contract.ts';
import type { Idempotency } from './write-id.ts';

/** The details of `history_full`. Each advises only what the refused request does not do already. */

const NUMBER_WRITES =
  'To write more often, use one Idempotency-Key per long-lived writer and add Circlet-Sequence.';
const KEEP_WRITERS = 'Each writer takes a place however often it writes, so use fewer, longer-lived writers.';

export function historyFullDetail(kind: 'put' | 'delete', idempotency: Idempotency | undefined): string {
  const cause = 'The key has reached the limit on remembered Idempotency-Keys; nothing was written.';
  const wait =
    'Each is kept for one to two days, and the key accepts this write when older ones are forgotten.';
  if (idempotency === undefined) return `${cause} Earlier writes of this key sent them. ${wait}`;
  if (idempotency.sequence !== undefined) return `${cause} ${wait} ${KEEP_WRITERS}`;
  // A delete has the largest reserve with or without an Idempotency-Key.
  const now = kind === 'put' ? ' To write now, send no Idempotency-Key.' : '';
  return `${cause} ${wait} That allows one write every 11 seconds. ${NUMBER_WRITES}${now}`;
}

export function atomicHistoryFullDetail(action: AtomicAction): string {
  const identity = action.kind === 'get' ? undefined : action.identity;
  const cause =
    'The key has no room for this write beside the receipts of its recent writes; nothing was written. A receipt is kept for ten minutes, and a value near the size limit leaves room for fewer. Retry when older ones have expired.';
  if (identity === undefined) return `${cause} A smaller value may fit now.`;
  return identity.sequence === undefined
    ? `${cause} A fresh Idempotency-Key per write allows about three writes a second. ${NUMBER_WRITES}`
    : `${cause} ${KEEP_WRITERS}`;
}
