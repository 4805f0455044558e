import { formatDuration } from '../../output/duration.ts';
import { formatBytes, formatCount, plural } from '../../output/human.ts';
import { forStdout } from '../../output/terminal.ts';
import type { Ending } from '../importer.ts';
import type { Tally } from './tally.ts';

/** The result of an import, printed as JSON or as text. It reports only what the cluster confirmed. */
export interface Report {
  /** Null with `--all`. */
  readonly bucket: string | null;
  readonly source: string;
  /** `unreadable`: the input broke off, after the records that are counted here. */
  readonly ending: Ending['kind'] | 'unreadable';
  readonly records: number;
  readonly stored: number;
  /** Stored records that a read found already present. */
  readonly unchanged: number;
  /** Keys that `--if-absent` skipped. Null without that option, because nothing was checked. */
  readonly alreadyThere: number | null;
  readonly expired: number;
  readonly expiredValues: number;
  readonly locks: number;
  readonly failed: number;
  readonly skipped: number;
  readonly unsettled: number;
  readonly repeatedKeys: number;
  readonly valueBytes: number;
  readonly seconds: number;
  readonly recordsPerSecond: number;
  readonly latencyMs: {
    readonly p50: number | null;
    readonly p99: number | null;
    readonly max: number | null;
  };
  readonly retries: number;
  readonly errors: Readonly<Record<string, number>>;
  readonly failures: Readonly<Record<string, number>>;
  readonly settledUpTo: number;
}

export function reportOf(facts: {
  readonly bucket: string | null;
  readonly source: string;
  readonly ending: Report['ending'];
  readonly ifAbsent: boolean;
  readonly tally: Tally;
  readonly unsettled: number;
  readonly settledUpTo: number;
  readonly elapsedMs: number;
}): Report {
  const { tally, elapsedMs } = facts;
  const done = tally.stored + tally.present;
  const latency = (ns: number): number | null => (tally.latency.count === 0 ? null : ns / 1_000);
  return {
    bucket: facts.bucket,
    source: facts.source,
    ending: facts.ending,
    records: tally.read,
    stored: tally.stored,
    unchanged: tally.unchanged,
    alreadyThere: facts.ifAbsent ? tally.present : null,
    expired: tally.expired,
    expiredValues: tally.expiredValues,
    locks: tally.locks,
    failed: tally.failed,
    skipped: tally.skipped,
    unsettled: facts.unsettled,
    repeatedKeys: tally.repeatedKeys,
    valueBytes: tally.bytes,
    seconds: Math.round(elapsedMs) / 1_000,
    recordsPerSecond: elapsedMs === 0 ? 0 : Math.round((done / elapsedMs) * 1_000_000) / 1_000,
    latencyMs: {
      p50: latency(tally.latency.percentile(50)),
      p99: latency(tally.latency.percentile(99)),
      max: latency(tally.latency.max),
    },
    retries: tally.retries,
    errors: Object.fromEntries(tally.errors),
    failures: Object.fromEntries(tally.failures),
    settledUpTo: facts.settledUpTo,
  };
}

/** The options that decide what happens to a key that has another value. */
interface Mode {
  readonly replace?: boolean | undefined;
  readonly ifAbsent?: boolean | undefined;
  readonly atomic?: boolean | undefined;
}

export function formatReport(report: Report, mode: Mode = {}): string {
  const rows: [string, string][] = [
    ['records', `${formatCount(report.records)} read from ${report.source}`],
    ['stored', `${formatCount(report.stored)} acknowledged, ${formatBytes(report.valueBytes)}`],
    ['already there', alreadyThere(report, mode)],
    ['failed', formatCount(report.failed) + listed(report.failures)],
  ];
  if (report.expired > 0) rows.push(['expired', `${formatCount(report.expired)} left out`]);
  if (report.locks > 0) rows.push(['locks', `${formatCount(report.locks)} left out`]);
  if (report.skipped > 0) rows.push(['skipped', formatCount(report.skipped)]);
  if (report.unsettled > 0)
    rows.push([
      'unsettled',
      `${formatCount(report.unsettled)} read, but not known to be stored or to have failed`,
    ]);
  if (report.repeatedKeys > 0) {
    rows.push([
      'repeated keys',
      `${plural(report.repeatedKeys, 'record has', 'records have')} the key of an earlier one: ${repeatedKeys(mode)}`,
    ]);
  }
  rows.push([
    'time',
    `${formatDuration(report.seconds * 1_000)}, ${formatCount(report.recordsPerSecond)} records/s`,
  ]);
  const { p50, p99, max } = report.latencyMs;
  rows.push([
    'latency',
    p50 === null ? '-' : `p50 ${ms(p50)}  p99 ${ms(p99)}  max ${ms(max)} per request, excluding retry waits`,
  ]);
  rows.push(
    ['retries', formatCount(report.retries)],
    ['errors', `${formatCount(sum(report.errors))}${listed(report.errors)}`],
  );
  const width = Math.max(...rows.map(([name]) => name.length));
  return rows.map(([name, text]) => `${name.padEnd(width)}  ${forStdout(text)}\n`).join('');
}

function alreadyThere({ alreadyThere: present, unchanged }: Report, { replace, atomic }: Mode): string {
  if (replace === true) return `${formatCount(unchanged)} unchanged; other values were replaced`;
  if (present !== null)
    return `${formatCount(present)} with another value, left as they were; ${formatCount(unchanged)} of the stored ones unchanged`;
  if (atomic === true) return `${formatCount(unchanged)} unchanged`;
  return 'not checked: a record repeated with the same token is not stored twice; beside any other write it becomes a sibling, unless --replace is given';
}

function repeatedKeys({ replace, ifAbsent, atomic }: Mode): string {
  if (replace === true) return 'the last one wins';
  if (ifAbsent === true) return 'the first one wins';
  return `${atomic === true ? 'only one of them is stored' : 'they become siblings'}; with --replace the last one wins`;
}

function listed(counts: Readonly<Record<string, number>>): string {
  const entries = Object.entries(counts).toSorted((a, b) => b[1] - a[1] || (a[0] < b[0] ? -1 : 1));
  return entries.length === 0
    ? ''
    : ` (${entries.map(([code, count]) => `${code} ${formatCount(count)}`).join(', ')})`;
}

function sum(counts: Readonly<Record<string, number>>): number {
  return Object.values(counts).reduce((a, b) => a + b, 0);
}

function ms(value: number | null): string {
  return value === null ? '-' : `${value.toFixed(value < 10 ? 2 : 0)} ms`;
}
