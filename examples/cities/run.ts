import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { CircletError, connect, type NodeInfo, type RawClient } from '@circlet/client/index.ts';
import { type LocalCluster, startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { ShortFaults } from '@circlet/cluster/testing/short-faults.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { type CityRecord, cities } from './dataset.ts';
import { CIRCLET, drillAndLoseDisk, type DrillReport } from './drill.ts';

/**
 * Imports a real data set through the HTTP API into five storage nodes and two coordinators, over a real
 * nats-server, which is stalled or restarted every few seconds from beginning to end. During the import one storage
 * node is killed, and a second is frozen for ten seconds. After recovery, no hint may be left. The cluster then loses a disk after a restore drill
 * (`drill.ts`), and every record must read back byte for byte at `r=all` through both coordinators.
 */
export interface CitiesOptions {
  readonly records?: number;
  /**
   * The minimum duration of the import. The input is throttled, so that the import is still running when the
   * faults occur.
   */
  readonly feedMs: number;
  readonly frozenMs: number;
  readonly say: (line: string) => void;
}

export interface CitiesReport {
  readonly records: number;
  readonly import: ImportReport;
  readonly natsFaults: number;
  readonly hintsAtPeak: number;
  readonly healedInMs: number;
  readonly drill: DrillReport;
  readonly reads: number;
  readonly readsPerSecond: number;
  readonly different: readonly string[];
  readonly hintsLeft: number;
}

/** The fields of the `circlet import -o json` report that are used here. */
interface ImportReport {
  readonly stored: number;
  readonly failed: number;
  readonly seconds: number;
  readonly recordsPerSecond: number;
  readonly latencyMs: { readonly p50: number; readonly p99: number; readonly max: number };
  readonly retries: number;
  readonly errors: Readonly<Record<string, number>>;
}

const BUCKET = 'cities';
const READERS = 32;
const HEAL_WITHIN_MS = 120_000;
const POLL_MS = 200;

export async function runCities({
  records: count,
  feedMs,
  frozenMs,
  say,
}: CitiesOptions): Promise<CitiesReport> {
  const records = cities(count);
  say(`${records.length} records; starting 5 storage nodes, 2 coordinators, 1 nats-server`);
  const cluster = await startLocalCluster({ storage: 5, coordinators: 2 });
  const natsFaults = new ShortFaults(cluster.supervisor, { names: ['nats-0'] });
  try {
    const faults = new FaultSchedule(cluster, frozenMs, say);
    const importing = await importAll(cluster, records, feedMs, faults);
    await faults.finished();
    say(`imported: ${importing.stored} acknowledged in ${importing.seconds.toFixed(1)} s; healing`);
    const healedInMs = await heal(cluster, say);
    const hintsLeft = await hintsHeld(cluster);
    say(`healed in ${(healedInMs / 1000).toFixed(1)} s, ${hintsLeft} hints left`);
    const drill = await drillAndLoseDisk(cluster, BUCKET, say);
    say('reading everything back at r=all');
    const { different, reads, seconds } = await readBack(cluster, records);
    return {
      records: records.length,
      import: importing,
      natsFaults: natsFaults.history.length,
      hintsAtPeak: faults.hintsAtPeak,
      healedInMs,
      drill,
      reads,
      readsPerSecond: reads / seconds,
      different,
      hintsLeft,
    };
  } finally {
    await natsFaults.stop().finally(() => cluster.down());
  }
}

/** Injects each fault when the import reaches a given fraction of the records. */
class FaultSchedule {
  hintsAtPeak = 0;
  private readonly cluster: LocalCluster;
  private readonly frozenMs: number;
  private readonly say: (line: string) => void;
  private readonly steps: { readonly at: number; readonly run: () => Promise<void> }[];
  private readonly running: Promise<void>[] = [];

  constructor(cluster: LocalCluster, frozenMs: number, say: (line: string) => void) {
    this.cluster = cluster;
    this.frozenMs = frozenMs;
    this.say = say;
    this.steps = [
      { at: 0.2, run: () => this.kill() },
      { at: 0.35, run: () => this.freeze() },
      { at: 0.9, run: () => this.countHints() },
    ];
  }

  /** Runs the steps that are due. `share` is the fraction of the records that the import has consumed. */
  progress(share: number): void {
    while (this.steps[0] !== undefined && share >= this.steps[0].at)
      this.running.push(this.steps.shift()?.run() ?? Promise.resolve());
  }

  async finished(): Promise<void> {
    await Promise.all(this.running);
    if (this.steps.length > 0) throw new Error('the import ended before all faults were injected');
  }

  private async kill(): Promise<void> {
    this.say('SIGKILL storage-1');
    await this.cluster.supervisor.kill('storage-1');
  }

  private async freeze(): Promise<void> {
    const pid = this.cluster.pid('storage-3');
    this.say(`SIGSTOP storage-3 for ${this.frozenMs / 1000} s`);
    process.kill(pid, 'SIGSTOP');
    await new Promise((wake) => setTimeout(wake, this.frozenMs));
    process.kill(pid, 'SIGCONT');
    this.say('SIGCONT storage-3');
  }

  private async countHints(): Promise<void> {
    this.hintsAtPeak = await hintsHeld(this.cluster);
    this.say(`hints held now: ${this.hintsAtPeak}`);
  }
}

/** Runs `circlet import` as a user would, feeding it through its stdin. */
async function importAll(
  cluster: LocalCluster,
  records: readonly CityRecord[],
  feedMs: number,
  faults: FaultSchedule,
): Promise<ImportReport> {
  const args = [
    'import',
    BUCKET,
    '-',
    '--format',
    'ndjson',
    '--key',
    'cityId',
    '--url',
    cluster.urls.join(','),
    '-o',
    'json',
  ];
  const child = spawn(process.execPath, [CIRCLET, ...args], { stdio: ['pipe', 'pipe', 'inherit'] });
  const cancelKill = atExit(() => child.kill('SIGKILL'));
  child.once('exit', cancelKill);
  let report = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    report += text;
  });
  const exit = once(child, 'exit') as Promise<[number | null]>;
  const startMs = performance.now();
  for (const [i, { line }] of records.entries()) {
    const aheadMs = (i / records.length) * feedMs - (performance.now() - startMs);
    if (aheadMs > 20) await new Promise((wake) => setTimeout(wake, aheadMs));
    if (!child.stdin.write(`${line}\n`)) await Promise.race([once(child.stdin, 'drain'), exit]);
    if (child.exitCode !== null) break;
    faults.progress((i + 1) / records.length);
  }
  child.stdin.end();
  const [code] = await exit;
  if (code !== 0) throw new Error(`circlet import ended with ${code}: ${report}`);
  return JSON.parse(report) as ImportReport;
}

