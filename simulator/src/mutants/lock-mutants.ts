import type { Mutant, NamedTest } from './mutant.ts';

const LOCK = 'coordinator/src/core/locks/lock.ts';
const OWNERSHIP = 'coordinator/src/core/locks/ownership.ts';
const QUEUE = 'coordinator/src/core/locks/queue.ts';
const WAITERS = 'coordinator/src/core/locks/waiters.ts';

const scenario = (title: string, name = 'locks'): NamedTest => ({
  file: `simulator/src/scenarios/locks/${name}.test.ts`,
  title,
});

/** Bugs in how a lock changes hands. */
export const LOCK_MUTANTS: readonly Mutant[] = [
  {
    name: 'lock-granted-over-an-owner',
    breaks: 'rule 47: a request that does not know the key overwrites its owner',
    file: OWNERSHIP,
    from: "{ kind: 'absent' as const }",
    to: 'undefined',
  },
  {
    name: 'lock-waiter-misses-being-passed',
    breaks:
      'rule 47: a waiter that was passed over joins again only at the next refresh, behind later arrivals',
    file: LOCK,
    from: 'this.waiters.isAnyPassedBy(seen)',
    to: 'false',
    killedBy: scenario(
      'a waiter that is passed over between two of its requests stays ahead of later arrivals',
    ),
  },
  {
    name: 'lock-token-is-constant',
    breaks: 'rule 47: a new owner does not get a higher token',
    file: LOCK,
    from: 'isExtension ? over.token : `${revision}`',
    to: 'isExtension ? over.token : `${revision * 0n + 1n}`',
  },
  {
    name: 'lock-value-is-inherited',
    breaks: 'rule 47: a new holder shows the value of the one before',
    file: LOCK,
    from: 'laterValue(over.value, first) : first',
    to: 'laterValue(over.value, first) : (over?.value ?? first)',
  },
  {
    name: 'late-renewal-restores-a-value',
    breaks: 'rule 47: a late request replaces a newer value',
    file: 'coordinator/src/core/locks/holder-value.ts',
    from: '? sent : stored',
    to: '? sent : sent',
    killedBy: scenario(
      'neither a late renewal nor a repeated acquisition brings back an older value',
      'values',
    ),
  },
  {
    name: 'offer-shows-a-holder',
    breaks: 'rule 47: followers take a waiter that may be gone for the holder',
    file: OWNERSHIP,
    from: 'key.leaseMs <= HANDOVER_SECONDS',
    to: 'key.leaseMs < HANDOVER_SECONDS',
    killedBy: scenario('an offer that its waiter has not taken shows no holder', 'values'),
  },
  {
    name: 'lock-goes-to-the-last-waiter',
    breaks: 'rule 47: the lock is handed to the waiter that came last',
    file: LOCK,
    from: 'const [first] = queue.behind(key.contender);',
    to: 'const first = queue.behind(key.contender).at(-1);',
  },
  {
    name: 'lock-handed-to-a-served-place',
    breaks: 'rule 47: an old view of the queue offers the lock to a contender that has had its turn',
    file: LOCK,
    from: 'queue.lists(key.contender) ? sinceMs - RECENT_MS : sinceMs',
    to: 'sinceMs - RECENT_MS',
  },
  {
    name: 'handover-is-not-extended',
    breaks: 'rule 47: a waiter takes an offer of seconds for its whole lease',
    file: LOCK,
    from: 'granting(over, holder, ttlSeconds, value), serves',
    to: 'granting(over, holder, isExtension ? 3 : ttlSeconds, value), serves',
    killedBy: scenario('a waiter of another coordinator has its whole lease when it is granted the lock'),
  },
  {
    name: 'handover-lasts-a-lease',
    breaks: 'rule 47: a dead waiter holds the lock for its whole lease',
    file: 'shared/src/atomic/lock-format.ts',
    from: 'HANDOVER_SECONDS = 3',
    to: 'HANDOVER_SECONDS = 86_400',
    killedBy: scenario('2 waiters of a dead coordinator delay the next by seconds, and not by their leases'),
  },
  {
    name: 'handover-ignores-release',
    breaks: 'rule 47: a waiter of 0.1.0 is offered the lock for its whole lease, although it may be dead',
    file: LOCK,
    from: 'seconds <= HANDOVER_SECONDS',
    to: 'seconds >= HANDOVER_SECONDS',
    killedBy: scenario(
      'a waiter that would rely on an offer for its whole lease is left to take the free key, and loses its place if it does not',
    ),
  },
  {
    name: 'lock-passes-a-resumed-place',
    breaks: 'rule 47: a handover passes over a place that is reserved only in an outdated view',
    file: LOCK,
    from: '!queue.isReservedAhead(next)',
    to: 'true',
    killedBy: scenario('a place that is resumed through q 40 ms before a release through p gets its turn'),
  },
  {
    name: 'lock-forgets-a-passed-reservation',
    breaks: 'rule 47: a reserved place that is passed over once goes behind every waiter',
    file: LOCK,
    from: 'this.queue.isReservedAhead(contender)',
    to: 'false',
    killedBy: scenario('places that p has passed over lose only that turn when they are resumed through q'),
  },
  {
    name: 'lock-taken-back-from-a-twin',
    breaks: 'rule 47: an abandoned request releases the lock that a repeated one has returned',
    file: LOCK,
    from: '(action.etag ?? key.etag) === key.etag',
    to: 'true',
    killedBy: scenario('taking back a grant spares a lock that a repeated request has been granted since'),
  },
  {
    name: 'lock-offer-is-not-passed-on',
    breaks: 'rule 47: a waiter that hangs up costs the others seconds',
    file: LOCK,
    from: "key.kind === 'offered' && waiters.hasDeparted(key.contender)",
    to: 'false',
    killedBy: scenario('a lock that is offered to a waiter just as it hangs up goes on to the next'),
  },
  {
    name: 'unheard-grant-is-kept',
    breaks: 'rule 47: a request that hangs up as it wins holds the lock for a lease',
    file: LOCK,
    from: 'this.takeBack(holder, undo)',
    to: 'void this.takeBack',
    killedBy: scenario('a lock whose request hangs up while it is being granted is released'),
  },
  {
    name: 'dead-waiter-gets-a-whole-lease',
    breaks: 'rule 47: a waiter whose machine has died blocks the lock for its lease',
    file: LOCK,
    from: 'isShort ? HANDOVER_SECONDS : wholeSeconds',
    to: 'wholeSeconds',
    killedBy: scenario('a waiter that has died with its connection open holds the lock for three seconds'),
  },
  {
    name: 'lock-place-is-not-renewed',
    breaks: 'rule 47: a long wait loses its place',
    file: WAITERS,
    from: 'place.liveUntilMs < atMs + neededMs',
    to: 'atMs + neededMs < 0',
    killedBy: scenario('a waiter keeps its place for longer than a place lasts'),
  },
  {
    name: 'lock-withdrawal-is-not-written',
    breaks: 'rule 47: a contender that gives up through another coordinator stays in the queue',
    file: QUEUE,
    from: 'set(id, withdrawnAt(atMs))',
    to: 'set(id, withdrawnAt(atMs) && atMs)',
    killedBy: scenario(
      'a waiter of q that gives up through r leaves the queue, although its request stays open',
    ),
  },
];
