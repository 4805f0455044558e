import type { Mutant } from './mutant.ts';

const SWEEP = 'simulator/src/scenarios/transactions/sweep.integration.test.ts';
const RELEASES = 'simulator/src/scenarios/transactions/releases.test.ts';

/** Bugs in what nodes and earlier releases do with a row that has an intent. */
export const SWEEP_MUTANTS: readonly Mutant[] = [
  {
    name: 'reap-intent',
    breaks: 'rule 50: a reap round removes an absent key that has an intent',
    file: 'shared/src/atomic/prune.ts',
    from: 'const isHeld = value.intent !== undefined;',
    to: 'const isHeld = false;',
    killedBy: {
      file: 'shared/src/atomic/prune.test.ts',
      title: 'a round keeps an absent or expired key that has an intent',
    },
  },
  {
    name: 'listings-ignore-intents',
    breaks: 'rule 51: a listing lacks a key that a committed transaction has created',
    file: 'storage/src/core/replica/listing.ts',
    from: 'if (intent?.write !== undefined) return unsure(key);',
    to: '',
    killedBy: {
      file: SWEEP,
      title: 'a listing shows the keys, folders and values of a transaction from its commit on',
    },
  },
  {
    name: 'restarts-forget-intents',
    breaks: 'rule 55: after a restart, an intent waits for the scrub',
    file: 'storage/src/core/node.ts',
    from: 'this.components.intents.start();',
    to: '',
    killedBy: { file: SWEEP, title: 'nodes that have all crashed find their intents without a scrub' },
  },
  {
    name: 'restores-forget-intents',
    breaks: 'rule 55: after a restore, an intent waits for the scrub',
    file: 'storage/src/core/backup/pieces.ts',
    from: 'store.indexIntent(at, true);',
    to: 'store.indexIntent(at, false);',
    killedBy: { file: SWEEP, title: 'a restored cluster finds its intents without a scrub' },
  },
  {
    name: 'scrub-ignores-intents',
    breaks: 'rule 55: an intent that an earlier release has copied is never settled',
    file: 'storage/src/core/components.ts',
    from: 'this.intents.onRow(at, row);',
    to: '',
    killedBy: {
      file: SWEEP,
      title: 'the scrub finds an intent that the index lacks, and a wrong entry leaves the index',
    },
  },
  {
    name: 'losing-intents-stay',
    breaks: 'rule 55: a sibling that has lost keeps its key from a rollback',
    file: 'storage/src/core/transactions/intents.ts',
    from: 'if (row !== undefined && !this.store.readOnly) dropLosers(cycle, replicas, at, row);',
    to: '',
    killedBy: { file: SWEEP, title: 'an intent that has lost goes, although the new lead has never seen it' },
  },
  {
    name: 'one-coordinator-sweeps',
    breaks: 'rule 55: a coordinator that is cut off holds up the sweep',
    file: 'storage/src/core/cluster/coordinators.ts',
    from: 'this.picks++;',
    to: '',
    killedBy: { file: SWEEP, title: 'a node turns to another coordinator if one cannot settle its intents' },
  },
  {
    name: 'full-disks-refuse-commits',
    breaks: 'a disk that fills up after a prepare refuses the commit',
    file: 'storage/src/core/replica/room.ts',
    from: 'rowHasIntent(write.key, row)',
    to: 'false',
    killedBy: {
      file: SWEEP,
      title: 'a commit that makes its row larger is stored where only deletes have room',
    },
  },
  {
    name: 'full-disks-trap-intents',
    breaks: 'rule 55: an intent on its lead alone stays while the other owners are full',
    file: 'storage/src/core/replica/room.ts',
    from: 'rowHasIntent(write.key, write)',
    to: 'false',
    killedBy: { file: SWEEP, title: 'an intent that only its lead had room for is settled' },
  },
  {
    name: 'transactions-beside-earlier-nodes',
    breaks: 'rule 55: a transaction begins although a node cannot read its intents',
    file: 'coordinator/src/core/transactions/releases.ts',
    from: "if (!peer.can('transactions')) names.add(name);",
    to: '',
    killedBy: {
      file: RELEASES,
      title: 'a transaction is refused until the last node and coordinator are upgraded',
    },
  },
  {
    name: 'transactions-beside-earlier-coordinators',
    breaks: 'rule 55: a transaction begins although a coordinator cannot read its intents',
    file: 'coordinator/src/core/transactions/releases.ts',
    from: 'status.lastReport.earlierCoordinators ?? []',
    to: '[]',
    killedBy: {
      file: RELEASES,
      title: 'a transaction is refused until the last node and coordinator are upgraded',
    },
  },
  {
    name: 'dead-nodes-name-coordinators',
    breaks: "rule 55: a dead node's last report stops all transactions",
    file: 'coordinator/src/core/transactions/releases.ts',
    from: 'cluster.isUsable(name)',
    to: 'true',
    killedBy: {
      file: RELEASES,
      title: 'a node that is down stops no transaction, whatever a coordinator has last heard from it',
    },
  },
  {
    name: 'earlier-coordinators-get-blocked',
    breaks: 'an earlier coordinator gets no reply that it can read',
    file: 'storage/src/core/replica/atomic-requests.ts',
    from: '.includes(from.name)',
    to: ".includes('')",
    killedBy: { file: RELEASES, title: 'an earlier coordinator is told that a key with an intent is busy' },
  },
  {
    name: 'each-key-applies-all',
    breaks: 'the steps that settle a transaction grow with the square of its keys',
    file: 'coordinator/src/core/atomic/settler.ts',
    from: 'if (waiters.length > 1) return;',
    to: '',
    killedBy: {
      file: SWEEP,
      title: 'thirty nodes settle the largest transactions of a dead coordinator, with a few steps for each',
    },
  },
];
