import { Command } from 'commander';
import { BenchCluster, pathOf } from './runner/cluster.ts';
import { againstOption, checkoutsOf, positive } from './runner/flags.ts';
import { expectStatus, measureAll } from './runner/load.ts';
import { bytesOfStoreIn } from './runner/node-stores.ts';
import { print, tablePrinter } from './runner/report.ts';

type Options = Record<'rate' | 'bytes' | 'ttl' | 'seconds', number> & { readonly against?: string };

const CLIENTS = 32;
const SAMPLES = 10;
const megabytes = (bytes: number): string => (bytes / 1e6).toFixed(1);

/** How much room a cache takes whose keys are written once, and expire unread. */
export const preset = new Command('bench:churn')
  .option('--rate <n>', 'new keys per second', positive, 50)
  .option('--bytes <n>', 'size of a value', positive, 10_000)
  .option('--ttl <seconds>', 'lifetime of a value', positive, 60)
  .option('--seconds <n>', 'duration', positive, 600)
  .addOption(againstOption)
  .action(async (options: Options) => {
    for (const { name, root } of checkoutsOf(options)) {
      print(
        `${name}: ${options.rate} new keys a second, of ${options.bytes} B, with a TTL of ${options.ttl} s`,
      );
      await churn(root, options);
    }
  });

async function churn(root: string | undefined, { rate, bytes, ttl, seconds }: Options): Promise<void> {
  await using cluster = await BenchCluster.start(CLIENTS, { root });
  const value = Buffer.alloc(bytes, 1);
  const writtenAtMs: number[] = [];
  const run = async (client: number): Promise<void> => {
    const path = pathOf(writtenAtMs.push(performance.now()));
    expectStatus(await cluster.http.request(client, 'PUT', path, value, { 'circlet-ttl': `${ttl}` }), 204);
  };
  const printRow = tablePrinter();
  const beganMs = performance.now();
  for (let sample = 0; sample < SAMPLES; sample++) {
    await measureAll({ clients: CLIENTS, operations: (rate * seconds) / SAMPLES, perSecond: rate, run });
    const nowMs = performance.now();
    const live = bytes * writtenAtMs.filter((ms) => ms > nowMs - 1000 * ttl).length;
    const stored = Math.max(...cluster.local.layout.storage.map(({ dataDir }) => bytesOfStoreIn(dataDir)));
    printRow({
      seconds: (nowMs - beganMs) / 1000,
      'written, MB': megabytes(bytes * writtenAtMs.length),
      'live, MB': megabytes(live),
      'largest store, MB': megabytes(stored),
      'store / live': (stored / live).toFixed(1),
    });
  }
}
