import { TIMEOUT_MS_MIN } from '@circlet/shared/protocol/limits.ts';
import type { AtomicCondition } from '../core/atomic/contract.ts';
import {
  type AtomicGetResult,
  type AtomicPart,
  type AtomicService,
  type AtomicWriteHead,
  DELETION,
} from './atomic-service.ts';
import { type Problem, problemOf } from './problems.ts';

const ROUNDS_MAX = 10;

/**
 * Deletes an atomic key and returns the value that it had: a get, then a delete on condition of that value's tag.
 * A tag identifies one value, so only one taker gets it. If another write comes in between, both steps are repeated.
 *
 * A lead could do this in one step, but the value would then be lost with its reply, because no receipt holds it.
 */
export async function take(
  service: AtomicService,
  head: AtomicWriteHead,
  monotonicMs: () => number,
): Promise<AtomicGetResult> {
  const deadlineMs = monotonicMs() + head.timeoutMs;
  const leftMs = () => Math.max(TIMEOUT_MS_MIN, Math.floor(deadlineMs - monotonicMs()));
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const read = await service.get({ ...head, timeoutMs: leftMs() });
    if (read.kind === 'absent') return read;
    if (read.kind === 'failed') return { kind: 'failed', problem: { ...read.problem, outcome: 'none' } };
    const { etag } = read.part;
    if (!holds(head.condition, read.part))
      return { kind: 'failed', problem: problemOf({ code: 'precondition_failed', etag }, 'write') };
    const condition: AtomicCondition = { kind: 'matches', etags: [etag] };
    const deleted = await service.write({ ...head, condition, timeoutMs: leftMs() }, DELETION);
    if (deleted.kind === 'written')
      return { kind: 'found', part: { ...read.part, ttlSeconds: undefined, expiresAtMs: undefined } };
    if (deleted.problem.code !== 'precondition_failed') return { kind: 'failed', problem: deleted.problem };
    if (deleted.problem.etag === undefined) return { kind: 'absent' };
    // A delete that runs out of time has an unknown outcome, and may lose the value.
    if (leftMs() < head.timeoutMs / 2) break;
  }
  return { kind: 'failed', problem: CONTENDED };
}

function holds(condition: AtomicCondition | undefined, { etag, revision }: AtomicPart): boolean {
  if (condition === undefined) return true;
  if (condition.kind === 'revision') return condition.revision === BigInt(revision);
  return condition.kind === 'matches' && condition.etags.some((each) => each === '*' || each === etag);
}

const CONTENDED: Problem = {
  code: 'overloaded',
  reason: 'contended',
  detail:
    'The value changed each time before it could be deleted; nothing was changed. Retry after the time in Retry-After. To drain a busy counter, read it and subtract what you read.',
  retryAfterMs: 1_000,
};
