/**
 * The dashboards, one for each question that an operator asks, and the alerts. `npm run observability` writes the files that Grafana and
 * Prometheus read; a test compares them.
 */
export interface Panel {
  readonly title: string;
  /** What to make of it. */
  readonly description: string;
  readonly unit: 's' | 'reqps' | 'short' | 'bytes' | 'percentunit' | 'Bps';
  /** PromQL, with a legend for each line. */
  readonly lines: Readonly<Record<string, string>>;
}

export interface Dashboard {
  readonly title: string;
  readonly panels: readonly Panel[];
}

/** A metric of the cluster that the dashboard's variable selects. */
const series = (metric: string, ...matchers: readonly string[]) =>
  `${metric}{${['namespace="$namespace"', ...matchers].join(',')}}`;
const rate = (metric: string, ...matchers: readonly string[]) =>
  `rate(${series(metric, ...matchers)}[$__rate_interval])`;
const quantile = (q: number, metric: string, by: string) =>
  `histogram_quantile(${q}, sum by (le${by === '' ? '' : `, ${by}`}) (${rate(`${metric}_bucket`)}))`;

export const DASHBOARDS: Readonly<Record<string, Dashboard>> = {
  serving: {
    title: 'Circlet: is it serving?',
    panels: [
      {
        title: 'Requests',
        description: 'By operation, as clients make them.',
        unit: 'reqps',
        lines: {
          '{{circlet_operation}}': `sum by (circlet_operation) (${rate('circlet_request_duration_count')})`,
        },
      },
      {
        title: 'Failed requests',
        description: 'Answers of 500 and above, of all. Those of 4xx are the clients’ own.',
        unit: 'percentunit',
        lines: {
          failed: `sum(${rate('circlet_request_duration_count', 'circlet_outcome="failed"')}) / sum(${rate('circlet_request_duration_count')})`,
        },
      },
      {
        title: 'How long requests take',
        description: 'Nearly all are below the upper line.',
        unit: 's',
        lines: {
          'p99 {{circlet_operation}}': quantile(0.99, 'circlet_request_duration', 'circlet_operation'),
          'p50 {{circlet_operation}}': quantile(0.5, 'circlet_request_duration', 'circlet_operation'),
        },
      },
      {
        title: 'What came of reads and writes',
        description: 'Anything but "met" says what is missing: replicas, time, or newer copies.',
        unit: 'reqps',
        lines: {
          '{{circlet_quorum_outcome}}': `sum by (circlet_quorum_outcome) (${rate('circlet_quorum_count_total')})`,
        },
      },
      {
        title: 'Members',
        description: 'By what they are. Any that is down or suspect cannot be reached by the others.',
        unit: 'short',
        lines: {
          '{{circlet_member_state}}': `max by (circlet_member_state) (${series('circlet_member_count')})`,
        },
      },
      {
        title: 'Requests that wait',
        description: 'For replicas, at this moment.',
        unit: 'short',
        lines: { '{{instance}}': series('circlet_request_active') },
      },
    ],
  },
  converging: {
    title: 'Circlet: is it converging?',
    panels: [
      {
        title: 'Hints',
        description: 'Writes that pods hold for others. They go within a minute once those are back.',
        unit: 'short',
        lines: { '{{instance}}': series('circlet_hint_count') },
      },
      {
        title: 'Oldest hint',
        description: 'How long somebody has lacked a write.',
        unit: 's',
        lines: { '{{instance}}': series('circlet_hint_age') },
      },
      {
        title: 'Rows repaired',
        description: 'That another owner had newer. Few, unless a pod was away.',
        unit: 'short',
        lines: {
          'repaired {{instance}}': rate('circlet_repair_repaired_total'),
          'compared {{instance}}': rate('circlet_repair_compared_total'),
        },
      },
      {
        title: 'Vnodes to fetch',
        description: 'While members change, or a lost disk is filled. It falls to 0.',
        unit: 'short',
        lines: { '{{instance}}': series('circlet_transfer_count') },
      },
      {
        title: 'Background traffic',
        description: 'What all of this sends, beside what clients ask for.',
        unit: 'Bps',
        lines: { '{{circlet_traffic}}': `sum by (circlet_traffic) (${rate('circlet_traffic_size_total')})` },
      },
      {
        title: 'Waiting for a reap round',
        description: 'Rows with something deleted or replaced. Each round takes most of them.',
        unit: 'short',
        lines: { '{{instance}}': series('circlet_reap_row_count') },
      },
    ],
  },
  filling: {
    title: 'Circlet: is it about to fill up?',
    panels: [
      {
        title: 'Free space',
        description: 'A pod without any serves reads only.',
        unit: 'bytes',
        lines: { '{{instance}}': series('circlet_disk_available') },
      },
      {
        title: 'Free space in a week',
        description: 'If it goes on as in the last day. Below 0 it will have been full.',
        unit: 'bytes',
        lines: { '{{instance}}': `predict_linear(${series('circlet_disk_available')}[1d], 7 * 86400)` },
      },
      {
        title: 'Stores',
        description: 'The file of each pod.',
        unit: 'bytes',
        lines: { '{{instance}}': series('circlet_store_size') },
      },
      {
        title: 'Keys',
        description: 'Pods of equal weight have about as many.',
        unit: 'short',
        lines: { '{{instance}}': series('circlet_store_keys') },
      },
      {
        title: 'Hints',
        description: 'They fill the disks of those who are up while others are down.',
        unit: 'bytes',
        lines: { '{{instance}}': series('circlet_hint_size') },
      },
      {
        title: 'Memory',
        description: 'Of each process.',
        unit: 'bytes',
        lines: { '{{instance}}': ours(series('process_resident_memory_bytes')) },
      },
    ],
  },
  slow: {
    title: 'Circlet: what is slow?',
    panels: [
      {
        title: 'Storage pods, as coordinators see them',
        description: 'One above the others is slow itself, or hard to reach.',
        unit: 's',
        lines: { 'p99 {{circlet_node}}': quantile(0.99, 'circlet_replica_call_duration', 'circlet_node') },
      },
      {
        title: 'Commits',
        description: 'Every write waits for one on each of its replicas.',
        unit: 's',
        lines: { 'p99 {{instance}}': quantile(0.99, 'circlet_commit_duration', 'instance') },
      },
      {
        title: 'Events in a commit',
        description: 'More of them when more is asked for than can be done one by one.',
        unit: 'short',
        lines: { 'p50 {{instance}}': quantile(0.5, 'circlet_commit_events', 'instance') },
      },
      {
        title: 'Event loop',
        description: 'How late timers are: something took the processor, or one turn was long.',
        unit: 's',
        lines: { 'p99 {{instance}}': ours(series('nodejs_eventloop_lag_seconds', 'quantile="0.99"')) },
      },
      {
        title: 'Processors',
        description: 'Of one each: a pod does its work in one thread.',
        unit: 'percentunit',
        lines: { '{{instance}}': ours(rate('process_cpu_seconds_total')) },
      },
      {
        title: 'Concurrent values',
        description: 'That reads find. Many are slow to carry, and clients have to merge them.',
        unit: 'short',
        lines: { p99: quantile(0.99, 'circlet_sibling_count', '') },
      },
    ],
  },
};

