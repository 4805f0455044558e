import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { until } from '@circlet/cluster/testing/until.ts';
import {
  begin,
  beginBackup,
  beginPruning,
  gauge,
  isTransferring,
  PHASE_MS_MAX,
  VICTIM,
} from '../runner/background.ts';
import { type BenchCluster, pathOf } from '../runner/cluster.ts';
import { startCollector } from '../runner/collector.ts';
import { measure, measureAll, poissonGapMs, sendUntil } from '../runner/load.ts';
import { type Feature, type Restart, settingsWith } from '../runner/features.ts';
import { CONNECTIONS, type Meter, type Outcome, percentiles } from './meter.ts';

type IsDone = () => Promise<boolean>;
type Row = (cluster: BenchCluster, meter: Meter) => Promise<void>;

const CACHED_GETS_PER_SECOND = 100;
/** More than the 2,000 requests that a coordinator admits. */
const OVERLOAD_CONNECTIONS = 3_072;
const CONNECTIONS_PER_BURST = 256;
const POLL_MS = 250;
/** A node that has crashed has its trees at once, and then gets the writes that it has missed. */
const CATCH_UP_MS = 5_000;

/** The production overlay has all three features. Each also runs alone, which shows what it costs. */
const ROWS = {
  tls: deployedWith('tls', ['tls']),
  token: deployedWith('token', ['token']),
  traces: deployedWith('traces', ['traces']),
  production: deployedWith('production', ['tls', 'token', 'traces']),
  cold,
  overload,
};

/** Each resolves when its work has begun. A move comes last, because it leaves four nodes. */
const JOBS: Readonly<Record<string, (cluster: BenchCluster, meter: Meter) => Promise<IsDone>>> = {
  backup: beginBackup,
  async crash(cluster) {
    await cluster.local.supervisor.kill(VICTIM);
    await cluster.local.supervisor.start(VICTIM);
    const endMs = performance.now() + CATCH_UP_MS;
    // The gauge is absent while the node counts.
    return async () =>
      performance.now() > endMs && (await gauge(cluster, VICTIM, 'circlet_store_live_keys')) !== undefined;
  },
  refill: (cluster) => beginTransfer(cluster, VICTIM),
  async prune(cluster, meter) {
    await restart(cluster, meter, onNodes({ CIRCLET_REAP_SECONDS: '60' }));
    const { keys } = meter.settings;
    const run = (client: number, n: number) => cluster.put(client, `doomed-${n}`, meter.value);
    await measureAll({ clients: 16, operations: Math.ceil(keys / 1000), run });
    return await beginPruning(cluster, keys, (n) => `doomed-${n}`);
  },
  async move(cluster, meter) {
    // This ends the frequent reap rounds of `prune`.
    await restart(cluster, meter, {});
    return await beginTransfer(cluster, 'join');
  },
};

export const CIRCLET_NAMES: readonly string[] = [...Object.keys(ROWS), 'scrub', ...Object.keys(JOBS)];

/** The workloads that only Circlet runs. Each restarts the loaded cluster with the settings that it needs. */
export async function measureCirclet(
  cluster: BenchCluster,
  meter: Meter,
  only: readonly string[],
): Promise<void> {
  for (const [name, run] of Object.entries(ROWS)) if (only.includes(name)) await run(cluster, meter);
  const jobs = Object.entries(JOBS).filter(([name]) => only.includes(name));
  const mix = meter.overwrites(cluster);
  let unscrubbed: Outcome | undefined;
  if (only.includes('scrub')) {
    await restart(cluster, meter, onNodes({ CIRCLET_SCRUB_ROWS_PER_SECOND: '1' }));
    unscrubbed = await meter.row('scrub off', mix);
  } else if (jobs.length === 0) return;
  await restart(cluster, meter, {});
  const quiet = await meter.row('scrub only', mix);
  if (unscrubbed) meter.print('scrub', ratios(quiet, unscrubbed));
  for (const [i, [name, start]] of jobs.entries()) {
    const isDone = await start(cluster, meter);
    meter.volumes.attach(cluster.local.supervisor.storage.map((node) => cluster.local.pid(node.name)));
    if (await isDone()) {
      meter.print(name, 'too short to measure: raise --keys');
      continue;
    }
    const { rate, seconds } = meter.settings;
    const beside = await meter.row(name, mix, rate, doneOrAfter(isDone, seconds));
    meter.print(name, ratios(beside, quiet), (await isDone()) ? 'the work has ended' : 'the work goes on');
    if (i < jobs.length - 1) await until(`the work of ${name} ends`, isDone, PHASE_MS_MAX);
  }
}