/**
 * Restarts the killed pod and waits until all nodes are alive and all hints are delivered. Returns the
 * milliseconds that this took.
 */
async function heal(cluster: LocalCluster, say: (line: string) => void): Promise<number> {
  const startMs = performance.now();
  await cluster.supervisor.start('storage-1');
  say('storage-1 is back');
  for (;;) {
    if ((await isHealed(cluster)) && (await hintsHeld(cluster)) === 0) return performance.now() - startMs;
    if (performance.now() - startMs > HEAL_WITHIN_MS)
      throw new Error(`not healed in ${HEAL_WITHIN_MS / 1000} s`);
    await new Promise((wake) => setTimeout(wake, POLL_MS));
  }
}

const clientOf = (url: string): RawClient => connect({ url }).raw;

const nodesSeenBy = (url: string): Promise<NodeInfo[]> => clientOf(url).nodes();

async function isHealed({ urls }: LocalCluster): Promise<boolean> {
  const views = await Promise.all(urls.map(nodesSeenBy));
  return views.flat().every((node) => node.status === 'alive');
}

/**
 * Returns the total number of hints on all nodes. If the coordinators disagree, it takes the highest total.
 */
async function hintsHeld({ urls }: LocalCluster): Promise<number> {
  const views = await Promise.all(urls.map(nodesSeenBy));
  return Math.max(...views.map((nodes) => nodes.reduce((sum, { hints }) => sum + (hints.held ?? 0), 0)));
}

/** Reads every record through every coordinator at r=all, and compares it byte for byte. */
async function readBack(
  { urls }: LocalCluster,
  records: readonly CityRecord[],
): Promise<{ different: readonly string[]; reads: number; seconds: number }> {
  const startMs = performance.now();
  const different: string[] = [];
  const wanted = urls.flatMap((url) => {
    const client = clientOf(url);
    return records.map((record) => ({ url, client, record }));
  });
  let next = 0;
  const reader = async (): Promise<void> => {
    for (let i = next++; i < wanted.length; i = next++) {
      const { url, client, record } = wanted[i] as (typeof wanted)[number];
      const difference = await differenceOf(client, record).catch(failureText);
      if (difference !== undefined) different.push(`${record.key} through ${url}: ${difference}`);
    }
  };
  await Promise.all(Array.from({ length: READERS }, reader));
  return { different, reads: wanted.length, seconds: (performance.now() - startMs) / 1000 };
}

async function differenceOf(client: RawClient, { key, line }: CityRecord): Promise<string | undefined> {
  const { siblings } = await client.get(BUCKET, key, { r: 'all' });
  if (siblings.length !== 1) return `${siblings.length} versions`;
  const value = Buffer.from(siblings[0]?.value ?? []);
  return value.equals(Buffer.from(line)) ? undefined : `different bytes: ${value.toString().slice(0, 100)}`;
}

function failureText(error: unknown): string {
  if (error instanceof CircletError) return error.message;
  throw error;
}
