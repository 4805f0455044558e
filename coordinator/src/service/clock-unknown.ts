import type { ClusterView } from './port.ts';
import { type Problem, problemOf } from './problems.ts';

export const CLOCK_UNKNOWN: Problem = {
  code: 'not_ready',
  reason: 'clock_unknown',
  detail:
    "This coordinator has not yet compared its clock with enough storage nodes' clocks, so nothing was sent. Retry shortly, or use another coordinator.",
  retryAfterMs: 1_000,
};

/**
 * Returns the problem of a request that arrives before the coordinator knows the time. If it reaches no
 * storage node at all, that is the cause to report.
 */
export function problemWithoutClock(
  view: ClusterView,
  request: 'get' | 'write',
  need: number,
  from: 'any' | 'owners',
): Problem {
  const members = view.ring?.topology.members ?? [];
  if (view.connected && members.some(({ name }) => view.node(name).reachable)) return CLOCK_UNKNOWN;
  const outcome = request === 'write' ? 'none' : undefined;
  return problemOf({ code: 'quorum_unavailable', need, got: 0, from, outcome }, request);
}
