/**
 * Every metric that Circlet exports. `npm run docs:metrics` generates docs/reference/metrics.md from this table.
 * Units follow UCUM. No attribute holds a name chosen by a client, so cardinality does not grow with the data.
 */
export interface Instrument {
  readonly kind: 'gauge' | 'counter' | 'histogram';
  readonly unit: string;
  /** One sentence, exported as the metric's help text. */
  readonly description: string;
  /** Each attribute's possible values, or a description of them. */
  readonly attributes?: Readonly<
    Record<string, readonly string[] | 'a storage node' | 'the event name' | 'its holder'>
  >;
  /** When an operator should act, in Markdown. */
  readonly worry: string;
  readonly of: 'coordinators' | 'storage nodes' | 'all processes';
}

export const INSTRUMENTS = {
  // ---- requests ----
  'circlet.request.duration': {
    kind: 'histogram',
    unit: 's',
    description:
      'Duration of client requests, from receipt of the headers to the response, without the time spent in `wait`.',
    attributes: {
      'circlet.operation': [
        'get',
        'put',
        'delete',
        'touch',
        'list',
        'batch',
        'atomic_get',
        'atomic_put',
        'atomic_patch',
        'atomic_delete',
        'atomic_touch',
        'atomic_list',
        'transaction',
        'snapshot',
        'lock',
        'other',
      ],
      'circlet.outcome': ['ok', 'refused', 'failed'],
    },
    worry:
      'More than 0.1% are `failed` (5xx) for five minutes, or the p99 exceeds your target. `refused` counts 4xx.',
    of: 'coordinators',
  },
  'circlet.ready': {
    kind: 'gauge',
    unit: '1',
    description: '1 if this coordinator is ready to serve, else 0.',
    worry: 'No coordinator is ready. None then receives requests, so no failure rate shows the outage.',
    of: 'coordinators',
  },
  'circlet.unavailable': {
    kind: 'gauge',
    unit: '1',
    description: 'Share of the keys for which requests with the default quorums fail.',
    attributes: { 'circlet.use': ['write', 'read', 'quorum_read', 'atomic'] },
    worry: 'Above 0. `circlet status` names the nodes that cause it.',
    of: 'coordinators',
  },
  'circlet.request.active': {
    kind: 'gauge',
    unit: '{request}',
    description: 'Requests that are waiting for their turn or for replicas.',
    worry: 'It stays near `--requests-max`, beyond which the busiest caller or bucket gets 429.',
    of: 'coordinators',
  },
  'circlet.request.wait.duration': {
    kind: 'histogram',
    unit: 's',
    description: 'How long requests waited for their turn, at busy nodes or at a busy key.',
    attributes: { 'circlet.wait.cause': ['nodes', 'key'] },
    worry:
      'Waits for `nodes` go on for minutes: the cluster is too small for its load. `circlet status` names the busiest.',
    of: 'coordinators',
  },
  'circlet.request.memory': {
    kind: 'gauge',
    unit: 'By',
    description: 'Bytes held for reads and writes in flight, and for unsent responses.',
    attributes: { 'circlet.held': ['values', 'responses'] },
    worry: 'The sum stays near `--bytes-max`, beyond which large requests get 429.',
    of: 'coordinators',
  },
  'circlet.watch.active': {
    kind: 'gauge',
    unit: '{watch}',
    description: 'Open watch streams, and requests that wait for a change or a lock.',
    attributes: { 'circlet.watch.kind': ['stream', 'wait'] },
    worry:
      'The sum stays near `--watches-max`, beyond which watches get 429. Waiters for locks have as many places again.',
    of: 'coordinators',
  },
  'circlet.watch.change.count': {
    kind: 'counter',
    unit: '{event}',
    description: 'Change events sent, counted once per stream.',
    worry: 'It far exceeds the writes times their watchers: streams are starting over.',
    of: 'coordinators',
  },
  'circlet.watch.reset.count': {
    kind: 'counter',
    unit: '{event}',
    description: 'Times that a stream began to send all of its keys, by reason.',
    attributes: { 'circlet.reset.reason': ['start', 'cursor', 'topology', 'disk', 'reaped'] },
    worry: 'It keeps growing outside a move. For `start`, clients are reconnecting without their cursor.',
    of: 'coordinators',
  },
  'circlet.transaction.count': {
    kind: 'counter',
    unit: '{request}',
    description:
      'Valid requests for a transaction, by outcome. A condition that does not hold counts as `refused`.',
    attributes: { 'circlet.outcome': ['committed', 'refused', 'contended', 'failed'] },
    worry: '`contended` grows: too many transactions share a key, and get 429 at their timeout.',
    of: 'coordinators',
  },
  'circlet.transaction.conflicts': {
    kind: 'counter',
    unit: '{conflict}',
    description: 'Times that a request found its key held by a transaction, and had to try again.',
    attributes: { 'circlet.blocked': ['transaction', 'single_key'] },
    worry: 'There are several for each commit. Take the busiest key out of the transactions.',
    of: 'coordinators',
  },
  'circlet.intent.settled': {
    kind: 'counter',
    unit: '{intent}',
    description:
      'Intents that this coordinator applied or dropped for a transaction that had not finished in time.',
    worry: 'It grows although no process has failed: disks or coordinators stall.',
    of: 'coordinators',
  },
  'circlet.quorum.count': {
    kind: 'counter',
    unit: '{request}',
    description: 'Reads and writes, by outcome.',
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
      '`quorum_unavailable` or `timeout` grows: replicas are unreachable or slow. `gave_way` counts reads in which empty fallbacks stood in for owners.',
    of: 'coordinators',
  },
  'circlet.replica.call.duration': {
    kind: 'histogram',
    unit: 's',
    description: 'Time from a request to a storage node until its reply.',
    attributes: { 'circlet.node': 'a storage node', 'circlet.call': ['read', 'write'] },
    worry: 'One node is slower than the others. Check its disk, CPU and network.',
    of: 'coordinators',
  },
  'circlet.replica.slow': {
    kind: 'gauge',
    unit: '1',
    description: '1 while this coordinator finds a storage node far slower than others.',
    attributes: { 'circlet.node': 'a storage node' },
    worry: 'It stays 1. Check the node’s disk, CPU and network.',
    of: 'coordinators',
  },
  'circlet.sibling.count': {
    kind: 'histogram',
    unit: '{value}',
    description: 'Siblings found per read.',
    worry: 'Reads find more than a few: clients are writing without a context.',
    of: 'coordinators',
  },
  'circlet.clock.offset': {
    kind: 'gauge',
    unit: 's',
    description: 'How far the wall clock of this coordinator is ahead of the storage nodes.',
    worry: 'It exceeds 0.1 s either way. Beyond 0.5 s, writes to `lww` buckets fail with `clock_off`.',
    of: 'coordinators',
  },
  // ---- replication ----
  'circlet.member.count': {
    kind: 'gauge',
    unit: '{member}',
    description: 'Cluster members by state, each counted once.',
    attributes: { 'circlet.member.state': ['active', 'joining', 'leaving', 'refilling', 'suspect', 'down'] },
    worry: 'A member is `down` for minutes, or not `active` for hours. Run `circlet status`.',
    of: 'storage nodes',
  },
  'circlet.hint.count': {
    kind: 'gauge',
    unit: '{hint}',
    description: 'Hints stored for other nodes, counted once per target.',
    worry: 'It grows although no member is down.',
    of: 'storage nodes',
  },
  'circlet.hint.size': {
    kind: 'gauge',
    unit: 'By',
    description: 'Bytes of the stored hints.',
    worry: 'It approaches `--hint-mib-max`. Writes fail once every fallback is full or down.',
    of: 'storage nodes',
  },
  'circlet.hint.age': {
    kind: 'gauge',
    unit: 's',
    description: 'Age of the oldest stored hint, or 0 if there is none.',
    worry: 'It reaches an hour while no member is down. Run `circlet hints`.',
    of: 'storage nodes',
  },
  'circlet.hint.holder.count': {
    kind: 'gauge',
    unit: '{member}',
    description: 'Members with hints that this node has not fetched yet.',
    worry: 'It stays above 0 for an hour.',
    of: 'storage nodes',
  },
  'circlet.intent.count': {
    kind: 'gauge',
    unit: '{key}',
    description: 'Keys on this node that have the intent of an unfinished transaction.',
    worry: 'It stays above 0 after transactions have stopped.',
    of: 'storage nodes',
  },
  'circlet.intent.age': {
    kind: 'gauge',
    unit: 's',
    description: 'Age of the oldest intent, or 0 if there is none. A restart resets it.',
    worry: 'It exceeds a minute. Run `circlet status`.',
    of: 'storage nodes',
  },
  'circlet.repair.compared': {
    kind: 'counter',
    unit: '{row}',
    description:
      'Rows that anti-entropy compared individually, excluding ranges that one side lacked entirely.',
    worry: 'It grows for hours while nothing is repaired.',
    of: 'storage nodes',
  },
  'circlet.repair.repaired': {
    kind: 'counter',
    unit: '{row}',
    description: 'Rows that were updated with data from another owner.',
    worry: 'It grows although all members are up: writes are missing this node.',
    of: 'storage nodes',
  },
  'circlet.transfer.count': {
    kind: 'gauge',
    unit: '{transfer}',
    description: 'Vnodes that this node still has to fetch, counted once per source.',
    worry: 'It is above 0 and has not fallen for ten minutes. Run `circlet cluster watch`.',
    of: 'storage nodes',
  },
  'circlet.majority.lost.time': {
    kind: 'gauge',
    unit: 's',
    description:
      'Unix time at which this node last found that a majority of a vnode’s replicas had lost data, or 0.',
    worry: 'It is within the last day: atomic keys may have gone back to earlier values.',
    of: 'storage nodes',
  },
  'circlet.backup.complete.time': {
    kind: 'gauge',
    unit: 's',
    description:
      'Unix time at which the last complete backup of this cluster began, or 0. Only nodes with a backup location have it.',
    worry: 'Its age, `time()` minus the highest value, exceeds 1.5 intervals.',
    of: 'storage nodes',
  },
  'circlet.backup.interval': {
    kind: 'gauge',
    unit: 's',
    description: 'The expected time between backups: `--backup-every-hours`, or a day if that is 0.',
    worry: 'It is longer than the span of writes that you can afford to lose.',
    of: 'storage nodes',
  },
  'circlet.reap.row.count': {
    kind: 'gauge',
    unit: '{row}',
    description: 'Rows with data for a reap round to remove.',
    worry: 'It grows from one round to the next (`--reap-seconds`).',
    of: 'storage nodes',
  },
  'circlet.reap.age': {
    kind: 'gauge',
    unit: 's',
    description: 'Time since the last reap round that removed data; absent before the first.',
    worry: 'It exceeds three intervals while `circlet.reap.row.count` is above 0.',
    of: 'storage nodes',
  },
  'circlet.reap.blocked': {
    kind: 'gauge',
    unit: '1',
    description: '1 for each obstacle that blocks the next reap round.',
    attributes: { 'circlet.reap.obstacle': ['start', 'hints', 'space', 'clock', 'change'] },
    worry: 'It stays 1 for a day. Members that are not `active` also block rounds.',
    of: 'storage nodes',
  },
  // ---- capacity ----
  'circlet.disk.available': {
    kind: 'gauge',
    unit: 'By',
    description: 'Free space on the data volume, less what RocksDB keeps for compactions.',
    worry: 'It is less than hints may still take (`--hint-mib-max`). A full node takes no new values.',
    of: 'storage nodes',
  },
  'circlet.store.missing': {
    kind: 'gauge',
    unit: '1',
    description: '1 while the files that the node has open are deleted or replaced, and otherwise 0.',
    worry: 'It is 1. The node refuses writes, and loses its data if it stops.',
    of: 'storage nodes',
  },
  'circlet.store.size': {
    kind: 'gauge',
    unit: 'By',
    description: 'Size of the file that stores the rows and hints.',
    worry: 'It will fill the disk within a week.',
    of: 'storage nodes',
  },
  'circlet.store.keys': {
    kind: 'gauge',
    unit: '{key}',
    description: 'Rows that this node stores as an owner, including those of deleted and expired keys.',
    worry: 'Nodes of equal weight differ by more than a third.',
    of: 'storage nodes',
  },
  'circlet.store.live.keys': {
    kind: 'gauge',
    unit: '{key}',
    description: 'Keys with a value of which this node has a replica. Absent while the node counts them.',
    worry: 'It falls although no application deletes keys.',
    of: 'storage nodes',
  },
  // ---- latency and process ----
  'circlet.commit.duration': {
    kind: 'histogram',
    unit: 's',
    description: 'Duration of commits that write to disk.',
    worry: 'The p99 exceeds 0.05 s. Every write waits for a commit.',
    of: 'storage nodes',
  },
  'circlet.commit.events': {
    kind: 'histogram',
    unit: '{event}',
    description: 'Messages and timers per commit group.',
    worry: 'The median exceeds 100: the node is falling behind.',
    of: 'storage nodes',
  },
  'circlet.bus.connected': {
    kind: 'gauge',
    unit: '1',
    description: '1 if this process is connected to a NATS server that responds, else 0.',
    worry: 'It is 0 on every process: NATS is down, or refuses the credentials.',
    of: 'all processes',
  },
  'circlet.credential.expiry.time': {
    kind: 'gauge',
    unit: 's',
    description: 'Unix time at which a token, a certificate or a CA expires.',
    attributes: {
      'circlet.credential.kind': ['token', 'certificate', 'ca'],
      'circlet.credential.name': 'its holder',
    },
    worry: 'It is less than 30 days away, or 14 for a token.',
    of: 'all processes',
  },
  'circlet.traffic.messages': {
    kind: 'counter',
    unit: '{message}',
    description: 'Messages sent to other processes, by purpose.',
    attributes: {
      'circlet.traffic': ['requests', 'membership', 'hints', 'anti_entropy', 'refill', 'operators'],
    },
    worry: 'Background work sends more than requests do, for hours.',
    of: 'all processes',
  },
  'circlet.traffic.size': {
    kind: 'counter',
    unit: 'By',
    description: 'Bytes sent to other processes, by purpose.',
    attributes: {
      'circlet.traffic': ['requests', 'membership', 'hints', 'anti_entropy', 'refill', 'operators'],
    },
    worry: 'The network is nearly saturated.',
    of: 'all processes',
  },
  'circlet.traffic.cross_zone.size': {
    kind: 'counter',
    unit: 'By',
    description:
      'An estimate of the bytes between zones. Add up all processes. It leaves out what NATS, TLS and TCP add, which is most of the traffic of an idle cluster. It is rough while a node uses a NATS server of another zone, and a coordinator without `--zone` counts all its traffic.',
    worry: 'It grows much faster than twice the bytes that clients write. `circlet status` says why.',
    of: 'all processes',
  },
  // These follow the naming of Prometheus's client libraries, so standard Node dashboards work.
  nodejs_eventloop_lag_seconds: {
    kind: 'gauge',
    unit: 's',
    description: 'Event loop delay since the previous scrape.',
    attributes: { quantile: ['0.5', '0.99', '1'] },
    worry: 'The p99 exceeds 0.1 s: the process lacks CPU time, or one task runs too long.',
    of: 'all processes',
  },
  process_cpu_seconds: {
    kind: 'counter',
    unit: 's',
    description: 'CPU time of the process.',
    worry: 'The process uses a whole core, which is all that its one working thread can use.',
    of: 'all processes',
  },
  process_resident_memory_bytes: {
    kind: 'gauge',
    unit: 'By',
    description: 'Resident memory.',
    worry: 'It approaches the memory limit.',
    of: 'all processes',
  },
  nodejs_memory_bytes: {
    kind: 'gauge',
    unit: 'By',
    description: 'Memory of the JavaScript engine, by kind.',
    attributes: { kind: ['heap_total', 'heap_used', 'external', 'array_buffers'] },
    worry: '`heap_used` grows for days.',
    of: 'all processes',
  },
  process_start_time_seconds: {
    kind: 'gauge',
    unit: 's',
    description: 'Start time of the process, as Unix time.',
    worry: 'It keeps changing: the process is restarting.',
    of: 'all processes',
  },
  'circlet.alarm.time': {
    kind: 'gauge',
    unit: 's',
    description:
      'Unix time of the last error-level log event, or 0 if there was none. A lasting alarm counts as new until it ends, and then not at all.',
    worry:
      'It is within the last hour. Read the log. This is a timestamp because the rate of a new counter would miss the first event.',
    of: 'all processes',
  },
  'circlet.alarm.active': {
    kind: 'gauge',
    unit: '1',
    description: '1 while the lasting alarm of this name is raised, and otherwise 0.',
    attributes: { event: 'the event name' },
    worry: 'It is 1. `circlet status` gives the cause.',
    of: 'all processes',
  },
  'circlet.events': {
    kind: 'counter',
    unit: '{event}',
    description: 'Log events, by name and level.',
    attributes: { event: 'the event name', level: ['debug', 'info', 'warn', 'error'] },
    worry: 'Any event has level `error`. `gauges_unreadable` means that a scrape lacked some metrics.',
    of: 'all processes',
  },
} as const satisfies Record<string, Instrument>;

export type InstrumentName = keyof typeof INSTRUMENTS;

/** A histogram. `counts[i]` is the size of the bucket that ends at `bounds[i]`; the last count is the overflow. */
export interface Distribution {
  readonly bounds: readonly number[];
  readonly counts: readonly number[];
  readonly sum: number;
  readonly count: number;
}

/** The current value of one series. Counters and histograms are cumulative since the process started. */
export interface MetricSample {
  readonly name: InstrumentName;
  readonly value: number | Distribution;
  readonly attributes?: Readonly<Record<string, string>>;
}
