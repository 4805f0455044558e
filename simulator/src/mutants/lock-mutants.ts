import type { Mutant } from './mutant.ts';

const QUEUE = 'client/src/atomic/lock-queue.test.ts';
const HANDOVER = {
  file: QUEUE,
  title: 'a handover lasts three seconds, and the waiter extends it to its lease before it works',
};

/** Bugs in how a lock changes hands. */
export const LOCK_MUTANTS: readonly Mutant[] = [
  {
    name: 'handover-is-not-extended',
    breaks: 'locks: a waiter takes a handover of seconds for its whole lease',
    file: 'client/src/atomic/lock.ts',
    from: '() => Infinity',
    to: '() => 0',
    killedBy: HANDOVER,
  },
  {
    name: 'handover-lasts-a-lease',
    breaks: 'locks: a dead waiter holds the lock for its whole lease',
    file: 'client/src/atomic/lock-value.ts',
    from: 'HANDOVER_SECONDS = 3',
    to: 'HANDOVER_SECONDS = 86_400',
    killedBy: HANDOVER,
  },
  {
    name: 'handover-ignores-release',
    breaks: 'locks: a waiter of release 44b1ef39 is handed the lock, although it may be dead',
    file: 'client/src/atomic/handover.ts',
    from: 'ttlSeconds > HANDOVER_SECONDS',
    to: 'ttlSeconds < -HANDOVER_SECONDS',
    killedBy: {
      file: QUEUE,
      title: 'a waiter that would rely on a handover for its whole lease is left to take the free key',
    },
  },
];
