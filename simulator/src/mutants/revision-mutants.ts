import type { Mutant } from './mutant.ts';

const file = 'simulator/src/scenarios/atomic/revisions.test.ts';

/** Bugs in a write on condition of a revision. */
export const REVISION_MUTANTS: readonly Mutant[] = [
  {
    name: 'older-revision-matches',
    breaks: 'rule 30: a write that expects a replaced revision is applied',
    file: 'shared/src/atomic/operation.ts',
    from: 'revisionNumber(ifRevision) === ',
    to: 'revisionNumber(ifRevision) <= ',
    killedBy: { file, title: 'of three writers that expect one revision, one succeeds' },
  },
  {
    name: 'older-lead-judges-a-revision',
    breaks: 'rule 30: a lead of an earlier release refuses a write whose revision matches',
    file: 'shared/src/protocol/peer.ts',
    from: "node.can('ifRevision')",
    to: "node.can('ifRevision') || true",
    killedBy: {
      file,
      title: 'an owner of an earlier release votes on a revision condition, but never judges it',
    },
  },
];
