/**
 * What operators watch: every instrument there is. docs/operations/metrics.md is made of this table (`npm run docs:metrics`). Units are
 * UCUM's. Nothing that clients name is in any of them, and an attribute has a handful of values, whatever is stored.
 */
export interface Instrument {
  readonly kind: 'gauge' | 'counter' | 'histogram';
  readonly unit: string;
  /** One sentence, for whoever reads the metric itself. */
  readonly description: string;
  /** By attribute, its values: all of them, or what they name. */
  readonly attributes?: Readonly<Record<string, readonly string[] | 'a storage pod' | 'our own event names'>>;
  /** When somebody should look, in Markdown. */
  readonly worry: string;
  readonly of: 'coordinators' | 'storage pods' | 'all pods';
}

export const INSTRUMENTS = {
  // ---- is it serving? ----
  'circlet.request.duration': {
    kind: 'histogram',
    unit: 's',
    description: 'Requests of clients, from their head to their answer.',
    attributes: {
      'circlet.operation': ['get', 'put', 'delete', 'list', 'batch', 'other'],
      'circlet.outcome': ['ok', 'refused', 'failed'],
    },
    worry:
      'more than one in a thousand `failed` (5xx) for five minutes; a p99 beyond what clients were promised. `refused` (4xx) is theirs',
    of: 'coordinators',
  },
  'circlet.ready': {
    kind: 'gauge',
    unit: '1',
    description: 'Whether this coordinator can serve: 1, or 0.',
    worry: 'no coordinator has 1: Kubernetes sends them no requests, and nothing else here shows that',
    of: 'coordinators',
  },
  'circlet.request.active': {
    kind: 'gauge',
    unit: '{request}',
    description: 'Requests that wait for replicas now.',
    worry: 'it stays near `--requests-max`: further ones are answered 429',
    of: 'coordinators',
  },
  'circlet.request.memory': {
    kind: 'gauge',
    unit: 'By',
    description: 'Values of reads and writes under way, and responses that are being built or sent.',
    attributes: { 'circlet.held': ['values', 'responses'] },
    worry: 'their sum stays near `--bytes-max`: further large requests are answered 429',
    of: 'coordinators',
  },
  'circlet.quorum.count': {
    kind: 'counter',
    unit: '{request}',
    description: 'Reads and writes by what came of them.',
    attributes: {
      'circlet.quorum.outcome': [
        'met',
        'gave_way',
        'quorum_unavailable',
        'timeout',
        'stale_replicas',
        'overloaded',
        'refused',
        'internal',
      ],
    },
    worry:
      '`quorum_unavailable` and `timeout` grow: too few replicas can be reached, or they are slow. `gave_way`: reads are answered with fewer than R, as long as that goes on',
    of: 'coordinators',
  },
  'circlet.replica.call.duration': {
    kind: 'histogram',
    unit: 's',
    description: 'Questions of this coordinator to a storage pod, until their answer.',
    attributes: { 'circlet.node': 'a storage pod', 'circlet.call': ['read', 'write'] },
    worry: 'one pod is slower than the others: its disk, its processor or the way to it',
    of: 'coordinators',
  },
  'circlet.sibling.count': {
    kind: 'histogram',
    unit: '{value}',
    description: 'Concurrent values that a read has found.',
    worry: 'more than a few: clients write without the context of their read',
    of: 'coordinators',
  },
  'circlet.clock.offset': {
    kind: 'gauge',
    unit: 's',
    description: 'How far the wall clock of a coordinator is ahead of those of the storage pods.',
    worry:
      '0.1 either way. Beyond 0.5 it takes no writes of buckets in which [the last write wins](../http-api.md#concurrent-values) (`clock_off`)',
    of: 'coordinators',
  },
  // ---- is it converging? ----
  'circlet.member.count': {
    kind: 'gauge',
    unit: '{member}',
    description: 'Members of the cluster by what they are, each once.',
    attributes: { 'circlet.member.state': ['active', 'joining', 'leaving', 'refilling', 'suspect', 'down'] },
    worry: 'any is `down` for minutes, or anything but `active` for hours: `circlet status`',
    of: 'storage pods',
  },
  'circlet.hint.count': {
    kind: 'gauge',
    unit: '{hint}',
    description: 'Writes held for other pods, once for each of them.',
    worry: 'it grows though no member is down',
    of: 'storage pods',
  },
  'circlet.hint.size': {
    kind: 'gauge',
    unit: 'By',
    description: 'Keys and states of these writes.',
    worry:
      'it comes near `--hint-mib-max`: a full pod takes no more, and writes fail when all others are full or down',
    of: 'storage pods',
  },
  'circlet.hint.age': {
    kind: 'gauge',
    unit: 's',
    description: 'Age of the oldest of these writes; 0 without any.',
    worry: 'an hour, with no member down: `circlet hints` says what goes wrong',
    of: 'storage pods',
  },
  'circlet.hint.holder.count': {
    kind: 'gauge',
    unit: '{member}',
    description: 'Members that hold writes for this pod, which it has not fetched yet.',
    worry: 'it is above 0 for an hour',
    of: 'storage pods',
  },
  'circlet.repair.compared': {
    kind: 'counter',
    unit: '{row}',
    description:
      'Rows that were compared one by one with those of another owner, because a part of the tree differed; not those of a part that one of them lacked altogether.',
    worry: 'it grows for hours while nothing is repaired',
    of: 'storage pods',
  },
  'circlet.repair.repaired': {
    kind: 'counter',
    unit: '{row}',
    description: 'Rows that had something new when another owner sent them.',
    worry: 'it grows though all members are up: writes go past this pod',
    of: 'storage pods',
  },
  'circlet.transfer.count': {
    kind: 'gauge',
    unit: '{transfer}',
    description: 'Vnodes that the pod has still to fetch, once for each pod that it fetches them from.',
    worry: 'it is above 0 and has not fallen for ten minutes: `circlet cluster watch`',
    of: 'storage pods',
  },
  'circlet.reap.row.count': {
    kind: 'gauge',
    unit: '{row}',
    description: 'Rows of which reap rounds have something to take.',
    worry:
      'it grows from [round](../guarantees.md#what-is-deleted-is-forgotten) to round (`--reap-seconds`, a day)',
    of: 'storage pods',
  },
  'circlet.reap.age': {
    kind: 'gauge',
    unit: 's',
    description: 'Time since the last reap round that took something; absent before the first.',
    worry: 'three rounds, while `circlet.reap.row.count` is above 0',
    of: 'storage pods',
  },
  'circlet.reap.blocked': {
    kind: 'gauge',
    unit: '1',
    description: '1 for each thing that holds the next reap round up.',
    attributes: { 'circlet.reap.obstacle': ['start', 'hints', 'space', 'clock', 'change'] },
    worry:
      'for a day: deliver the hints, make room, set the clock, or end the change. Members that are not `active` hold rounds up as well',
    of: 'storage pods',
  },
  // ---- is it about to fill up? ----
  'circlet.disk.available': {
    kind: 'gauge',
    unit: 'By',
    description: 'Free space where the pod has its data.',
    worry: 'less than hints may still take (`--hint-mib-max`): a pod whose disk is full serves reads only',
    of: 'storage pods',
  },
  'circlet.store.size': {
    kind: 'gauge',
    unit: 'By',
    description: 'The file that the pod keeps its rows and hints in.',
    worry: 'it will have filled the disk within a week',
    of: 'storage pods',
  },
  'circlet.store.keys': {
    kind: 'gauge',
    unit: '{key}',
    description: 'Keys that the pod has as one of their owners.',
    worry: 'pods of equal weight differ by more than a third',
    of: 'storage pods',
  },
  // ---- what is slow? ----
  'circlet.commit.duration': {
    kind: 'histogram',
    unit: 's',
    description: 'Commits with something to write, to the disk and back.',
    worry: 'a p99 above 0.05: every write waits for it',
    of: 'storage pods',
  },
  'circlet.commit.events': {
    kind: 'histogram',
    unit: '{event}',
    description: 'Messages and timers that were handled in one commit.',
    worry: 'a median above 100: the pod is behind',
    of: 'storage pods',
  },
  'circlet.traffic.messages': {
    kind: 'counter',
    unit: '{message}',
    description: 'Messages sent to other pods.',
    attributes: {
      'circlet.traffic': ['requests', 'membership', 'hints', 'anti_entropy', 'refill', 'operators'],
    },
    worry: 'background work sends more than requests do, for hours',
    of: 'all pods',
  },
  'circlet.traffic.size': {
    kind: 'counter',
    unit: 'By',
    description: 'Bytes of these messages.',
    attributes: {
      'circlet.traffic': ['requests', 'membership', 'hints', 'anti_entropy', 'refill', 'operators'],
    },
    worry: 'the network is nearly full',
    of: 'all pods',
  },
  // The rest is named as Prometheus' own clients name it: dashboards for Node know these.
  nodejs_eventloop_lag_seconds: {
    kind: 'gauge',
    unit: 's',
    description: 'How late timers were since the last look.',
    attributes: { quantile: ['0.5', '0.99', '1'] },
    worry: 'a p99 above 0.1: something takes the processor away, or one turn takes too long',
    of: 'all pods',
  },
  process_cpu_seconds: {
    kind: 'counter',
    unit: 's',
    description: 'Processor time of the process.',
    worry: 'a pod uses a whole processor: it has no more than one thread for its work',
    of: 'all pods',
  },
  process_resident_memory_bytes: {
    kind: 'gauge',
    unit: 'By',
    description: 'Resident memory.',
    worry: 'near the limit of the container',
    of: 'all pods',
  },
  nodejs_memory_bytes: {
    kind: 'gauge',
    unit: 'By',
    description: 'Memory of the JavaScript engine, by kind.',
    attributes: { kind: ['heap_total', 'heap_used', 'external', 'array_buffers'] },
    worry: '`heap_used` grows for days',
    of: 'all pods',
  },
  process_start_time_seconds: {
    kind: 'gauge',
    unit: 's',
    description: 'When the process began, since 1970.',
    worry: 'it keeps changing: the process dies and is started again',
    of: 'all pods',
  },
  'circlet.alarm.time': {
    kind: 'gauge',
    unit: 's',
    description: 'When the last thing was logged as an error, since 1970; 0 while there was none.',
    worry: 'less than an hour ago: the log says what it was. A counter would not show the first one',
    of: 'all pods',
  },
  'circlet.events': {
    kind: 'counter',
    unit: '{event}',
    description: 'Notable things, by name.',
    attributes: { event: 'our own event names', level: ['debug', 'info', 'warn', 'error'] },
    worry:
      'those that are logged as errors are alarms. `gauges_unreadable`: metrics were missing from an answer',
    of: 'all pods',
  },
} as const satisfies Record<string, Instrument>;

export type InstrumentName = keyof typeof INSTRUMENTS;

/** Values by how large they were: `counts[i]` of them up to `bounds[i]`, and the last of them above all. */
export interface Distribution {
  readonly bounds: readonly number[];
  readonly counts: readonly number[];
  readonly sum: number;
  readonly count: number;
}

/** What an instrument shows at this moment. Of counters and histograms, all since the process began. */
export interface Reading {
  readonly name: InstrumentName;
  readonly value: number | Distribution;
  readonly attributes?: Readonly<Record<string, string>>;
}
