import type { Mutant } from './mutant.ts';

const SCENARIOS = 'simulator/src/scenarios/api/replace.test.ts';

/** Bugs in a put with `replace=1`. */
export const REPLACE_MUTANTS: readonly Mutant[] = [
  {
    name: 'replace-attempts-share-an-id',
    breaks: 'rule 43: attempts with different contexts are one write',
    file: 'coordinator/src/core/kinds/replace.ts',
    from: 'run.write(withKeptTtl(run, write, read), context)',
    to: 'run.write({ ...(withKeptTtl(run, write, read)), ...marker, keyed: true }, read.context)',
    killedBy: {
      file: SCENARIOS,
      title:
        'a retry across a partition keeps its value, although the first attempt is replaced on the other side',
    },
  },
  {
    name: 'lead-ignores-marker',
    breaks: 'rule 43: a delayed attempt stores its value again',
    file: 'storage/src/core/replica/replica.ts',
    from: 'usedMarker(state, request.context)',
    to: 'usedMarker(emptyState, request.context)',
    killedBy: {
      file: SCENARIOS,
      title: 'an attempt that reaches its lead after its own retry and a later put stores nothing',
    },
  },
  {
    name: 'replay-needs-no-copies',
    breaks: 'rule 43: a retry is acknowledged as soon as a read shows its marker',
    file: 'coordinator/src/core/kinds/replace.ts',
    from: 'yield* run.write(write, context, read)',
    to: "{ kind: 'nothing', context }",
    killedBy: {
      file: SCENARIOS,
      title: 'a retry whose first attempt reached one node is acknowledged only with W copies',
    },
  },
  {
    name: 'retry-asks-only-a-majority',
    breaks: 'rule 43: a first attempt that only its lead has outlives later writes',
    file: 'coordinator/src/core/kinds/replace.ts',
    from: 'quorumOf(run, isRetry)',
    to: 'quorumOf(run, isRetry && false)',
    killedBy: {
      file: SCENARIOS,
      title:
        'a retry waits for the lead that alone has its first attempt, which would otherwise outlive the next replace',
    },
  },
  {
    name: 'replace-needs-a-quorum-read',
    breaks: 'rule 43: a replace ignores what fewer than R owners report',
    file: 'coordinator/src/core/request/quorum.ts',
    from: "withoutOwners: 'proceed'",
    to: "withoutOwners: 'degrade'",
    killedBy: { file: SCENARIOS, title: 'a replace takes the place of a delete that only fallbacks hold' },
  },
];
