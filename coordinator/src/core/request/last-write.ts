import { type Context, contextOfSome } from '@circlet/shared/causality/context.ts';
import { SHORTENING_MS_MIN } from '@circlet/shared/causality/expiry.ts';
import { endOf, ttlFrom } from '@circlet/shared/causality/ttl.ts';
import { hasDot } from '@circlet/shared/causality/history.ts';
import { findWrite, knowsWrite, type Sibling, type WriteId } from '@circlet/shared/causality/key-state.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { HeartbeatAck } from '@circlet/shared/protocol/coordinator-node/heartbeat.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import type { NewWrite, ReadResult } from '../client.ts';
import { etagOf } from './etag.ts';

/**
 * Returns the sibling that wins in an `lww` bucket: the one with the latest timestamp, even if it is a
 * delete. Ties go to the greater ETag, which every coordinator computes alike.
 */
export function lastWritten(etagKey: SipKey, siblings: readonly Sibling[]): Sibling | undefined {
  const latestMs = latestOf(siblings);
  const [first, ...tied] = siblings.filter(({ writtenAtMs }) => writtenAtMs === latestMs);
  const tagOf = ({ writeId }: Sibling): string => etagOf(etagKey, [writeId]);
  return first && tied.reduce((last, each) => (tagOf(each) > tagOf(last) ? each : last), first);
}

/**
 * Returns the write with a timestamp later than every sibling that was read and that its context does not
 * replace, so that it wins whatever the clocks say. The TTL shrinks by as much as the timestamp moves, to no
 * less than one second.
 */
export function laterThan(
  { state, laterCopies = [] }: ReadResult,
  write: NewWrite,
  context: Context | undefined,
): NewWrite {
  const survives = ({ writeId, dots }: Sibling): boolean =>
    writeId !== write.writeId && (context === undefined || !dots.some((dot) => hasDot(context.history, dot)));
  const aheadMs = latestOf([...state.siblings, ...laterCopies].filter(survives)) + 1 - write.writtenAtMs;
  if (aheadMs <= 0) return write;
  const writtenAtMs = write.writtenAtMs + aheadMs;
  return { ...write, writtenAtMs, packedTtl: ttlFrom(writtenAtMs, write) };
}

/**
 * Returns the context for an `lww` put that has none, so that losing values do not accumulate.
 *
 * A write without an Idempotency-Key replaces everything that was read. A retryable write spares the latest
 * siblings: otherwise two such writes, each retried after the other completed, would replace each other and
 * leave nothing. It need not if the read `isWhole`: all owners agree, and no hint can hide an earlier attempt (rule 42).
 */
export function contextOfLosers(
  { state, context }: ReadResult,
  { keyed, writeId }: NewWrite,
  isWhole = false,
): Context | undefined {
  if (!keyed) return context;
  // This is a retry, and the first attempt already replaced the losers.
  if (knowsWrite(state, writeId)) return undefined;
  const latestMs = latestOf(state.siblings);
  const losers = state.siblings.filter(({ writtenAtMs }) => isWhole || writtenAtMs < latestMs);
  // Not marked as truncated, so that any replica can lead the write: anything that the losers superseded has
  // lost too.
  return losers.length === 0 ? undefined : { ...contextOfSome(losers, context), truncated: undefined };
}

/**
 * Returns the touch that makes the values which a retryable put has spared expire with that put, or undefined if none
 * would outlast it (rule 42).
 */
export function touchOfSpared(
  { state }: ReadResult,
  write: NewWrite,
): { readonly expiresAtMs: number; readonly only: readonly WriteId[] } | undefined {
  const put = knowsWrite(state, write.writeId) ? findWrite(state, write.writeId) : write;
  if (!write.keyed || put === undefined) return undefined;
  const expiresAtMs = endOf(put);
  const only = state.siblings
    .filter(({ deleted, writtenAtMs }) => !deleted && writtenAtMs < put.writtenAtMs)
    .filter((sibling) => endOf(sibling) > expiresAtMs + SHORTENING_MS_MIN)
    .map(({ writeId }) => writeId);
  return only.length === 0 ? undefined : { expiresAtMs, only };
}

/** Whether every write is on its key's owners, by the members' last heartbeats. */
export function isAllOnOwners(
  topology: Topology | undefined,
  statusOf: (node: string) => { readonly reachable: boolean; readonly lastReport: HeartbeatAck | undefined },
): boolean {
  if (topology === undefined || topology.move !== undefined) return false;
  return topology.members.every(({ name, state }) => {
    const { reachable, lastReport } = statusOf(name);
    return (
      state === 'active' &&
      reachable &&
      lastReport?.ready === true &&
      lastReport.hintsHeld.every(({ keys }) => keys === 0)
    );
  });
}

function latestOf(siblings: readonly Sibling[]): number {
  return siblings.reduce((latestMs, { writtenAtMs }) => Math.max(latestMs, writtenAtMs), -1);
}