/** More than one in a thousand. */
function failing(counter: string, failed: string): string {
  return `sum by (namespace) (rate(${counter}{${failed}}[5m])) / sum by (namespace) (rate(${counter}[5m])) > 0.001`;
}

/** Metrics of any process have the same names: of ours alone. */
function ours(expr: string): string {
  return `${expr} and on (namespace, job, instance) circlet_alarm_time`;
}

export interface Alert {
  readonly expr: string;
  readonly for: string;
  readonly severity: 'page' | 'ticket';
  readonly summary: string;
}

/** Clusters that had a coordinator within the last day, or have any pod now. */
const CLUSTERS = 'group by (namespace) (last_over_time(circlet_ready[1d]) or circlet_alarm_time)';

/**
 * One Prometheus may watch several clusters, so every rule keeps the label `namespace`. Each alert has a section in
 * docs/operations/alerts.md that says what to do, and a case in alerts.test.ts.
 */
export const ALERTS: Readonly<Record<string, Alert>> = {
  CircletNobodyServes: {
    // Those that cannot serve are sent no requests: nothing fails then.
    expr: `(${CLUSTERS} unless on (namespace) circlet_ready == 1) or absent(${CLUSTERS})`,
    for: '2m',
    severity: 'page',
    summary: 'There is no coordinator that can serve.',
  },
  CircletRequestsFail: {
    // A batch is answered 200 whatever came of what is in it; a listing has no quorum.
    expr: `${failing('circlet_quorum_count_total', 'circlet_quorum_outcome=~"quorum_unavailable|timeout|internal"')} or ${failing('circlet_request_duration_count', 'circlet_outcome="failed"')}`,
    for: '5m',
    severity: 'page',
    summary: 'More than one request in a thousand fails.',
  },
  CircletRequestsSlow: {
    expr: 'histogram_quantile(0.99, sum by (namespace, le) (rate(circlet_request_duration_bucket{circlet_operation=~"get|put|delete"}[5m]))) > 0.5',
    for: '10m',
    severity: 'page',
    summary: 'One request in a hundred takes more than half a second.',
  },
  CircletMemberDown: {
    expr: 'max by (namespace) (circlet_member_count{circlet_member_state="down"}) > 0',
    for: '10m',
    severity: 'ticket',
    summary: 'A storage pod cannot be reached by the others.',
  },
  CircletHintsOld: {
    expr: 'max by (namespace) (circlet_hint_age) > 3600 and on (namespace) max by (namespace) (circlet_member_count{circlet_member_state="down"}) == 0',
    for: '10m',
    severity: 'ticket',
    summary: 'Writes wait for a pod that is there.',
  },
  CircletDiskFull: {
    expr: 'circlet_disk_available < 1e9',
    for: '1m',
    severity: 'page',
    summary: 'A storage pod has less than a gigabyte left, and will serve reads only.',
  },
  CircletDiskFilling: {
    expr: 'predict_linear(circlet_disk_available[1d], 7 * 86400) < 0',
    for: '6h',
    severity: 'ticket',
    summary: 'A storage pod will be full within a week.',
  },
  CircletTransfersStuck: {
    expr: 'sum by (namespace) (circlet_transfer_count) > 0 and sum by (namespace) (delta(circlet_transfer_count[30m])) >= 0',
    for: '30m',
    severity: 'ticket',
    summary: 'Pods that are to be filled get no further.',
  },
  CircletReapingStuck: {
    expr: 'max by (namespace, circlet_reap_obstacle) (circlet_reap_blocked) == 1',
    for: '3d',
    severity: 'ticket',
    summary: 'What was deleted has not been forgotten for days, and takes space.',
  },
  CircletAlarm: {
    expr: 'time() - circlet_alarm_time < 3600',
    for: '0m',
    severity: 'ticket',
    summary: 'A pod has met something that should not be: its log says more.',
  },
  CircletClockOff: {
    expr: 'abs(circlet_clock_offset) > 0.1',
    for: '10m',
    severity: 'ticket',
    summary: 'The clock of a coordinator is off.',
  },
  CircletEventLoopLate: {
    expr: ours('nodejs_eventloop_lag_seconds{quantile="0.99"} > 0.1'),
    for: '15m',
    severity: 'ticket',
    summary: 'A pod comes to its work late.',
  },
  CircletPodRestarts: {
    expr: ours('changes(process_start_time_seconds[1h]) > 3'),
    for: '0m',
    severity: 'ticket',
    summary: 'A pod dies again and again.',
  },
};
