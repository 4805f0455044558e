import type { Mutant } from './mutant.ts';

const READ = 'coordinator/src/core/read/read.ts';
const SCENARIOS = 'simulator/src/scenarios/api/silence.test.ts';

/** Bugs that take silence for absence. */
export const SILENCE_MUTANTS: readonly Mutant[] = [
  {
    name: 'reads-go-on-without-silent-owners',
    breaks: 'I18: a read does without owners that are only restarting',
    file: READ,
    from: 'downAfterOf(options.quorum)',
    to: '0',
  },
  {
    name: 'hints-count-at-once',
    breaks: 'I18: a write is acknowledged from hints while its owners are only restarting',
    file: 'coordinator/src/core/write/write.ts',
    from: "wait.untilDown(env, replication.neededOwners(env), 'wait')",
    to: 'false',
    killedBy: { file: SCENARIOS, title: 'a put does not give up on owners that come back while NATS stalls' },
  },
  {
    name: 'hints-count-at-the-deadline',
    breaks: 'rule 44: a short timeout acknowledges a write while its owners are only restarting',
    file: 'coordinator/src/core/write/write.ts',
    from: "this.wait.areDown(env, replication.neededOwners(env), 'wait')",
    to: 'this.isHeld',
    killedBy: {
      file: 'simulator/src/scenarios/quorums/short-timeouts.test.ts',
      title: 'a put with a short timeout is not acknowledged without most owners until they are down',
    },
  },
  {
    name: 'second-read-forgets-the-write',
    breaks: 'I12: a touch that was sent before a reap round is reported as not applied',
    file: 'coordinator/src/core/request/run.ts',
    from: 'this.interrupted = result;',
    to: '',
    killedBy: {
      file: 'simulator/src/scenarios/reaping/lost-leads.test.ts',
      title: 'the outcome of a touch stays unknown if its second read fails',
    },
  },
  {
    name: 'second-read-touches-anew',
    breaks: 'rule 33: a touch that a reap round interrupted also expires a later write',
    file: 'coordinator/src/core/kinds/touch.ts',
    from: 'touchedLike(stored.state, sent.state, atMs)',
    to: 'touched(stored.state, atMs, expiresAtMs)',
    killedBy: {
      file: 'simulator/src/scenarios/reaping/lost-leads.test.ts',
      title: 'a touch that reads again undoes no later touch or put',
    },
  },
  {
    name: 'stalls-count-as-absence',
    breaks: 'rule 44: after an outage of NATS, the nodes that reconnect last are down',
    file: 'coordinator/src/core/cluster/cluster-state.ts',
    from: 'if (stallMs > 0)',
    to: 'if (stallMs < 0)',
    killedBy: {
      file: SCENARIOS,
      title: 'a long outage of NATS takes no owner down, although other nodes are back first',
    },
  },
  {
    name: 'owners-are-down-while-nobody-answers',
    breaks: 'rule 44: a stall of the bus lets a client start from an empty value',
    file: READ,
    from: "this.replies.hasAny ? 'wait' : 'give_up'",
    to: "'give_up'",
    killedBy: {
      file: 'coordinator/src/core/read/read-late.test.ts',
      title: 'a read that finds no value goes on waiting while the other nodes are silent too',
    },
  },
  {
    name: 'strict-replaces-do-without-owners',
    breaks: 'rule 44: a replace ignores that its client asked for a strict quorum',
    file: 'coordinator/src/core/request/quorum.ts',
    from: "quorum.withoutOwners === 'fail' ?",
    to: 'false ?',
    killedBy: {
      file: 'simulator/src/scenarios/api/replace.test.ts',
      title: 'a replace with r=quorum fails while two owners are down',
    },
  },
];
