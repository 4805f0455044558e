import { randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { assert } from '@circlet/shared/assert.ts';
import { Command } from 'commander';
import { nameOf } from './runner/filled-store.ts';
import { aboveZero } from './runner/flags.ts';
import { BenchCluster } from './runner/cluster.ts';
import { type Arrival, expectStatus, measureAll, measureAndPrint, sendUntil } from './runner/load.ts';
import { print, printTable } from './runner/report.ts';
import { inTurn, runRounds } from './runner/rounds.ts';
import { median, quantile } from './runner/statistics.ts';

type Options = Record<'keys' | 'pages' | 'rounds' | 'reads' | 'seconds', number>;

const FEW_KEYS = 1_000;
const LATEST = 20;
const VALUE_BYTES = 256;

/**
 * What the latest 20 keys of a large bucket cost, as a ratio to those of a small one. Then how fast all keys are
 * listed, and how the listing affects the latency of concurrent reads. The reads arrive at a fixed rate, like those of real clients.
 */
export const preset = new Command('listing')
  .option('--keys <n>', 'keys in the bucket', aboveZero, 1_000_000)
  .option('--pages <n>', 'requests for the latest keys per round', aboveZero, 1_000)
  .option('--rounds <n>', 'rounds of those requests', aboveZero, 5)
  .option('--reads <n>', 'concurrent reads per second', aboveZero, 300)
  .option('--seconds <n>', 'how long reads alone are measured', aboveZero, 15)
  .action(async (options: Options) => {
    const { keys, reads, seconds } = options;
    await using cluster = await BenchCluster.start(65);
    print(`filling three stores with ${keys} keys`);
    await cluster.fill(keys, VALUE_BYTES);
    await compareLatest(cluster, options);
    await measureAll({
      clients: 16,
      operations: 20_000,
      run: (client, n) => cluster.get(client, (n * 7919) % keys),
    });
    const readUntil = (end: Promise<unknown>) =>
      sendUntil(
        end,
        () => 1000 / reads,
        () => cluster.get(0, randomInt(keys)),
      );
    const alone = await readUntil(setTimeout(seconds * 1000));
    const listing = list(cluster);
    const beside = await readUntil(listing);
    printTable(
      'Latency of reads: the median over the seconds',
      Object.entries({ alone, 'during a listing': beside }).map(([when, arrivals]) => ({
        when,
        reads: arrivals.length,
        'p50, ms': typicalMs(arrivals, 0.5).toFixed(1),
        'p99, ms': typicalMs(arrivals, 0.99).toFixed(1),
      })),
    );
    print(`p99 ${(typicalMs(beside, 0.99) / typicalMs(alone, 0.99)).toFixed(2)} times as long`);
    print(await listing);
  });

/** The two clusters take turns. A page that ends at a random key finds few of its rows in a large store's cache. */
async function compareLatest(large: BenchCluster, { keys, pages, rounds }: Options): Promise<void> {
  await using small = await BenchCluster.start(65);
  await small.fill(FEW_KEYS, VALUE_BYTES);
  const sides = [
    { side: 'small', cluster: small, size: FEW_KEYS },
    { side: 'large', cluster: large, size: keys },
  ];
  const kinds = {
    [`the latest ${LATEST}`]: undefined,
    [`the ${LATEST} before a random key`]: (size: number) => randomInt(LATEST, size),
  };
  const phaseOf = ({ cluster, size }: (typeof sides)[number], endOf?: (size: number) => number) => ({
    clients: 8,
    operations: pages,
    run: (client: number) => listLatest(cluster, client, size, endOf?.(size)),
  });
  for (const side of sides) await measureAll({ ...phaseOf(side), operations: 2 * pages });
  const results = await runRounds(rounds, async (samples, round) => {
    for (const [kind, endOf] of Object.entries(kinds)) {
      for (const each of inTurn(round, sides)) {
        const name = `${each.size} keys, ${kind}`;
        const { serverCpuUs } = await measureAndPrint(name, each.cluster.servers, phaseOf(each, endOf));
        samples.add(`${each.side} ${kind}`, serverCpuUs);
      }
    }
  });
  for (const kind of Object.keys(kinds)) {
    const names = [`large ${kind}`, `small ${kind}`] as const;
    const medians = names.map((name) => Math.round(results.median(name))).join(' to ');
    print(`CPU of ${kind}, among ${keys} keys to ${FEW_KEYS}: ${results.ratio(...names)}; ${medians} µs`);
  }
}

async function listLatest({ http }: BenchCluster, client: number, size: number, end?: number): Promise<void> {
  const path = `/v1/kv/bench?reverse=1&limit=${LATEST}&r=quorum${end === undefined ? '' : `&end=${nameOf(end)}`}`;
  const { keys } = JSON.parse(expectStatus(await http.request(client, 'GET', path), 200).body.toString()) as {
    keys: string[];
  };
  assert(keys.length === LATEST && keys[0] === nameOf((end ?? size) - 1), 'the page has the latest keys');
}

/** Lists the bucket, and says how fast that was. */
async function list({ http }: BenchCluster): Promise<string> {
  const beganMs = performance.now();
  let listed = 0;
  for (let cursor: string | null = ''; cursor !== null;) {
    const query: string = cursor === '' ? '' : `&cursor=${cursor}`;
    const { body } = expectStatus(await http.request(0, 'GET', `/v1/kv/bench?limit=2000${query}`), 200);
    const page = JSON.parse(body.toString()) as { keys: string[]; cursor: string | null };
    listed += page.keys.length;
    ({ cursor } = page);
  }
  const seconds = (performance.now() - beganMs) / 1000;
  return `${listed} keys listed in ${seconds.toFixed(1)} s: ${Math.round(listed / seconds)} keys/s`;
}

/**
 * Returns the median of the per-second quantiles, so that a brief stall of a shared machine is not blamed on
 * the store. Latency counts from the scheduled time, and so includes queueing in the client.
 */
function typicalMs(arrivals: readonly Arrival[], fraction: number): number {
  const seconds = [...Map.groupBy(arrivals, ({ dueMs }) => Math.floor(dueMs / 1000)).values()];
  return median(
    seconds.map((second) =>
      quantile(
        second.map(({ dueMs, doneMs }) => doneMs - dueMs),
        fraction,
      ),
    ),
  );
}
