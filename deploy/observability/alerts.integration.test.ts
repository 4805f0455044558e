import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { describe, expect, it, onTestFinished } from 'vitest';
import { parse } from 'yaml';
import { findProgram } from '../../tools/scripts/ensure-programs.ts';
import { ALERTS, DASHBOARDS } from './panels.ts';
import { files } from './write.ts';

const PROMTOOL = findProgram('promtool');
if (PROMTOOL === undefined)
  process.stderr.write('SKIPPED: the alert rules in Prometheus, as promtool is not installed\n');

/** One Prometheus watches a cluster in trouble and a healthy, busier one. Each series has one sample a minute. */
interface Case {
  readonly alert: string;
  readonly when: string;
  /** By selector, the values in `production` and in `staging`, in promtool's notation. */
  readonly series: Readonly<Record<string, readonly [production: string, staging: string]>>;
  readonly minutes?: number;
  /** The alert's labels other than namespace and severity. */
  readonly labels?: Readonly<Record<string, string>>;
}

const POD_LABELS = { instance: 'pod' };
const POD = { circlet_alarm_time: ['0x90', '0x90'] } as const;
const DOWN = 'circlet_member_count{circlet_member_state="down"}';

const CASES: readonly Case[] = [
  {
    alert: 'CircletNobodyServes',
    when: 'no coordinator is ready',
    series: { circlet_ready: ['0x90', '1x90'] },
  },
  {
    alert: 'CircletNobodyServes',
    when: 'all pods are gone',
    series: { circlet_ready: ['1x5 stale', '1x90'] },
  },
  {
    alert: 'CircletNobodyServes',
    when: 'only storage pods ever started',
    series: { ...POD, circlet_ready: ['_', '1x90'] },
  },
  {
    alert: 'CircletKeysUnavailable',
    when: 'a ready coordinator lacks a majority for some keys',
    series: { circlet_unavailable: ['0.3x90', '1x90'], circlet_ready: ['1x90', '0x90'] },
  },
  {
    alert: 'CircletBusDown',
    when: 'no pod reaches NATS',
    series: { circlet_bus_connected: ['0x90', '1x90'] },
  },
  {
    alert: 'CircletCoordinatorDown',
    when: 'a coordinator died, and was not scaled away',
    series: { circlet_ready: ['1x5 stale', '1x5 stale'], up: ['1x5 0x85', '1x5 stale'] },
    labels: POD_LABELS,
  },
  {
    alert: 'CircletCoordinatorDown',
    when: 'a coordinator is not ready',
    series: { circlet_ready: ['0x90', '1x90'] },
    labels: POD_LABELS,
  },
  {
    alert: 'CircletRequestsFail',
    when: 'one request in a hundred fails',
    series: {
      'circlet_request_duration_count{circlet_outcome="failed"}': ['0+1x90', '0x90'],
      'circlet_request_duration_count{circlet_outcome="ok"}': ['0+99x90', '0+100000x90'],
    },
  },
  {
    alert: 'CircletRequestsFail',
    when: 'operations of batches time out',
    series: {
      'circlet_quorum_count_total{circlet_quorum_outcome="timeout"}': ['0+1x90', '0x90'],
      'circlet_quorum_count_total{circlet_quorum_outcome="met"}': ['0+99x90', '0+100000x90'],
    },
  },
  {
    alert: 'CircletRequestsSlow',
    when: 'reads take up to a second',
    series: {
      'circlet_request_duration_bucket{circlet_operation="get",le="0.1"}': ['0x90', '0+100000x90'],
      'circlet_request_duration_bucket{circlet_operation="get",le="1"}': ['0+10x90', '0+100000x90'],
      'circlet_request_duration_bucket{circlet_operation="get",le="+Inf"}': ['0+10x90', '0+100000x90'],
    },
  },
  {
    alert: 'CircletRequestsSlow',
    when: 'batches, which carry Django’s sessions, take up to a second',
    series: {
      'circlet_request_duration_bucket{circlet_operation="batch",le="0.1"}': ['0x90', '0+100000x90'],
      'circlet_request_duration_bucket{circlet_operation="batch",le="1"}': ['0+10x90', '0+100000x90'],
      'circlet_request_duration_bucket{circlet_operation="batch",le="+Inf"}': ['0+10x90', '0+100000x90'],
    },
  },
  {
    alert: 'CircletStoreMissing',
    when: 'a node has lost its files',
    series: { circlet_store_missing: ['1x90', '0x90'] },
    labels: POD_LABELS,
  },
  {
    alert: 'CircletNodeSlow',
    when: 'a node stays slow, and not when it is slow for five minutes',
    series: { 'circlet_replica_slow{circlet_node="storage-1"}': ['1x90', '0x5 1x5 0x80'] },
    labels: { circlet_node: 'storage-1' },
  },
  { alert: 'CircletMemberDown', when: 'a member is down', series: { [DOWN]: ['1x90', '0x90'] } },
  {
    alert: 'CircletMajorityLost',
    when: 'a majority was lost in the last day',
    series: { circlet_majority_lost_time: ['80000x1500', '0x1500'] },
    minutes: 1_500,
  },
  {
    alert: 'CircletBackupOverdue',
    when: 'no node knows of a recent backup',
    series: {
      circlet_backup_complete_time: ['600x90', '600x90'],
      'circlet_backup_complete_time{circlet_pod="other"}': ['0x90', '600x40 2100x50'],
      circlet_backup_interval: ['2400x90', '2400x90'],
    },
  },
  {
    alert: 'CircletBackupOverdue',
    when: 'there has never been a backup, and the cluster is not new',
    series: {
      circlet_backup_complete_time: ['0x90', '_x50 0x40'],
      circlet_backup_interval: ['2400x90', '_x50 2400x40'],
    },
  },
  {
    alert: 'CircletBackupOverdue',
    when: 'there has been no backup since a restore, which is not recent',
    series: {
      circlet_backup_complete_time: ['1x10 0x80', '1x50 0x40'],
      circlet_backup_interval: ['2400x90', '2400x90'],
    },
  },
  {
    alert: 'CircletBackupOverdue',
    when: 'backups have stopped, and were not switched off',
    series: {
      circlet_backup_complete_time: ['1x90', '1x10 stale'],
      circlet_backup_interval: ['2400x90', '2400x10 stale'],
    },
  },
  ...Object.entries({ token: 14, certificate: 30 }).map(
    ([kind, days]): Case => ({
      alert: 'CircletCredentialExpires',
      when: `a ${kind} has less than ${days} days left`,
      series: {
        [`circlet_credential_expiry_time{circlet_credential_kind="${kind}"}`]: [
          `${days * 86_400}x90`,
          `${(days + 1) * 86_400}x90`,
        ],
      },
      labels: { circlet_credential_kind: kind },
    }),
  ),
  {
    alert: 'CircletHintsOld',
    when: 'hints wait though all members are up',
    series: { circlet_hint_age: ['4000x90', '4000x90'], [DOWN]: ['0x90', '1x90'] },
  },
  {
    alert: 'CircletIntentStuck',
    when: 'one intent stays, unlike those of a steady load',
    series: { circlet_intent_age: ['0+60x90', '2x90'] },
  },
  {
    alert: 'CircletDiskFull',
    when: 'a disk has 500 MB left',
    series: { circlet_disk_available: ['500000000x90', '9000000000x90'] },
    labels: POD_LABELS,
  },
  {
    alert: 'CircletDiskFilling',
    when: 'a disk loses a megabyte a minute',
    series: { circlet_disk_available: ['5000000000-1000000x400', '5000000000x400'] },
    minutes: 400,
    labels: POD_LABELS,
  },
  {
    alert: 'CircletTransfersStuck',
    when: 'transfers make no progress',
    series: { circlet_transfer_count: ['5x90', '200-1x90'] },
  },
  {
    alert: 'CircletReapingStuck',
    when: 'hints block reaping for three days',
    series: { 'circlet_reap_blocked{circlet_reap_obstacle="hints"}': ['1x4400', '0x4400'] },
    minutes: 4_400,
    labels: { circlet_reap_obstacle: 'hints' },
  },
  {
    alert: 'CircletAlarm',
    when: 'a pod logged an error',
    series: { circlet_alarm_time: ['5000x90', '0x90'] },
    labels: POD_LABELS,
  },
  ...Object.entries({
    CircletNatsServerLost: 'nats_server_lost',
    CircletClientsRefused: 'clients_refused',
    CircletDrainRefused: 'drain_refused',
  }).map(
    ([alert, event]): Case => ({
      alert,
      when: `the alarm ${event} lasts, and has not just ended`,
      series: {
        [`circlet_alarm_active{event="${event}"}`]: ['0x80 1x10', '1x88 0x2'],
        'circlet_alarm_active{event="another"}': ['0x90', '1x90'],
      },
    }),
  ),
  {
    alert: 'CircletClockOff',
    when: 'a clock is behind',
    series: { circlet_clock_offset: ['-0.3x90', '0.01x90'] },
    labels: POD_LABELS,
  },
  {
    alert: 'CircletEventLoopLate',
    when: "a pod's event loop lags",
    // The process in staging lags too, and is not Circlet's.
    series: {
      circlet_alarm_time: ['0x90', '_'],
      'nodejs_eventloop_lag_seconds{quantile="0.99"}': ['0.3x90', '0.3x90'],
    },
    labels: { ...POD_LABELS, quantile: '0.99' },
  },
  {
    alert: 'CircletPodRestarts',
    when: 'a pod keeps restarting',
    series: { ...POD, process_start_time_seconds: ['0+60x90', '0x90'] },
    labels: POD_LABELS,
  },
];

