import { addedReceipts, withLaterTimes, withReceipts } from '../atomic/receipts.ts';
import type { RegisterValue } from '../atomic/register.ts';
import type { Update } from './intent.ts';

/** An upper bound on an update without its receipts and the client's body. */
const UPDATE_HEAD_BYTES_MAX = 96;

/** Returns what a group has made of a key that it holds with `mark`, or undefined if the key is as it was (rule 59). */
export function updateOf(mark: string, before: RegisterValue, after: RegisterValue): Update | undefined {
  const { revision, tag, content, clockMs } = after;
  const receipts = addedReceipts(before.receipts, after.receipts);
  const isSame = tag === before.tag && content === before.content && receipts.length === 0;
  return isSame ? undefined : { mark, revision, tag, content, clockMs, receipts };
}

export function bytesOfUpdate(update: Update | undefined): number {
  if (update === undefined) return 0;
  return UPDATE_HEAD_BYTES_MAX + update.receipts.length + (update.content?.body.length ?? 0);
}

/**
 * Returns the value with the receipts that a group has added. The key's clock has run since the hold, and a short receipt may
 * have moved that of the group's copy (rule 29). The later one goes on, and each receipt keeps its age.
 */
export function withReceiptsOf(value: RegisterValue, update: Update | undefined): RegisterValue {
  if (update === undefined) return value;
  const clockMs = Math.max(value.clockMs, update.clockMs);
  const receipts = withReceipts(
    withLaterTimes(value.receipts, clockMs - value.clockMs),
    withLaterTimes(update.receipts, clockMs - update.clockMs),
  );
  return { ...value, clockMs, receipts };
}
