import type { Mutant } from './mutant.ts';

const FAIRNESS = 'simulator/src/scenarios/admission/fairness.integration.test.ts';
const FAIR_QUEUE = 'coordinator/src/core/admission/fair-queue.test.ts';
const ALONE = 'simulator/src/scenarios/admission/alone.long.test.ts';

/** Bugs that let one application slow another, or that slow an application which is alone. */
export const ADMISSION_MUTANTS: readonly Mutant[] = [
  {
    name: 'buckets-count-as-callers',
    breaks: 'rule 58: a caller gets more turns by using more buckets',
    file: 'coordinator/src/core/admission/tenant.ts',
    from: "caller: caller ?? '',",
    to: 'caller: `${caller}${latin1(key, 1, 2)}`,',
    killedBy: {
      file: FAIRNESS,
      title: 'a caller gets half of the cluster beside one with eight buckets and eight times the clients',
    },
  },
  {
    name: 'turns-ignore-weight',
    breaks: 'rule 58: a transaction costs one turn',
    file: 'coordinator/src/core/admission/fair-queue.ts',
    from: 'member.turnAt += weight;',
    to: 'member.turnAt += Math.sign(weight);',
    killedBy: { file: FAIR_QUEUE, title: 'a turn is charged by its weight' },
  },
  {
    name: 'newest-is-refused',
    breaks: 'rule 58: the 429 goes to whoever comes last',
    file: 'coordinator/src/core/admission/admission.ts',
    from: 'this.places.used - this.waiting + this.queued',
    to: 'this.places.used + this.queued',
    killedBy: { file: FAIRNESS, title: 'when the places run out, the flood that holds most gives them up' },
  },
  {
    name: 'keys-have-no-queue',
    breaks: "rule 58: a busy key fills its bucket's share",
    file: 'coordinator/src/core/admission/semaphores.ts',
    from: 'return held < Math.max(',
    to: 'return 0 * held < Math.max(',
    killedBy: {
      file: FAIRNESS,
      title: 'more overwrites of one key than there are places hold up no other key',
    },
  },
  {
    name: 'renewals-queue-with-their-application',
    breaks: 'rule 58: a flood makes its own application lose a lock',
    file: 'coordinator/src/core/admission/tenant.ts',
    from: 'caller: `${caller}\\0`',
    to: 'caller',
    killedBy: { file: FAIRNESS, title: "a lock is renewed at once beside its own application's flood" },
  },
  {
    name: 'waits-outlast-the-timeout',
    breaks: 'rule 58: a request is started when it can only time out',
    file: 'coordinator/src/core/admission/dispatcher.ts',
    from: 'Math.min(timeoutMs / 2, ',
    to: 'Math.min(0, ',
    killedBy: { file: FAIRNESS, title: 'is refused within its timeout, and is not applied' },
  },
  {
    name: 'stalled-transfers-fill-the-window',
    breaks: 'rule 58: large values that wait for a silent node hold up all others',
    file: 'coordinator/src/core/admission/transfers.ts',
    from: '!nodes.isAnyAwaited',
    to: 'true',
    killedBy: {
      file: 'coordinator/src/core/admission/transfers.test.ts',
      title: 'transfers that wait for a silent node do not fill the shared window',
    },
  },
  {
    name: 'lost-transfer-fills-the-window',
    breaks: 'rule 58: one lost frame holds up all large values',
    file: 'coordinator/src/core/admission/transfers.ts',
    from: 'started.startedMs > stalledMs',
    to: 'started.startedMs > 100 * stalledMs',
    killedBy: {
      file: 'simulator/src/scenarios/admission/fairness.integration.test.ts',
      title: 'a large put that waits for a lost frame holds up no other for long',
    },
  },
  {
    name: 'busy-lead-ends-a-pending-write',
    breaks: 'rule 31: overload leaves an atomic write with an unknown outcome',
    file: 'coordinator/src/core/atomic/consensus.ts',
    from: "this.outcome === 'unknown' && this.options.command.step === undefined",
    to: 'false',
    killedBy: {
      file: 'coordinator/src/core/atomic/consensus.test.ts',
      title: 'a write that an earlier lead may have applied asks a busy lead again',
    },
  },
  {
    name: 'window-is-fixed',
    breaks: 'rule 58: a shared node gets only a few requests, however slow its disk is',
    file: 'coordinator/src/core/cluster/node-window.ts',
    from: 'this.rate.completedIn(this.queueMs)',
    to: '0',
    killedBy: {
      file: ALONE,
      title: 'puts use the disks of nodes that take 20 ms to sync, alone and beside a quiet application',
    },
  },
  {
    name: 'key-limit-is-fixed',
    breaks: 'rule 58: a busy key on slow disks loses most of its throughput',
    file: 'coordinator/src/core/admission/dispatcher.ts',
    from: 'write.queueMs = KEY_QUEUE_COMMITS * commitMs;',
    to: 'write.queueMs = 0 * KEY_QUEUE_COMMITS;',
    killedBy: {
      file: ALONE,
      title: 'a counter on slow disks takes far more increments at once than its first limit',
    },
  },
  {
    name: 'key-limit-ignores-the-queue',
    breaks: "rule 58: a busy key gets only a few writes through each length of its application's queue",
    file: 'coordinator/src/core/admission/semaphores.ts',
    from: 'UNITS_PER_NEIGHBOUR = 1 / 4',
    to: 'UNITS_PER_NEIGHBOUR = 0',
    killedBy: { file: ALONE, title: "a counter keeps up beside its own application's flood, alone" },
  },
];
