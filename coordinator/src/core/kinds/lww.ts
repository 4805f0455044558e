import { emptyContext } from '@circlet/shared/causality/context.ts';
import { findWrite, knowsWrite } from '@circlet/shared/causality/key-state.ts';
import type { WriteOfKind, NewWrite, Quorum, ReadResult } from '../client.ts';
import type { ClientResponse } from '../responses.ts';
import { caught, Failed, type Flow } from '../flow/flow.ts';
import { contextOfLosers, lastWritten, laterThan, touchOfSpared } from '../request/last-write.ts';
import { checkCondition, finishRetry } from '../request/precondition.ts';
import { beforeOverwrite, fromOwners, withTimeout } from '../request/quorum.ts';
import type { WriteRun } from '../request/run.ts';
import { withKeptTtl } from './keep-ttl.ts';
import { readToOverwrite } from './read-to-overwrite.ts';
import { setExpiry } from './touch.ts';

const ALL_OWNERS_MS = 100;
const SIBLING_LIMIT_ATTEMPTS_MAX = 8;

/**
 * A write to an `lww` bucket. It reads the key first, so that it wins over every sibling that it finds. Against those of
 * owners that are down, its clock decides.
 */
export function* lww(run: WriteRun, { condition }: WriteOfKind<'lww'>): Flow<ClientResponse> {
  const { quorum, context = emptyContext } = run.request;
  const read = yield* readToOverwrite(run, beforeOverwrite(quorum, run.env.replicas()), condition);
  const write = withKeptTtl(run, run.request.write, read);
  const retry = remarksOnRetry(run, write, read);
  if (condition !== undefined && retry !== undefined)
    return { ...(yield* finishRetry(run, write, read)), ...retry };
  if (condition !== undefined) yield* checkCondition(run, condition, read);
  const winner = laterThan(read, write, context);
  return { ...(yield* run.write(winner, context)), ...retry };
}

/**
 * An `lww` put without a context, which also replaces the values that it beats (rule 42). It asks `mayReplace` after
 * each read, because the bucket may have left `lww` while the put was waiting.
 */
export function* lwwOverwrite(run: WriteRun, put: NewWrite, mayReplace: () => boolean): Flow<ClientResponse> {
  const majority = beforeOverwrite(run.request.quorum, run.env.replicas());
  for (let attempts = 1; ; attempts++) {
    const ofAll = put.keyed ? yield* readAllOwners(run, majority) : undefined;
    const read = ofAll ?? (yield* readToOverwrite(run, majority));
    const write = withKeptTtl(run, put, read);
    const isWhole = ofAll?.agreed !== undefined;
    const replaces = mayReplace();
    const losers = replaces ? contextOfLosers(read, write, isWhole) : undefined;
    // Another attempt at a retryable write may not replace what this one does.
    const winner = laterThan(read, write, write.keyed ? undefined : losers);
    const response = yield* caught(run.write(winner, losers ?? emptyContext));
    if (!(response instanceof Failed)) {
      if (replaces && !(isWhole && losers !== undefined)) yield* expireSpared(run, majority, read, winner);
      return { ...response, ...remarksOnRetry(run, write, read), maySpareValues: write.keyed };
    }
    // Concurrent puts can reach the sibling limit. That writes nothing, and the next attempt replaces them.
    const isAtLimit = response.failure.code === 'too_many_siblings';
    if (!isAtLimit || !mayReplace() || attempts === SIBLING_LIMIT_ATTEMPTS_MAX) throw response;
  }
}

/** Returns undefined if a write may be elsewhere than on the owners, or if one of them is slow. */
function* readAllOwners(run: WriteRun, majority: Quorum): Flow<ReadResult | undefined> {
  if (run.leftMs < 2 * ALL_OWNERS_MS || !run.env.isAllOnOwners()) return undefined;
  const all = fromOwners({ ...majority, r: run.env.replicas(), levels: { r: 'all' } });
  const read = yield* caught(run.read(withTimeout(all, ALL_OWNERS_MS)));
  return read instanceof Failed ? undefined : read;
}

/** The put has succeeded whatever becomes of this touch, and the next put replaces what it misses. */
function* expireSpared(run: WriteRun, majority: Quorum, read: ReadResult, put: NewWrite): Flow<void> {
  const spared = touchOfSpared(read, put);
  if (spared === undefined) return;
  yield* caught(
    setExpiry(run, { ...majority, withoutOwners: 'degrade' }, { ...spared, chosenMs: run.elapsedMs }),
  );
}

/** Returns undefined unless the read has found an earlier attempt. That keeps its timestamp, so it loses to anything written since. */
function remarksOnRetry(
  { env }: WriteRun,
  { writeId }: NewWrite,
  { state }: ReadResult,
): Pick<ClientResponse, 'isReplayed' | 'hasLost'> | undefined {
  if (!knowsWrite(state, writeId)) return undefined;
  const isStored = findWrite(state, writeId) !== undefined;
  return {
    isReplayed: true,
    hasLost: isStored && lastWritten(env.etagKey, state.siblings)?.writeId !== writeId,
  };
}
