import type { Mutant } from './mutant.ts';

const OUTAGES = 'simulator/src/scenarios/zones/outages.test.ts';
const HINT_HOLDERS = 'coordinator/src/core/read/queries.ts';

/** Savings of messages that go too far. */
export const ZONE_MUTANTS: readonly Mutant[] = [
  {
    name: 'misses-ask-only-the-first-fallbacks',
    breaks: 'rule 7: "not found" passes over a node that has reported a hint of the vnode',
    file: HINT_HOLDERS,
    from: 'env.node(name).status.hintedVnodes?.has(vnode) !== false || ',
    to: '',
    killedBy: { file: OUTAGES, title: 'a get finds a write that only the last fallback has' },
  },
  {
    name: 'misses-trust-old-reports',
    breaks: 'rule 7: "not found" passes over a hint that is newer than the last heartbeat',
    file: HINT_HOLDERS,
    from: ' || likely.includes(name)',
    to: '',
    killedBy: { file: OUTAGES, title: 'a get finds a write that only the first fallback has' },
  },
  {
    name: 'puts-give-up-on-needed-hints',
    breaks: 'rule 6: a put fails although a fallback has room for the hint that its quorum needs',
    file: 'coordinator/src/core/write/replication.ts',
    from: ' || this.needsAnotherCopy',
    to: '',
    killedBy: {
      file: OUTAGES,
      title: 'a put that needs a hint for its quorum passes any number of full fallbacks',
    },
  },
  {
    name: 'marks-ignore-zones',
    breaks: 'rule 39: all peers that know the last mark are in one zone',
    file: 'storage/src/core/cluster/disk-marks.ts',
    from: '(peer) => this.ring?.member(peer)?.zone',
    to: '() => 0',
    killedBy: {
      file: OUTAGES,
      title: 'a node on a disk from its second 4 notices that at once, although the largest zone is down',
    },
  },
];
