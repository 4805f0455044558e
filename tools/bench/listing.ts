import { randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { Command } from 'commander';
import { aboveZero } from './runner/flags.ts';
import { BenchCluster } from './runner/cluster.ts';
import { type Arrival, expectStatus, measureAll, sendUntil } from './runner/load.ts';
import { print, printTable } from './runner/report.ts';
import { median, quantile } from './runner/statistics.ts';

/**
 * How fast all keys of a bucket are listed, and how the listing affects the latency of concurrent reads. The
 * reads arrive at a fixed rate, like those of real clients.
 */
export const preset = new Command('bench:listing')
  .option('--keys <n>', 'keys in the bucket', aboveZero, 1_000_000)
  .option('--reads <n>', 'concurrent reads per second', aboveZero, 300)
  .option('--seconds <n>', 'how long reads alone are measured', aboveZero, 15)
  .action(async ({ keys, reads, seconds }: Record<'keys' | 'reads' | 'seconds', number>) => {
    await using cluster = await BenchCluster.start(65);
    print(`filling three stores with ${keys} keys`);
    await cluster.fill(keys, 256);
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

/** Lists the bucket, and says how fast that was. */
async function list({ http }: BenchCluster): Promise<string> {
  const beganMs = performance.now();
  let listed = 0;
  for (let cursor: string | null = ''; cursor !== null; ) {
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
