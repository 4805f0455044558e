/**
 * The dashboards and alerts. `npm run observability` generates the files for Grafana and Prometheus from
 * them, and a test checks that those files are current.
 */
export interface Panel {
  readonly title: string;
  /** How to read the panel. */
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
/** Prometheus interpolates within a bucket, and would report 0.99 siblings where every key has one value. */
const wholeQuantile = (q: number, metric: string, by: string) => `ceil(${quantile(q, metric, by)})`;

export const DASHBOARDS: Readonly<Record<string, Dashboard>> = {
  serving: {
    title: 'Circlet: requests',
    panels: [
      {
        title: 'Requests',
        description: 'Client requests per second, by operation.',
        unit: 'reqps',
        lines: {
          '{{circlet_operation}}': `sum by (circlet_operation) (${rate('circlet_request_duration_count')})`,
        },
      },
      {
        title: 'Failed requests',
        description:
          'The share of responses with a 5xx status. 4xx responses are client errors and do not count.',
        unit: 'percentunit',
        lines: {
          failed: `sum(${rate('circlet_request_duration_count', 'circlet_outcome="failed"')}) / sum(${rate('circlet_request_duration_count')})`,
        },
      },
      {
        title: 'Unavailable keys',
        description:
          'The share of keys for which each kind of request fails, on the coordinator that is worst off.',
        unit: 'percentunit',
        lines: { '{{circlet_use}}': `max by (circlet_use) (${series('circlet_unavailable')})` },
      },
      {
        title: 'Request latency',
        description: 'Median and p99, by operation.',
        unit: 's',
        lines: {
          'p99 {{circlet_operation}}': quantile(0.99, 'circlet_request_duration', 'circlet_operation'),
          'p50 {{circlet_operation}}': quantile(0.5, 'circlet_request_duration', 'circlet_operation'),
        },
      },
      {
        title: 'Quorum outcomes',
        description:
          'Any outcome other than "met" means that replicas were missing, slow or stale, or the request was refused.',
        unit: 'reqps',
        lines: {
          '{{circlet_quorum_outcome}}': `sum by (circlet_quorum_outcome) (${rate('circlet_quorum_count_total')})`,
        },
      },
      {
        title: 'Members',
        description: 'Members by state. Other nodes cannot reach a member that is suspect or down.',
        unit: 'short',
        lines: {
          '{{circlet_member_state}}': `max by (circlet_member_state) (${series('circlet_member_count')})`,
        },
      },
      {
        title: 'Requests in flight',
        description: 'Requests that are waiting for replicas.',
        unit: 'short',
        lines: { '{{circlet_pod}}': series('circlet_request_active') },
      },
    ],
  },
  converging: {
    title: 'Circlet: replication',
    panels: [
      {
        title: 'Hints',
        description: 'Writes stored for other nodes. Delivery starts when the target returns.',
        unit: 'short',
        lines: { '{{circlet_pod}}': series('circlet_hint_count') },
      },
      {
        title: 'Oldest hint',
        description: 'How long an owner has been missing a write.',
        unit: 's',
        lines: { '{{circlet_pod}}': series('circlet_hint_age') },
      },
      {
        title: 'Oldest intent',
        description: 'How long an unfinished transaction has held a key.',
        unit: 's',
        lines: { '{{circlet_pod}}': series('circlet_intent_age') },
      },
      {
        title: 'Rows repaired',
        description: 'Rows that anti-entropy compared and updated. The rate is low unless a node was down.',
        unit: 'short',
        lines: {
          'repaired {{circlet_pod}}': rate('circlet_repair_repaired_total'),
          'compared {{circlet_pod}}': rate('circlet_repair_compared_total'),
        },
      },
      {
        title: 'Vnodes to fetch',
        description: 'Remaining transfers of a move or refill. The number should fall to 0.',
        unit: 'short',
        lines: { '{{circlet_pod}}': series('circlet_transfer_count') },
      },
      {
        title: 'Traffic between processes',
        description: 'Bytes sent over NATS, by purpose.',
        unit: 'Bps',
        lines: { '{{circlet_traffic}}': `sum by (circlet_traffic) (${rate('circlet_traffic_size_total')})` },
      },
      {
        title: 'Rows awaiting a reap round',
        description: 'Rows with tombstones or superseded history. Each round clears most of them.',
        unit: 'short',
        lines: { '{{circlet_pod}}': series('circlet_reap_row_count') },
      },
    ],
  },
  filling: {
    title: 'Circlet: capacity',
    panels: [
      {
        title: 'Free space',
        description: 'A node with a full disk takes no new values.',
        unit: 'bytes',
        lines: { '{{circlet_pod}}': series('circlet_disk_available') },
      },
      {
        title: 'Free space in a week',
        description: 'Extrapolated from the last day. Below 0, the disk will be full by then.',
        unit: 'bytes',
        lines: { '{{circlet_pod}}': `predict_linear(${series('circlet_disk_available')}[1d], 7 * 86400)` },
      },
      {
        title: 'Store size',
        description: 'The size of each node’s SQLite file.',
        unit: 'bytes',
        lines: { '{{circlet_pod}}': series('circlet_store_size') },
      },
      {
        title: 'Keys',
        description: 'Nodes of equal weight should have similar counts.',
        unit: 'short',
        lines: { '{{circlet_pod}}': series('circlet_store_live_keys') },
      },
      {
        title: 'Hint size',
        description: 'Hints fill the disks of running nodes while other nodes are down.',
        unit: 'bytes',
        lines: { '{{circlet_pod}}': series('circlet_hint_size') },
      },
      {
        title: 'Backup age',
        description:
          'Time since the newest complete cluster backup began. Without one, only the limit is shown.',
        unit: 's',
        lines: {
          age: `time() - max(${series('circlet_backup_complete_time')} > 0)`,
          limit: `1.5 * max(${series('circlet_backup_interval')})`,
        },
      },
      {
        title: 'Memory',
        description: 'Resident memory of each process.',
        unit: 'bytes',
        lines: { '{{circlet_pod}}': circletOnly(series('process_resident_memory_bytes')) },
      },
    ],
  },
  slow: {
    title: 'Circlet: latency',
    panels: [
      {
        title: 'Replica latency',
        description: 'Measured by the coordinators. An outlier is a slow node or a slow link.',
        unit: 's',
        lines: { 'p99 {{circlet_node}}': quantile(0.99, 'circlet_replica_call_duration', 'circlet_node') },
      },
      {
        title: 'Slow nodes',
        description: 'The share of the coordinators that call a node slow.',
        unit: 'percentunit',
        lines: { '{{circlet_node}}': `avg by (circlet_node) (${series('circlet_replica_slow')})` },
      },
      {
        title: 'Commit latency',
        description: 'Every write waits for a commit on W replicas.',
        unit: 's',
        lines: { 'p99 {{circlet_pod}}': quantile(0.99, 'circlet_commit_duration', 'circlet_pod') },
      },
      {
        title: 'Commit group size',
        description: 'Events per commit. The number grows with load.',
        unit: 'short',
        lines: { 'p50 {{circlet_pod}}': wholeQuantile(0.5, 'circlet_commit_events', 'circlet_pod') },
      },
      {
        title: 'Event loop lag',
        description: 'Lag means that the process lacks CPU time, or that one task ran long.',
        unit: 's',
        lines: {
          'p99 {{circlet_pod}}': circletOnly(series('nodejs_eventloop_lag_seconds', 'quantile="0.99"')),
        },
      },
      {
        title: 'CPU',
        description: 'As a share of one core, because each process works on one thread.',
        unit: 'percentunit',
        lines: { '{{circlet_pod}}': circletOnly(rate('process_cpu_seconds_total')) },
      },
      {
        title: 'Siblings',
        description:
          'Siblings found per read. Many siblings slow requests down, and clients must merge them.',
        unit: 'short',
        lines: { p99: wholeQuantile(0.99, 'circlet_sibling_count', '') },
      },
      {
        title: 'Wait for a turn',
        description: 'How long requests waited in a coordinator, for busy nodes or for a busy key.',
        unit: 's',
        lines: {
          'p99 {{circlet_wait_cause}}': quantile(0.99, 'circlet_request_wait_duration', 'circlet_wait_cause'),
        },
      },
    ],
  },
};

/** An expression that holds when more than 0.1% of the counted events failed. */
function failing(counter: string, failed: string): string {
  return `sum by (namespace) (rate(${counter}{${failed}}[5m])) / sum by (namespace) (rate(${counter}[5m])) > 0.001`;
}

/** Limits a generic process metric, which other software also exports, to Circlet's processes. */
function circletOnly(expr: string): string {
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

/** When the newest complete cluster backup began, or 0. */
const LAST_BACKUP = 'max by (namespace) (circlet_backup_complete_time)';
/**
 * Since when a cluster has had no backup: since its namespace last had one, as before a restore, or else since it first
 * reported. The start of a process would not do, because every rollout would then put the alert off.
 */
const NO_BACKUP_SINCE = `max_over_time(timestamp(${LAST_BACKUP} > 0)[15d:10m]) or min_over_time(timestamp(${LAST_BACKUP})[15d:10m])`;

/**
 * One Prometheus may watch several clusters, so every rule keeps the label `namespace`. Each alert has a section in
 * docs/operations/alerts.md that says what to do, and a case in alerts.integration.test.ts.
 */
const lasting = (alarm: string): string => `max by (namespace) (circlet_alarm_active{event="${alarm}"}) == 1`;

export const ALERTS: Readonly<Record<string, Alert>> = {
  CircletNobodyServes: {
    // A coordinator that is not ready receives no requests, so the failure rate would not show this.
    expr: `(${CLUSTERS} unless on (namespace) circlet_ready == 1) or absent(${CLUSTERS})`,
    for: '2m',
    severity: 'page',
    summary: 'No coordinator is ready to serve requests.',
  },
  CircletBusDown: {
    expr: 'max by (namespace) (circlet_bus_connected) == 0',
    for: '1m',
    severity: 'page',
    summary: 'No process can reach NATS.',
  },
  CircletNatsServerLost: {
    expr: lasting('nats_server_lost'),
    for: '0m',
    severity: 'ticket',
    summary: 'A NATS server is unreachable, or cut off from the others.',
  },
  CircletClientsRefused: {
    expr: lasting('clients_refused'),
    for: '0m',
    severity: 'page',
    summary: 'Most clients fail the TLS handshake or get 401.',
  },
  CircletCoordinatorDown: {
    // A coordinator that was scaled away is no longer a target, so it has no `up` and does not count.
    expr: 'circlet_ready == 0 or (last_over_time(circlet_ready[1d]) and on (namespace, job, instance) up == 0)',
    for: '5m',
    severity: 'ticket',
    summary: 'A coordinator is down or not ready.',
  },
  CircletKeysUnavailable: {
    // A coordinator that is not ready receives no requests, and has an alert of its own.
    expr: 'max by (namespace) (circlet_unavailable and on (namespace, instance) circlet_ready == 1) > 0',
    for: '1m',
    severity: 'page',
    summary: 'Some keys cannot be written, read or used atomically.',
  },
  CircletRequestsFail: {
    // Both counters are needed: a batch returns 200 even if its operations fail, and a listing has no quorum.
    expr: `${failing('circlet_quorum_count_total', 'circlet_quorum_outcome=~"quorum_unavailable|timeout|internal"')} or ${failing('circlet_request_duration_count', 'circlet_outcome="failed"')}`,
    for: '5m',
    severity: 'page',
    summary: 'More than 0.1% of requests fail.',
  },
  CircletRequestsSlow: {
    // Django's sessions, and the clients' gets of many keys, count as `batch`.
    expr: 'histogram_quantile(0.99, sum by (namespace, le) (rate(circlet_request_duration_bucket{circlet_operation=~"get|put|delete|batch|atomic_(get|put|delete|patch)"}[5m]))) > 0.5',
    for: '10m',
    severity: 'page',
    summary: 'The p99 request latency exceeds 0.5 s.',
  },
  CircletNodeSlow: {
    // The verdict can lapse for a moment, and a coordinator without traffic has none.
    expr: 'max by (namespace, circlet_node) (avg_over_time(circlet_replica_slow[5m])) > 0.5',
    for: '10m',
    severity: 'ticket',
    summary: 'A storage node is far slower than the others.',
  },
  CircletMemberDown: {
    expr: 'max by (namespace) (circlet_member_count{circlet_member_state="down"}) > 0',
    for: '10m',
    severity: 'ticket',
    summary: 'A storage node is unreachable.',
  },
  CircletDrainRefused: {
    expr: lasting('drain_refused'),
    for: '2m',
    severity: 'page',
    summary: 'A storage node is told to leave but cannot. Kubernetes kills it when its grace period ends.',
  },
  CircletMajorityLost: {
    // Most nodes report the same loss, and one alert for the cluster is enough.
    expr: 'time() - max by (namespace) (circlet_majority_lost_time) < 86400',
    for: '0m',
    severity: 'page',
    summary: 'A majority of a vnode’s replicas lost data, so atomic keys may have gone back.',
  },
  CircletBackupOverdue: {
    expr: `time() - (${LAST_BACKUP} > 0 or ${NO_BACKUP_SINCE}) > 1.5 * max by (namespace) (circlet_backup_interval)`,
    for: '10m',
    severity: 'ticket',
    summary: 'The cluster has made no complete backup for 1.5 backup intervals.',
  },
  CircletCredentialExpires: {
    expr: 'min by (namespace, circlet_credential_kind, circlet_credential_name) (circlet_credential_expiry_time{circlet_credential_kind="token"} - 14 * 86400 or circlet_credential_expiry_time - 30 * 86400) < time()',
    for: '10m',
    severity: 'ticket',
    summary: 'A certificate or CA expires within 30 days, or a token within 14.',
  },
  CircletHintsOld: {
    expr: 'max by (namespace) (circlet_hint_age) > 3600 and on (namespace) max by (namespace) (circlet_member_count{circlet_member_state="down"}) == 0',
    for: '10m',
    severity: 'ticket',
    summary: 'Hints are over an hour old although no node is down.',
  },
  CircletIntentStuck: {
    expr: 'max by (namespace) (circlet_intent_age) > 60',
    for: '5m',
    severity: 'ticket',
    summary: 'A transaction cannot be finished, and blocks its keys.',
  },
  CircletStoreMissing: {
    expr: 'circlet_store_missing == 1',
    for: '0m',
    severity: 'page',
    summary:
      'A storage node’s files were deleted or replaced. Do not restart it before you have saved its data.',
  },
  CircletDiskFull: {
    expr: 'circlet_disk_available < 1e9',
    for: '1m',
    severity: 'page',
    summary: 'A storage node has less than 1 GB of free disk space.',
  },
  CircletDiskFilling: {
    expr: 'predict_linear(circlet_disk_available[1d], 7 * 86400) < 0',
    for: '6h',
    severity: 'ticket',
    summary: 'A storage node’s disk will be full within a week.',
  },
  CircletTransfersStuck: {
    expr: 'sum by (namespace) (circlet_transfer_count) > 0 and sum by (namespace) (delta(circlet_transfer_count[30m])) >= 0',
    for: '30m',
    severity: 'ticket',
    summary: 'A move or refill is making no progress.',
  },
  CircletReapingStuck: {
    expr: 'max by (namespace, circlet_reap_obstacle) (circlet_reap_blocked) == 1',
    for: '3d',
    severity: 'ticket',
    summary: 'Reap rounds have been blocked for three days.',
  },
  CircletAlarm: {
    expr: 'time() - circlet_alarm_time < 3600',
    for: '0m',
    severity: 'ticket',
    summary: 'A process logged an error in the last hour, or has an alarm that lasts.',
  },
  CircletClockOff: {
    expr: 'abs(circlet_clock_offset) > 0.1',
    for: '10m',
    severity: 'ticket',
    summary: 'A coordinator’s clock is more than 0.1 s off.',
  },
  CircletEventLoopLate: {
    expr: circletOnly('nodejs_eventloop_lag_seconds{quantile="0.99"} > 0.1'),
    for: '15m',
    severity: 'ticket',
    summary: 'A process’s event loop lags by more than 0.1 s.',
  },
  CircletPodRestarts: {
    expr: circletOnly('changes(process_start_time_seconds[1h]) > 3'),
    for: '0m',
    severity: 'ticket',
    summary: 'A process restarted more than three times in an hour.',
  },
};
