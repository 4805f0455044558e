import type { Mutant } from './mutant.ts';

/** Bugs in how a cluster treats nodes that hang or are overloaded. */
export const LATENCY_MUTANTS: readonly Mutant[] = [
  {
    name: 'hang-goes-unnoticed',
    breaks: 'rule 14: a write waits a quarter of its timeout for a lead that hangs',
    file: 'coordinator/src/core/cluster/hang-detector.ts',
    from: '!responsive.includes(view)',
    to: 'false',
    killedBy: {
      file: 'simulator/src/scenarios/quorums/hung-nodes.test.ts',
      title: 'a frozen node holds no plain write for much over half a second',
    },
  },
  {
    name: 'hang-needs-no-majority',
    breaks: 'rule 14: a pause of most nodes causes duplicate attempts',
    file: 'coordinator/src/core/cluster/hang-detector.ts',
    from: '2 * responsive.length > members.length',
    to: 'members.length > 0',
    killedBy: {
      file: 'simulator/src/scenarios/quorums/hung-nodes.test.ts',
      title: 'no write is led twice when most nodes pause together',
    },
  },
  {
    name: 'hang-ignores-latency',
    breaks: 'rule 14: a node that is always slow is taken for hung',
    file: 'coordinator/src/core/cluster/node-view.ts',
    from: '2 * this.writes.quantile(0.9, Number.POSITIVE_INFINITY)',
    to: '0',
    killedBy: {
      file: 'simulator/src/scenarios/quorums/hung-nodes.test.ts',
      title: 'a node that is always slow keeps the lead of its atomic keys',
    },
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
