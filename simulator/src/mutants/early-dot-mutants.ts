import type { Mutant } from './mutant.ts';

const WRITE = 'coordinator/src/core/write/write.ts';
const killedBy = (title: string) => ({ file: 'simulator/src/scenarios/quorums/early-dots.test.ts', title });

const byAtomicTest = (title: string) => ({
  file: 'simulator/src/scenarios/atomic/early-states.test.ts',
  title,
});

/** Bugs in how a lead's dot or state goes ahead of its sync. */
export const EARLY_DOT_MUTANTS: readonly Mutant[] = [
  {
    name: 'early-dot-acknowledges',
    breaks: 'rule 57: a lead counts towards W before its sync has ended',
    file: WRITE,
    from: 'this.takeDot(env, attempt, early);',
    to: 'this.takeDot(env, attempt, early);\n    this.leads.onLed(attempt);',
  },
  {
    name: 'early-dot-is-minted-again',
    breaks: 'rule 57: a restarted lead mints a second dot for a single-attempt write',
    file: 'coordinator/src/core/rpc/operations.ts',
    from: 'sent.hasEarlyDot = true;',
    to: 'sent.hasEarlyDot = false;',
    killedBy: killedBy('a lead that restarts after its early dot gets a copy, and mints no second dot'),
  },
  {
    name: 'early-dot-reports-stored-write',
    breaks: 'rule 57: a lead reports a write as stored before its sync has ended',
    file: 'shared/src/host/early.ts',
    from: "message.outcome === 'minted'",
    to: "message.outcome !== 'closed'",
    killedBy: killedBy('a lead sends no early dot for a write that it already holds'),
  },
  {
    name: 'early-dot-awaits-lost-reply',
    breaks: 'rule 57: a write waits for a reply that a NATS server has lost',
    file: WRITE,
    from: '?.isDotTaken !== true',
    to: '?.isDotTaken !== false',
    killedBy: killedBy(
      'a write to all owners is not delayed for long if a NATS server loses the reply after the early dot',
    ),
  },
  {
    name: 'early-state-is-a-vote',
    breaks: 'rule 57: the lead of an atomic key counts towards the majority before its sync has ended',
    file: 'coordinator/src/core/atomic/consensus.ts',
    from: 'isSynced ? undefined : requestId',
    to: 'undefined',
    killedBy: byAtomicTest("a lead's vote does not count until its sync has ended"),
  },
  {
    name: 'early-state-keeps-its-actor',
    breaks: 'rule 57: a lead that has lost a value goes on under its old ballot',
    file: 'storage/src/core/replica/atomic-lead.ts',
    from: 'stored.actor === dot.actor',
    to: 'bidderOf(stored) === minter.node',
    killedBy: byAtomicTest(
      'a lead that has lost an answered value claims the key again, and continues from that value',
    ),
  },
  {
    name: 'early-state-takes-any-vote',
    breaks: "rule 57: a restarted lead's vote counts for a state that it has lost",
    file: 'coordinator/src/core/rpc/operations.ts',
    from: '(sent.earlyState?.boot ?? from.boot) !== from.boot',
    to: 'Boolean(false)',
    killedBy: byAtomicTest("the vote of a restarted lead does not count for its earlier boot's state"),
  },
  {
    name: 'early-state-replaces-slow-lead',
    breaks: 'rule 57: a write fails if the syncs take over a quarter of its timeout',
    file: 'coordinator/src/core/atomic/consensus.ts',
    from: 'if (votes.awaitsMerge)',
    to: 'if (votes.awaitsLead)',
    killedBy: byAtomicTest('a write succeeds although the syncs take most of its timeout'),
  },
];
