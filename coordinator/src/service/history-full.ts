import type { AtomicAction } from '../core/atomic/contract.ts';
import type { Problem } from './problems.ts';
import type { Idempotency } from './write-id.ts';

/** The details of `history_full`. Each advises only what the refused request does not do already. */

const NUMBER_WRITES =
  'To write more often, use one Idempotency-Key per long-lived writer and add Circlet-Sequence.';
const KEEP_WRITERS = 'Each writer takes a place however often it writes, so use fewer, longer-lived writers.';

/** A reap round makes room, and a coordinator cannot know when the next one will succeed. */
const ASK_AGAIN_MS = 60 * 60_000;

export function historyFull(idempotency: Idempotency | undefined): Problem {
  return { code: 'history_full', detail: historyFullDetail(idempotency), retryAfterMs: ASK_AGAIN_MS };
}

function historyFullDetail(idempotency: Idempotency | undefined): string {
  const cause = 'The key has reached the limit on remembered Idempotency-Keys; nothing was written.';
  const wait =
    'Each is kept for one to two days, and the key accepts this write when older ones are forgotten, which can be later than Retry-After.';
  if (idempotency === undefined) return `${cause} Earlier writes of this key sent them. ${wait}`;
  if (idempotency.sequence !== undefined) return `${cause} ${wait} ${KEEP_WRITERS}`;
  return `${cause} ${wait} That allows one write every 11 seconds. ${NUMBER_WRITES} To write now, send no Idempotency-Key.`;
}

export function atomicHistoryFullDetail(action: AtomicAction): string {
  const identity = action.kind === 'get' ? undefined : action.identity;
  const cause =
    'The key has no room for this write beside the receipts of its recent writes; nothing was written. A receipt is kept for ten minutes by default, and a value near the size limit leaves room for fewer. Enough of them end within the time in Retry-After.';
  if (identity === undefined) return `${cause} A smaller value may fit now.`;
  if (identity.sequence !== undefined) return `${cause} ${KEEP_WRITERS}`;
  const shorten =
    identity.retryForMs === undefined
      ? 'A fresh Idempotency-Key per write allows about three writes a second, or over 50 with "Circlet-Idempotency-TTL: 60", but an attempt that arrives over a minute late is then applied again.'
      : 'A lower Circlet-Idempotency-TTL or timeout ends receipts sooner, but an attempt that arrives after its receipt has ended is applied again.';
  return `${cause} ${shorten} ${NUMBER_WRITES}`;
}
