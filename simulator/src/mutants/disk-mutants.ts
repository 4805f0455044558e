import type { Mutant } from './mutant.ts';

const SWEEPER = 'storage/src/core/expiry/sweeper.ts';
const ROWS = 'storage/src/core/expiry/expired-rows.ts';
const ROOM = 'storage/src/core/replica/room.ts';
const SWEEPS = 'simulator/src/scenarios/reaping/sweeps.integration.test.ts';
const CLUSTERS = 'simulator/src/scenarios/recovery/full-clusters.integration.test.ts';
const BURST = {
  file: CLUSTERS,
  title: '5 full nodes take writes again when a burst expires, also after a restart',
};

/** Bugs in what a node with a full disk takes and frees. */
export const DISK_MUTANTS: readonly Mutant[] = [
  {
    name: 'full-sweeps-skip-hints',
    breaks: 'rule 41: a full node frees a value whose touch is in a hint',
    file: SWEEPER,
    from: "sweep.byValue ? 'holders' : 'replicas'",
    to: "'replicas'",
    killedBy: { file: SWEEPS, title: 'full nodes keep a value whose touch is only on fallbacks' },
  },
  {
    name: 'full-sweeps-skip-rows',
    breaks: 'rule 41: a full node frees a value whose touch is on another owner',
    file: ROWS,
    from: ", replicas.find('rows', at)]",
    to: ']',
    killedBy: { file: SWEEPS, title: 'full nodes keep a value whose touch is only on one owner' },
  },
  {
    name: 'full-sweeps-trust-rot',
    breaks: 'rule 41: a corrupt row counts as one without a touch',
    file: ROWS,
    from: 'copy.suspectSince !== undefined) return true',
    to: 'copy.suspectSince !== undefined) return false',
    killedBy: {
      file: SWEEPS,
      title: 'full nodes keep a value of which one copy is corrupt, and so may have been touched',
    },
  },
  {
    name: 'full-sweeps-await-hints',
    breaks: 'rule 41: full nodes wait for hints that they cannot deliver',
    file: SWEEPER,
    from: 'new Set(byValue ? [] : ',
    to: 'new Set(',
    killedBy: BURST,
  },
  {
    name: 'full-refills-stop-sweeps',
    breaks: 'rule 41: a refill without room waits for the sweeps that wait for it',
    file: SWEEPER,
    from: 'if (!this.node.maySweep) this.abandon();',
    to: 'if (!this.node.maySweep || this.node.replicas.isRefilling) this.endShortage();',
    killedBy: { file: CLUSTERS, title: 'a refill that has run out of room ends when the burst expires' },
  },
  {
    name: 'hints-fill-the-reserve',
    breaks: 'rule 20: delivered hints use up the reserve',
    file: 'storage/src/core/hints/hint-exchange.ts',
    from: "request) || !this.store.hasRoomFor('copies')",
    to: 'request)',
    and: [
      {
        file: 'storage/src/core/hints/hint-exchange.ts',
        from: "if (!this.store.hasRoomFor('copies')) {",
        to: 'if (this.store.readOnly) {',
      },
      { file: 'storage/src/core/hints/hint-exchange.ts', from: " && store.hasRoomFor('copies')", to: '' },
    ],
    killedBy: BURST,
  },
  {
    name: 'deletes-fill-the-reserve',
    breaks: 'rule 20: tombstones use up the reserve',
    file: ROOM,
    from: 'if (store.hasRoomFor(use))',
    to: 'if (store.hasRoomFor(use) || !isRow(row))',
    killedBy: { file: CLUSTERS, title: 'deletes of absent keys do not use up the room for deleting a value' },
  },
];
