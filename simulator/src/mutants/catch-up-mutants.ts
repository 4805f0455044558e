import type { Mutant } from './mutant.ts';

const CATCH_UP = 'storage/src/core/anti-entropy/catch-up.ts';
const LEAF_DIFFERENCES = 'storage/src/core/anti-entropy/leaf-differences.ts';
const SCENARIOS = 'simulator/src/scenarios/recovery/catching-up.test.ts';
const PRUNING = 'simulator/src/scenarios/reaping/while-pruning.test.ts';
const LARGE = 'simulator/src/scenarios/large/healing.integration.test.ts';

/** The trees hide these from most seeds, because they repair a small store at once. */
export const CATCH_UP_MUTANTS: readonly Mutant[] = [
  {
    name: 'quick-restarts-go-unnoticed',
    breaks: 'rule 60: only gossip tells an owner that a peer was away',
    file: CATCH_UP,
    from: 'if (peer.boot !== undefined && peer.boot !== boot) this.onAway(name);',
    to: '',
    killedBy: {
      file: SCENARIOS,
      title:
        'a restart that gossip overlooks is noticed by its boot, and the coordinator knows of the backlog at once',
    },
  },
  {
    name: 'skipped-nodes-are-not-told',
    breaks: 'rule 60: a node does not learn that a coordinator has sent it no copies',
    file: 'storage/src/core/routes.ts',
    from: 'message.wasSkipped || ',
    to: '',
    killedBy: {
      file: SCENARIOS,
      title:
        'a node gets the writes that a coordinator has stopped sending to it, although gossip calls it alive',
    },
  },
  {
    name: 'refusals-go-unreported',
    breaks: 'rule 60: a node that is full between two ticks does not ask for the writes that it has refused',
    file: 'storage/src/core/replica/replica-server.ts',
    from: 'this.replicas.rows?.refused();',
    to: '',
    killedBy: {
      file: SCENARIOS,
      title: 'a node that is full only between two ticks gets the writes that it has refused',
    },
  },
  {
    name: 'expired-leads-go-unreported',
    breaks: 'rule 60: a node that was passed over as a lead does not ask for that write',
    file: 'storage/src/core/replica/replica-server.ts',
    from: "(message.kind === 'lead' || message.kind === 'merge' || message.kind === 'vote')",
    to: "(message.kind === 'merge' || message.kind === 'vote')",
    killedBy: {
      file: SCENARIOS,
      title: 'a node gets the write that it was to lead in a pause, although the request has expired',
    },
  },
  {
    name: 'old-ids-are-stored-again',
    breaks: 'rule 8: a merge that pruning undoes is stored, and wakes the watches of the key',
    file: 'storage/src/core/replica/replicas.ts',
    from: 'if (row !== next && isRow(before) && sameRow(before, row)) return;',
    to: '',
    killedBy: {
      file: 'simulator/src/scenarios/reaping/busy-keys.integration.test.ts',
      title:
        'owners that disagree on the ids of a busy row do not swap their states over and over, and agree in the end',
    },
  },
  {
    name: 'refills-send-unpruned-rows',
    breaks: 'rule 8: a refill sends what the last round has reaped',
    file: 'storage/src/core/refill/refill-server.ts',
    from: 'pruner.asPruned(stored)',
    to: 'stored',
    killedBy: {
      file: PRUNING,
      title: 'a lost disk is refilled after round 1, with the rows that the pass will leave',
    },
  },
  {
    name: 'repairs-send-unpruned-rows',
    breaks: 'rule 8: the repair of a corrupt row brings what the last round has reaped',
    file: 'storage/src/core/anti-entropy/merkle-exchange.ts',
    from: 'this.pruner.asPruned(rows)',
    to: 'rows',
    killedBy: { file: PRUNING, title: 'a corrupt row is repaired with the row that the pass will leave' },
  },
  {
    name: 'unpruned-vnodes-are-compared',
    breaks: 'rule 8: anti-entropy compares a vnode that the pass has not reached',
    file: 'storage/src/core/anti-entropy/merkle-exchange.ts',
    from: ' && this.pruner.hasPassed(vnode)',
    to: '',
    killedBy: {
      file: PRUNING,
      title: 'the trees repair a vnode that the round has skipped, and leave the others alone',
    },
  },
  {
    name: 'sent-rows-count-as-stored',
    breaks: 'rule 60: an owner forgets a position before the peer has stored its row',
    file: CATCH_UP,
    from: 'missed.onSent(prefixes, this.credits.pushedTo(name));',
    to: '',
    killedBy: { file: SCENARIOS, title: 'rows that were in flight at a second crash are sent again' },
  },
  {
    name: 'every-differing-leaf-is-read',
    breaks: 'rule 61: a write in flight makes both owners read its leaf',
    file: LEAF_DIFFERENCES,
    from: 'const STREAK_MAX = 8;',
    to: 'const STREAK_MAX = 1;',
    killedBy: { file: LARGE, title: 'writes in flight make no node read a leaf' },
  },
  {
    name: 'busy-leaves-are-never-read',
    breaks: 'rule 61: a leaf that is written all the time is never repaired',
    file: LEAF_DIFFERENCES,
    from: ' || current.streaks[index] === 0',
    to: '',
    killedBy: { file: LARGE, title: 'the trees repair a leaf whose difference changes all the time' },
  },
  {
    name: 'rounds-race-deliveries',
    breaks: 'rule 61: rounds search the disks for the rows that hints are delivering',
    file: 'storage/src/core/routes.ts',
    from: 'node.antiEntropy.onBacklog(cycle, message.keys);',
    to: '',
    killedBy: { file: LARGE, title: 'among 4 nodes, no round searches for the rows of a slow delivery' },
  },
];
