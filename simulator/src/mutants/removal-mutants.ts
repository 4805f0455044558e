import type { Mutant } from './mutant.ts';

const CHANGE = 'shared/src/placement/change.ts';
const SCENARIOS = 'simulator/src/scenarios/reconfiguration/removals.integration.test.ts';

/** Bugs in the removal of a dead member. */
export const REMOVAL_MUTANTS: readonly Mutant[] = [
  {
    name: 'heirs-count-as-owners',
    breaks: 'rule 45: a strict write counts the heir of a member that an old coordinator still reads',
    file: 'coordinator/src/core/write/copies.ts',
    from: 'return asHint(transition);',
    to: 'return transition;',
  },
  {
    name: 'moves-wait-for-the-last-hint',
    breaks: 'rule 10: a removal never ends while clients write and N changes',
    file: 'storage/src/core/hints/hint-ledger.ts',
    from: ' && !this.passes.keepsUp(target)',
    to: '',
    killedBy: {
      file: 'simulator/src/scenarios/reconfiguration/ways-out.integration.test.ts',
      title: 'a removal ends while clients write and a change of N is switching',
    },
  },
  {
    name: 'sent-hints-count-as-delivered',
    breaks: 'rule 10: reads switch to a new owner that has not acknowledged its hints',
    file: 'storage/src/core/hints/hint-passes.ts',
    from: 'if (pass.unacked.size > 0) return;',
    to: '',
    killedBy: {
      file: 'storage/src/core/hints/hint-passes.test.ts',
      title: 'a target keeps up only once it has acknowledged every page of a pass',
    },
  },
  {
    name: 'one-pass-excuses-hints',
    breaks: 'I10: reads switch to a new owner that lacks a hint from a passing fault',
    file: 'storage/src/core/hints/hint-passes.ts',
    from: '>= STEADY_PASSES',
    to: '>= 1',
    killedBy: {
      file: 'simulator/src/scenarios/reconfiguration/hints-of-new-owners.test.ts',
      title:
        'a holder is not ready while a new owner lacks a hint, although that owner has just fetched the earlier ones',
    },
  },
  {
    name: 'targets-keep-up-while-unplugged',
    breaks: 'I10: a holder that was off the bus reports that a new owner has its hints',
    file: 'storage/src/core/node.ts',
    from: 'this.components.hints?.tick(this.now.monoMs);',
    to: 'if (readiness.ready) this.components.hints?.tick(this.now.monoMs);',
    killedBy: {
      file: 'simulator/src/scenarios/reconfiguration/hints-of-new-owners.test.ts',
      title:
        'a holder that was off the bus is not ready until the new owner has fetched the hints of that time',
    },
  },
  {
    name: 'heirs-fetch-nothing',
    breaks: 'rule 45: an heir is read although it has not fetched from the other owners',
    file: 'storage/src/core/refill/sources.ts',
    from: '  const phase = ring.topology.move?.phase;',
    to: "  if (ring.isRemoved(owners[slot] ?? '')) return [];\n  const phase = ring.topology.move?.phase;",
  },
  {
    name: 'hints-of-the-removed-are-dropped',
    breaks: 'rule 45: a hint for a removed member is dropped before its heir is known',
    file: 'storage/src/core/hints/hint-targets.ts',
    from: 'lacksHeir(nodes) ? nodes :',
    to: 'lacksHeir(nodes) ? [] :',
    killedBy: {
      file: 'storage/src/core/hints/hint-targets.test.ts',
      title: 'a hint for a removed member without an heir stays with its holder',
    },
  },
  {
    name: 'moves-wait-for-the-removed',
    breaks: 'rule 45: a move waits for a member that was removed',
    file: 'storage/src/core/reconfiguration/move-progress.ts',
    from: 'topology.members.filter((each) => !isRemoved(each));',
    to: 'topology.members;',
  },
  {
    name: 'second-removal-cancels-the-first',
    breaks: 'rule 45: a second removal drops the copies on the heirs of the first',
    file: CHANGE,
    from: 'isFillingHeirs(topology) ? marked : withoutGainsOfRemoved(marked)',
    to: 'withoutGainsOfRemoved(marked)',
    killedBy: {
      file: SCENARIOS,
      title: 'a second removal keeps a write that only the heir of the first has',
    },
  },
  {
    name: 'previous-owner-of-the-removed-is-skipped',
    breaks: 'rule 45: a previous owner drops the last copy, because its successor was removed',
    file: 'storage/src/core/refill/sources.ts',
    from: '(lacksOwner ? others : ring.previousOwners(vnode, name))',
    to: 'ring.previousOwners(vnode, name)',
    killedBy: {
      file: SCENARIOS,
      title:
        'a write that only a previous owner has survives the removal of two owners while a join is switching',
    },
  },
  {
    name: 'removals-can-be-cancelled',
    breaks: 'rule 45: a cancel drops copies that counted towards quorums',
    file: CHANGE,
    from: '  checkNoRemoval(topology);\n  if (move === undefined)',
    to: '  if (move === undefined)',
    killedBy: {
      file: SCENARIOS,
      title: 'a removal that waits for a second dead member finishes when that one is removed too',
    },
  },
];
