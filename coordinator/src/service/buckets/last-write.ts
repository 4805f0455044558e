import { type Context, contextOfSome } from '@circlet/shared/causality/context.ts';
import { hasDot } from '@circlet/shared/causality/history.ts';
import { knowsWrite, type Sibling } from '@circlet/shared/causality/key-state.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { NewWrite, Reading } from '../../core/client.ts';
import { etagOf } from '../../core/request/etag.ts';

/**
 * The sibling that readers of an `lww` bucket get: the one with the latest time, a deletion too. Of two with the same time
 * it is the one with the greater tag, which all coordinators compute alike.
 */
export function lastWritten(etagKey: SipKey, siblings: readonly Sibling[]): Sibling | undefined {
  const latestMs = latestOf(siblings);
  const [first, ...tied] = siblings.filter(({ writtenAtMs }) => writtenAtMs === latestMs);
  const tagOf = ({ writeId }: Sibling): string => etagOf(etagKey, [writeId]);
  return first && tied.reduce((last, each) => (tagOf(each) > tagOf(last) ? each : last), first);
}

/**
 * The write with a time later than that of every sibling that was read and that its context does not replace. It wins
 * over them whatever the clocks say. Its TTL shrinks by as much as its time moves, to a second at least.
 */
export function laterThan({ state }: Reading, write: NewWrite, context: Context | undefined): NewWrite {
  const stays = ({ writeId, dots }: Sibling): boolean =>
    writeId !== write.writeId && (context === undefined || !dots.some((dot) => hasDot(context.history, dot)));
  const aheadMs = latestOf(state.siblings.filter(stays)) + 1 - write.writtenAtMs;
  if (aheadMs <= 0) return write;
  const ttlSeconds = write.ttlSeconds && Math.max(1, write.ttlSeconds - Math.floor(aheadMs / 1000));
  return { ...write, writtenAtMs: write.writtenAtMs + aheadMs, ttlSeconds };
}

/**
 * What a put without a context replaces, so that values which readers will never get do not pile up.
 *
 * A write that cannot be retried replaces all that was read. One that can be leaves the latest siblings: otherwise two such
 * writes, each retried after the other was done, would replace each other, and nothing would be left.
 */
export function contextOfLosers(
  { state, context }: Reading,
  { keyed, writeId }: NewWrite,
): Context | undefined {
  if (!keyed) return context;
  // Its first attempt has replaced what there was to replace.
  if (knowsWrite(state, writeId)) return undefined;
  const latestMs = latestOf(state.siblings);
  const losers = state.siblings.filter(({ writtenAtMs }) => writtenAtMs < latestMs);
  // Not cut, so that any replica can lead it: what the losers superseded has lost too, wherever it lingers.
  return losers.length === 0 ? undefined : { ...contextOfSome(losers, context), truncated: undefined };
}

function latestOf(siblings: readonly Sibling[]): number {
  return siblings.reduce((latestMs, { writtenAtMs }) => Math.max(latestMs, writtenAtMs), -1);
}
