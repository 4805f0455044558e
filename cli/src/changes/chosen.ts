import { isTransient } from '@circlet/client/final-refusal.ts';
import { CircletError } from '@circlet/client/index.ts';
import { pause } from '@circlet/client/transport/retry.ts';
import type { CommitResult } from '../support/admin.ts';
import { EXIT } from '../output/exit-codes.ts';
import { Failure } from '../output/failure.ts';

const POLL_MS = 500;
const TIMEOUT_MS = 60_000;

/**
 * Repeats a commit until the members have chosen the change. Commits are idempotent, so an unknown outcome is
 * retried too.
 */
export async function untilChosen(
  attempt: () => Promise<CommitResult>,
): Promise<Extract<CommitResult, { status: 'chosen' }>> {
  const endsMs = performance.now() + TIMEOUT_MS;
  for (let isFirst = true; ; isFirst = false) {
    try {
      const response = await attempt();
      if (response.status === 'chosen') return response;
    } catch (error) {
      if (
        !(error instanceof CircletError) ||
        !(isFirst ? error.retryable : isTransient(error)) ||
        performance.now() >= endsMs
      )
        throw error;
      // The first request was never sent, so no change is pending. Retrying would only hide a wrong address.
      if (isFirst && error.code === 'unreachable') throw error;
    }
    if (performance.now() >= endsMs) {
      throw new Failure(
        `the change was proposed but not chosen within ${TIMEOUT_MS / 1_000} s: it needs a majority of the members ("circlet status" shows which are down). ${STILL_PENDING_ADVICE}`,
        EXIT.unavailable,
      );
    }
    await pause(POLL_MS);
  }
}

export const STILL_PENDING_ADVICE = 'It may still be chosen: run the same command again.';