const RULES = must(files().get('alerts.yaml'), 'the rules');
const { groups } = parse(RULES) as {
  readonly groups: readonly { rules: readonly { alert: string; labels: object; annotations: object }[] }[];
};
const ruleOf = (name: string) =>
  must(
    groups.flatMap(({ rules }) => rules).find(({ alert }) => alert === name),
    name,
  );

/** promtool's errors, or an empty string. The files are written as JSON, which is valid YAML. */
function promtoolErrors(args: readonly string[], documents: Readonly<Record<string, object>>): string {
  const cwd = mkdtempSync(join(tmpdir(), 'circlet-alerts-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  for (const [name, document] of Object.entries(documents))
    writeFileSync(join(cwd, name), JSON.stringify(document));
  const { status, stdout, stderr } = spawnSync(must(PROMTOOL, 'promtool'), args, { cwd, encoding: 'utf8' });
  return status === 0 ? '' : `exit code ${status}: ${stdout}${stderr}`;
}

/** Exactly the instances in `firing` fire after this many minutes of the input. */
interface RuleTest {
  readonly alert: string;
  readonly when: string;
  readonly input: readonly object[];
  readonly minutes: number;
  readonly firing: readonly object[];
}

/** Runs the tests in one process. Each gets only its own rule, since promtool evaluates all that it is given. */
function ruleTestErrors(tests: readonly RuleTest[]): string {
  const documents: Record<string, object> = {};
  for (const [i, { alert, when, input, minutes, firing }] of tests.entries()) {
    const rule = ruleOf(alert);
    const expected = firing.map((own) => ({
      exp_labels: { ...rule.labels, ...own },
      exp_annotations: rule.annotations,
    }));
    documents[`${alert}.yaml`] = { groups: [{ name: alert, rules: [rule] }] };
    documents[`${i}.yaml`] = {
      rule_files: [`${alert}.yaml`],
      evaluation_interval: minutes > 1_000 ? '10m' : '1m',
      tests: [
        {
          name: when,
          interval: '1m',
          input_series: input,
          alert_rule_test: [{ alertname: alert, eval_time: `${minutes}m`, exp_alerts: expected }],
        },
      ],
    };
  }
  return promtoolErrors(['test', 'rules', ...tests.map((_, i) => `${i}.yaml`)], documents);
}

it('every alert has a case and a link to its runbook', () => {
  expect(new Set(CASES.map(({ alert }) => alert))).toEqual(new Set(Object.keys(ALERTS)));
  for (const name of Object.keys(ALERTS))
    expect(ruleOf(name).annotations).toMatchObject({
      runbook_url: expect.stringMatching(new RegExp(`^https://.+/alerts\\.md#${name.toLowerCase()}$`)),
    });
});

describe.runIf(PROMTOOL)('promtool', () => {
  it('each alert fires for the cluster in trouble, and not for the healthy one', () => {
    const tests = CASES.map(({ alert, when, series, minutes = 90, labels }) => {
      const input = Object.entries(series).flatMap(([selector, values]) =>
        ['production', 'staging'].map((namespace, i) => {
          const [name, matchers = '}'] = selector.split('{');
          return { series: `${name}{namespace="${namespace}",instance="pod",${matchers}`, values: values[i] };
        }),
      );
      return { alert, when, input, minutes, firing: [{ namespace: 'production', ...labels }] };
    });
    expect(ruleTestErrors(tests)).toBe('');
  });

  it('without namespaces, CircletNobodyServes fires unless a coordinator is ready', () => {
    const tests = [
      { when: 'Prometheus finds no pod at all', pods: [], firing: [{}] },
      { when: 'no coordinator is ready', pods: ['0x9', '0x9'], firing: [{}] },
      { when: 'one coordinator is ready', pods: ['0x9', '1x9'], firing: [] },
    ].map(({ when, pods, firing }) => {
      const input = pods.map((values, i) => ({ series: `circlet_ready{instance="${i}"}`, values }));
      return { alert: 'CircletNobodyServes', when, input, minutes: 9, firing };
    });
    expect(ruleTestErrors(tests)).toBe('');
  });

  it('the panel of siblings shows 1 where every key has one value', () => {
    const panel = Object.values(DASHBOARDS)
      .flatMap(({ panels }) => panels)
      .find(({ title }) => title === 'Siblings');
    const expr = must(panel?.lines['p99'], 'the query').replace('$__rate_interval', '5m');
    const buckets = { 0: '0x9', 1: '0+10x9', '+Inf': '0+10x9' };
    const test = {
      interval: '1m',
      input_series: Object.entries(buckets).map(([le, values]) => ({
        series: `circlet_sibling_count_bucket{namespace="$namespace",le="${le}"}`,
        values,
      })),
      promql_expr_test: [{ expr, eval_time: '9m', exp_samples: [{ labels: '{}', value: 1 }] }],
    };
    expect(promtoolErrors(['test', 'rules', 'cases.yaml'], { 'cases.yaml': { tests: [test] } })).toBe('');
  });

  it('parses the alert rules and every query of the dashboards', () => {
    const rules = Object.values(DASHBOARDS)
      .flatMap(({ panels }) => panels.flatMap(({ lines }) => Object.values(lines)))
      .map((expr, i) => ({ record: `query_${i}`, expr: expr.replaceAll('$__rate_interval', '5m') }));
    const queries = { groups: [{ name: 'dashboards', rules }] };
    const documents = { 'queries.yaml': queries, 'alerts.yaml': { groups } };
    expect(promtoolErrors(['check', 'rules', ...Object.keys(documents)], documents)).toBe('');
  });
});