async function doneOrAfter(isDone: IsDone, seconds: number): Promise<void> {
  const endMs = performance.now() + 1000 * seconds;
  do await setTimeout(POLL_MS);
  while (performance.now() < endMs && !(await isDone()));
}

function ratios({ p99Ms: beside }: Outcome, { p99Ms: without }: Outcome): string {
  return `p99 as a ratio to without: put ${(beside.put / without.put).toFixed(2)}, get ${(beside.get / without.get).toFixed(2)}`;
}

async function beginTransfer(cluster: BenchCluster, node: string): Promise<IsDone> {
  await begin(cluster, node);
  return async () => !(await isTransferring(cluster));
}

function onNodes(storage: Readonly<Record<string, string>>): Restart {
  return { envOfRole: { storage, coordinator: {} } };
}

async function restart(
  cluster: BenchCluster,
  meter: Meter,
  settings: Restart,
  connections = CONNECTIONS,
): Promise<void> {
  await cluster.restart(connections, settings);
  await cluster.untilIdle();
  meter.volumes.attach(cluster.servers.storage);
  await meter.warmUp(meter.overwrites(cluster));
}

function deployedWith(title: string, features: readonly Feature[]): Row {
  return async (cluster, meter) => {
    await using running = new AsyncDisposableStack();
    const collector = await startCollector(running);
    await restart(cluster, meter, settingsWith(features, cluster.local.layout.shape.dataDir, collector));
    await meter.rounds(title, meter.overwrites(cluster));
    // The pods export their last spans when they stop.
    await cluster.local.supervisor.down();
    if (features.includes('traces'))
      meter.print(title, `${collector.traces} traces arrived, those of the warm-up included`);
  };
}

async function cold(cluster: BenchCluster, meter: Meter): Promise<void> {
  const { dataDir } = cluster.local.layout.shape;
  const [library, flag] = [join(dataDir, 'cold-reads.so'), join(dataDir, 'cold')];
  execFileSync('cc', ['-O2', '-shared', '-fPIC', '-o', library, join(import.meta.dirname, 'cold-reads.c')]);
  await restart(
    cluster,
    meter,
    onNodes({ LD_PRELOAD: library, COLD_READS: flag, CIRCLET_CACHE_KIB: '2048' }),
    // The gets of the cached key must not wait for a connection.
    meter.settings.clients + CONNECTIONS,
  );
  writeFileSync(flag, '');
  const { clients, seconds } = meter.settings;
  for (const kind of ['get', 'put'] as const) {
    const load = measure({
      clients,
      operations: Infinity,
      msMax: 500 * seconds,
      run: meter.overwrites(cluster)[kind],
    });
    let cachedFailures = 0;
    const cached = sendUntil(
      load,
      () => poissonGapMs(CACHED_GETS_PER_SECOND),
      () => cluster.get(0, 0).catch(() => cachedFailures++),
    );
    const [{ perSecond, p50Ms, errors }, arrivals] = await Promise.all([load, cached]);
    meter.print(
      `cold ${kind}`,
      `${perSecond.toFixed(0)}/s with p50 ${p50Ms.toFixed(1)}, ${errors.length} failed`,
      `cached key beside them ${percentiles(arrivals.map(({ dueMs, doneMs }) => doneMs - dueMs))}`,
      `${cachedFailures} failed`,
    );
  }
}

async function overload(cluster: BenchCluster, meter: Meter): Promise<void> {
  // With few connections, the excess would wait in the client and never reach the coordinator.
  await restart(cluster, meter, {}, OVERLOAD_CONNECTIONS);
  // Bursts open them beforehand, or the row would measure how fast the coordinator accepts connections.
  for (let clients = CONNECTIONS_PER_BURST; clients <= OVERLOAD_CONNECTIONS; clients += CONNECTIONS_PER_BURST)
    await measureAll({
      clients,
      operations: clients,
      run: (client) => cluster.http.request(client, 'GET', pathOf(0)),
    });
  const changesTo = (status: string) =>
    cluster.local.layout.storage
      .flatMap(({ name }) => cluster.logOf(name))
      .filter((line) => line.includes('member_changed') && line.includes(`"${status}"`)).length;
  const [suspect, down] = [changesTo('suspect'), changesTo('down')];
  await meter.row('overload', { put: meter.overwrites(cluster).put }, meter.settings.overloadRate);
  meter.print(
    'overload',
    `a node was suspected ${changesTo('suspect') - suspect} times, and declared down ${changesTo('down') - down} times`,
  );
}
