import { isAtLeast } from '@circlet/shared/causality/context.ts';
import type { Condition, Quorum, ReadResult } from '../client.ts';
import type { Flow } from '../flow/flow.ts';
import { hasValue } from '../request/precondition.ts';
import type { WriteRun } from '../request/run.ts';
import { atLeastFor } from './keep-ttl.ts';

/**
 * Reads what a write must replace or beat. The `overwrite` quorum does without owners that are down, and may then find
 * nothing. A condition or a kept TTL must not take that for "no value", so it needs the client's own quorum as well.
 *
 * A read with the larger R meets both quorums, unless owners are missing. Only then may the other get a read of its own.
 */
export function* readToOverwrite(run: WriteRun, overwrite: Quorum, condition?: Condition): Flow<ReadResult> {
  const { quorum: own, keepsTtl } = run.request;
  const needsOwn = keepsTtl !== undefined || (condition !== undefined && overwrite.pr < own.r);
  if (!needsOwn) return yield* run.read(overwrite);
  const atLeast = atLeastFor(run.request);
  if (own.r >= overwrite.r) {
    const read = yield* run.read(own, atLeast);
    return read.isPartial === true && overwrite.pr > own.pr ? yield* run.read(overwrite) : read;
  }
  const read = yield* run.read(overwrite, atLeast);
  const isUsable = hasValue(read) && (atLeast === undefined || isAtLeast(read.state, atLeast));
  return read.isPartial === true && !isUsable ? yield* run.read(own, atLeast) : read;
}
