import type { Mutant } from './mutant.ts';

const SLOW_NODES = 'coordinator/src/core/cluster/slow-nodes.ts';
const byVerdictTest = (title: string) => ({
  file: 'simulator/src/scenarios/slow-nodes/verdict.integration.test.ts',
  title,
});

/** Bugs in how a cluster treats nodes that hang or are overloaded. */
export const LATENCY_MUTANTS: readonly Mutant[] = [
  {
    name: 'hang-goes-unnoticed',
    breaks: 'rule 14: a write waits a quarter of its timeout for a lead that hangs',
    file: SLOW_NODES,
    from: 'debt.dueMs > nowMs ||',
    to: 'debt.dueMs > 0 ||',
    killedBy: {
      file: 'simulator/src/scenarios/quorums/hung-nodes.test.ts',
      title: 'a frozen node holds no plain write for a tenth of a second',
    },
  },
  {
    name: 'hang-needs-no-majority',
    breaks: 'rule 14: a pause of most nodes causes duplicate attempts',
    file: SLOW_NODES,
    from: '2 * views.length > usable.length',
    to: 'views.length > 0',
    killedBy: {
      file: 'simulator/src/scenarios/quorums/hung-nodes.test.ts',
      title: 'no write is led twice when most nodes pause together',
    },
  },
  {
    name: 'patience-ignores-latency',
    breaks: 'rule 14: saturated nodes take keys from each other',
    file: SLOW_NODES,
    from: 'PATIENCE_P99S = 3',
    to: 'PATIENCE_P99S = 0',
    killedBy: byVerdictTest('three saturated nodes keep their keys'),
  },
  {
    name: 'lateness-never-fades',
    breaks: 'rule 14: a node that has recovered never leads again',
    file: 'coordinator/src/core/cluster/pace.ts',
    from: 'FADE_MS = 10_000',
    to: 'FADE_MS = 1e12',
    killedBy: byVerdictTest('a node that has recovered leads again'),
  },
  {
    name: 'earlier-slow-node-stays',
    breaks: 'rule 14: a node that was slow is avoided along with the one that is',
    file: SLOW_NODES,
    from: 'addLateness(-usualMs)',
    to: 'addLateness(0 * usualMs)',
    killedBy: byVerdictTest('a node that was slow does not hide the next one'),
  },
  {
    name: 'lateness-outlives-a-restart',
    breaks: 'rule 14: a restarted node counts as slow',
    file: 'coordinator/src/core/cluster/node-view.ts',
    from: 'this.pace = new Pace(nowMs);',
    to: '',
    killedBy: byVerdictTest('a node is not slow for the requests that its last boot left unanswered'),
  },
  {
    name: 'all-wait-at-the-slow-owner',
    breaks: 'rule 58: a few writes with w=all hold up all others',
    file: 'coordinator/src/core/admission/node-gates.ts',
    from: 'else if (view.isSlow) slow = view;',
    to: '',
    killedBy: byVerdictTest('writes that need a slow owner hold up no others'),
  },
  {
    name: 'stall-fails-requests',
    breaks: 'rule 44: a stall of the bus fails requests that have time left',
    file: 'coordinator/src/core/rpc/owner-wait.ts',
    from: 'this.beganInOutage !== true &&',
    to: 'nowMs < 0 &&',
    killedBy: byVerdictTest('every kind of request waits out a stall of the bus'),
  },
  {
    name: 'outage-holds-requests',
    breaks: 'rule 44: every request waits for its timeout in a known outage',
    file: 'coordinator/src/core/rpc/owner-wait.ts',
    from: 'this.beganInOutage !== true &&',
    to: '',
    killedBy: byVerdictTest('requests fail at once when the bus has stalled for longer than they would wait'),
  },
  {
    name: 'hint-for-a-late-lead',
    breaks: 'rule 14: w=all is acknowledged without an owner that is only late',
    file: 'coordinator/src/core/write/leads.ts',
    from: 'isHung || !isLate',
    to: 'isHung || !isLate || isLate',
    killedBy: byVerdictTest('no hint stands in for a lead that is only late'),
  },
  {
    name: 'no-backpressure',
    breaks: 'overload: a fast lead applies more writes than the other owners can copy',
    file: 'coordinator/src/core/admission/node-gates.ts',
    from: 'if (free >= owners)',
    to: 'if (free >= 1)',
    killedBy: {
      file: 'simulator/src/scenarios/quorums/slow-volumes.long.test.ts',
      title:
        'plain writes that overload two slow volumes of three succeed or get 429, and no node is suspected',
    },
  },
  {
    name: 'groups-ignore-commit-time',
    breaks: 'overload: one commit keeps probes waiting for over a second',
    file: 'shared/src/host/group-limit.ts',
    from: 'tookMs > budgetMs',
    to: 'tookMs < -budgetMs',
    killedBy: {
      file: 'simulator/src/scenarios/quorums/slow-volumes.long.test.ts',
      title:
        'plain writes that overload the volume of the third replica succeed or get 429, and no node is suspected',
    },
  },
  {
    name: 'overdue-requests-stay-queued',
    breaks: 'overload: requests time out in the queue of a slow node',
    file: 'shared/src/host/inbox.ts',
    from: 'if (isOverloaded) this.refuseOverdue(now);',
    to: 'if (now.monoMs < 0) this.refuseOverdue(now);',
    killedBy: {
      file: 'simulator/src/scenarios/quorums/slow-volumes.long.test.ts',
      title: 'a slow third replica refuses copies as busy, before they expire in its queue',
    },
  },
];
