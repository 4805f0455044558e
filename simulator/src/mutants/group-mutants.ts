import type { Mutant, NamedTest } from './mutant.ts';

const GROUP = 'coordinator/src/core/transactions/group.ts';
const COPIES = 'coordinator/src/core/transactions/copies.ts';
const TRANSACTION = 'coordinator/src/core/transactions/transaction.ts';

const scenario = (title: string): NamedTest => ({
  file: 'simulator/src/scenarios/transactions/groups.test.ts',
  title,
});

const recovery = (title: string): NamedTest => ({
  file: 'simulator/src/scenarios/overload/recovery.integration.test.ts',
  title,
});

const OWN_RESULTS = scenario('commits once, and gives each member its own result, revision and ETag');
const RETRIES = scenario("answers a member's retry from a receipt that lasts 1000 ms, in a group too");

/** Bugs in how transactions that wait for each other commit as one, and in how they get over a burst. */
export const GROUP_MUTANTS: readonly Mutant[] = [
  {
    name: 'members-see-old-values',
    breaks: 'rule 59: a member does not see what earlier members have written',
    file: COPIES,
    from: 'this.drafts.get(copy) ?? copy.value',
    to: 'this.drafts.get(copy) ?? copy.before',
    killedBy: OWN_RESULTS,
  },
  {
    name: 'members-share-an-etag',
    breaks: "rule 59: a member's ETag still matches after a later member has overwritten its value",
    file: COPIES,
    from: 'const step = ++this.steps;',
    to: 'const step = (this.steps++ % 3) + 1;',
    killedBy: OWN_RESULTS,
  },
  {
    name: 'group-ignores-receipts',
    breaks: 'rule 59: a retry that is a member runs a second time',
    file: COPIES,
    from: 'const before = dropped(value);',
    to: 'const before = { ...dropped(value), receipts: NO_STATE };',
    killedBy: RETRIES,
  },
  {
    name: 'group-keeps-no-receipts',
    breaks: "rule 59: the applies leave out the members' receipts",
    file: 'shared/src/transaction/update.ts',
    from: 'if (update === undefined) return value;',
    to: 'if (update === undefined || update.mark !== "") return value;',
    killedBy: RETRIES,
  },
  {
    name: 'group-forgets-refusals',
    breaks: 'rule 59: the refusal of a retry leaves no receipt, so its first try can still commit',
    file: 'shared/src/transaction/update.ts',
    from: ' && receipts.length === 0',
    to: '',
    killedBy: scenario('records the refusal of a retry, so that its delayed first try is refused too'),
  },
  {
    name: 'get-ignores-updates',
    breaks: 'rules 51 and 59: a get returns the value from before a group that has committed',
    file: 'shared/src/transaction/resolve.ts',
    from: ', primary?.intent?.updates)',
    to: ')',
    killedBy: scenario('is seen by a get before it is applied'),
  },
  {
    name: 'hold-deletes',
    breaks: 'rule 59: a key that a group has only checked is deleted',
    file: 'shared/src/transaction/resolve.ts',
    from: ' || intent.updates !== undefined',
    to: '',
    killedBy: scenario('leaves a key that its members only check as it was'),
  },
  {
    name: 'member-answers-despite-abort',
    breaks: 'rule 59: a member reports what it did in memory, although the holds were ended',
    file: GROUP,
    from: "if (typeof decision === 'string') return 'aborted';",
    to: "if (typeof decision === 'string') return result;",
    killedBy: scenario('starts over, with nothing applied twice, if another coordinator ends its holds'),
  },
  {
    name: 'group-has-least-time',
    breaks: "rule 59: one member's timeout fails the others",
    file: GROUP,
    from: 'Math.max(...this.members',
    to: 'Math.min(...this.members',
    killedBy: scenario("does not share one member's timeout"),
  },
  {
    name: 'group-waits-for-every-key',
    breaks: "rule 59: one member's silent key holds up the others",
    file: GROUP,
    from: 'Math.min(forMs, spareMs)',
    to: 'Math.max(forMs, spareMs)',
    killedBy: scenario('goes on without a member whose key is silent'),
  },
  {
    name: 'group-beside-earlier-coordinator',
    breaks: 'rule 59: a coordinator of 0.4.0 meets holds that it cannot read',
    file: 'storage/src/core/replica/atomic-requests.ts',
    from: "unableToFollow('groups').length > 0",
    to: "unableToFollow('groups').length < 0",
    killedBy: scenario('is not formed while r runs 0.4.0'),
  },
  {
    name: 'one-pause-scatters-group',
    breaks: 'rule 59: after one pause of the nodes, all followers run alone',
    file: GROUP,
    from: "? 'missedOnce' :",
    to: "? 'runsAlone' :",
    killedBy: scenario('forms again after a pause in which the keys of all followers were silent'),
  },
  {
    name: 'late-leader-leaves-its-commit',
    breaks: 'rule 59: a refused leader whose time ends passes the keys on before the commit has ended',
    file: GROUP,
    from: 'yield* this.env.scheduler.until(deadlineMs, this.untilDecided(), late);',
    to: "if ((yield* caught(this.env.scheduler.until(deadlineMs, this.untilDecided(), late))) instanceof Failed) return 'aborted';",
    killedBy: scenario(
      'keeps its keys until its commit ends, although its refused leader has run out of time',
    ),
  },
  {
    name: 'group-leaves-late-holds',
    breaks: 'rule 59: a hold that the group has given up blocks its key',
    file: 'coordinator/src/core/transactions/attempt.ts',
    from: 'isGivenUp = true;',
    to: '',
    killedBy: scenario('drops a hold that is stored after it has given the key up'),
  },
  {
    name: 'group-ignores-pace',
    breaks: 'rule 59: a group takes more keys than the nodes can hold in time',
    file: 'coordinator/src/core/transactions/key-queues.ts',
    from: ': pace.keysMax',
    to: ': TRANSACTION_KEYS_MAX',
    killedBy: scenario('takes fewer keys if the nodes were slow to hold those of the group before it'),
  },
  {
    name: 'late-leader-begins',
    breaks: 'rule 54: a popular key is held for transactions that then time out',
    file: TRANSACTION,
    from: 'pace?.isTooLate(scope, beganMs) === true',
    to: 'beganMs === Infinity',
    killedBy: recovery('orders with a short timeout'),
  },
  {
    name: 'late-transaction-begins',
    breaks: 'rule 54: overloaded nodes store intents for transactions that then time out',
    file: TRANSACTION,
    from: 'tenantPace.isTooLate(this.scope, this.env.cycle.nowMs)',
    to: 'this.env.cycle.nowMs === Infinity',
    killedBy: recovery('transactions that share no key'),
  },
  {
    name: 'lease-ignores-pace',
    breaks: "rule 54: coordinators keep aborting each other's slow groups",
    file: TRANSACTION,
    from: '2 * (pace ?? tenantPace).attemptMs',
    to: '0',
    killedBy: scenario('is no longer aborted by waiting writes once it is known to be slow'),
  },
];
