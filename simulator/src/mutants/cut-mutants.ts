import type { Mutant, NamedTest } from './mutant.ts';

const SCENARIOS = 'simulator/src/scenarios/recovery/backups-and-transactions.integration.test.ts';
const SNAPSHOT = 'storage/src/core/backup/snapshot.test.ts';
const RESTORE = 'storage/src/backup/restore-command.test.ts';
const LATE_SNAPSHOT: NamedTest = {
  file: SCENARIOS,
  title:
    'a backup is a cut although one node takes its snapshot late, and another leads and votes without taking part',
};

export const CUT_MUTANTS: readonly Mutant[] = [
  {
    name: 'no-cut',
    breaks: 'rule 56: nodes copy their atomic rows as they find them',
    file: 'storage/src/core/components.ts',
    from: 'this.backupBarrier.onRowChanged(at, before);',
    to: '',
  },
  {
    name: 'snapshot-has-new-rows',
    breaks: 'rule 56: a row that is created during the copy is in the backup',
    file: 'storage/src/core/backup/snapshot.ts',
    from: 'this.changed[prefix % FILTER_SLOTS] = 1;',
    to: 'if (before !== undefined) this.changed[prefix % FILTER_SLOTS] = 1;',
    killedBy: {
      file: SNAPSHOT,
      title:
        'a copy has the rows of its snapshot, although they are overwritten, deleted and created meanwhile',
    },
  },
  {
    name: 'snapshot-saves-every-version',
    breaks: 'rule 56: a row that changes twice is backed up as it was in between',
    file: 'storage/src/core/backup/snapshot.ts',
    from: ' && !this.isNewer(prefix, before)',
    to: '',
    killedBy: {
      file: SNAPSHOT,
      title:
        'a copy has the rows of its snapshot, although they are overwritten, deleted and created meanwhile',
    },
  },
  {
    name: 'snapshot-trusts-stamps',
    breaks: 'rule 56: a disk that issues stamps again leaves old rows out of its backup',
    file: 'storage/src/core/backup/snapshot.ts',
    from: ' && this.changed[prefix % FILTER_SLOTS] === 1',
    to: '',
    killedBy: { file: SNAPSHOT, title: 'a copy has the old rows whose stamps the disk issues again' },
  },
  {
    name: 'snapshot-without-limit',
    breaks: 'rule 56: saved rows fill the memory while the location stalls',
    file: 'storage/src/core/backup/snapshot.ts',
    from: 'this.savedBytes > SAVED_BYTES_MAX',
    to: 'false',
    killedBy: {
      file: SNAPSHOT,
      title: 'a snapshot is given up while the location stalls, and the copy still has every key',
    },
  },
  {
    name: 'snapshot-trusts-suspect-rows',
    breaks: 'rule 56: a node that may have forgotten a vote vouches for the cut',
    file: 'storage/src/core/backup/snapshot.ts',
    from: ' || row.suspectSince !== undefined',
    to: '',
    killedBy: {
      file: SNAPSHOT,
      title: 'a snapshot has gaps if a row is suspect, whether it is saved or scanned',
    },
  },
  {
    name: 'leads-ignore-cut',
    breaks: 'rule 56: a lead replies to a step between the snapshots',
    file: 'storage/src/core/routes.ts',
    from: "message.kind === 'proposeStep' || ",
    to: "message.kind === 'vote' && ",
    killedBy: LATE_SNAPSHOT,
  },
  {
    name: 'voters-ignore-cut',
    breaks: 'rule 56: a voter replies to a step between the snapshots',
    file: 'storage/src/core/routes.ts',
    from: ' || message.isStep === true',
    to: '',
    killedBy: LATE_SNAPSHOT,
  },
  {
    name: 'cut-on-timeout',
    breaks: 'rule 56: a node that has stopped waiting for the snapshots reports a cut',
    file: 'storage/src/core/backup/backup-barrier.ts',
    from: '!cut.haveAllTaken || ',
    to: '',
    killedBy: {
      file: SCENARIOS,
      title: 'if a node does not confirm its snapshot, transfers go on, and the backup is no cut',
    },
  },
  {
    name: 'cut-of-a-minority',
    breaks: 'rule 56: a backup counts as a cut although a majority could vote without its nodes',
    file: 'storage/src/core/backup/backup-barrier.ts',
    from: ' || !this.seesEveryVote(gathering, cut)',
    to: '',
    killedBy: { file: SCENARIOS, title: 'a backup without most owners of a key is no cut' },
  },
  {
    name: 'cut-waits-for-ticks',
    breaks: 'rule 56: transactions wait until each node has given up on a dead member by itself',
    file: 'storage/src/core/backup/backup-barrier.ts',
    from: 'this.groupOf(gathering).id === message.group',
    to: 'Boolean(0)',
    killedBy: {
      file: SCENARIOS,
      title: 'a backup without a dead member is a cut, and transfers do not wait for that member',
    },
  },
  {
    name: 'cut-with-gaps',
    breaks: 'rule 56: a backup counts as a cut although most owners may have forgotten a vote',
    file: 'storage/src/core/backup/cut.ts',
    from: 'withGaps === 0 ||',
    to: 'true ||',
    killedBy: {
      file: RESTORE,
      title: 'a torn backup is restored only with --allow-torn, and none is torn without transactions',
    },
  },
  {
    name: 'torn-backups-restore',
    breaks: 'rule 56: a restore takes a torn backup without being told to',
    file: 'storage/src/backup/restore-plan.ts',
    from: 'isTorn && !request.allowTorn',
    to: 'false',
    killedBy: {
      file: RESTORE,
      title: 'a torn backup is restored only with --allow-torn, and none is torn without transactions',
    },
  },
  {
    name: 'own-backups-tear',
    breaks: 'rule 56: founders start on their own backups, which are not of one moment',
    file: 'storage/src/backup/restore-plan.ts',
    from: 'wouldTear(newest, ofGeneration, founders)',
    to: 'false',
    killedBy: {
      file: RESTORE,
      title:
        'after transactions, own backups found a cluster only if they are one cut and every node has every key',
    },
  },
];
