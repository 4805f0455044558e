import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { Command } from 'commander';
import { cappedNodes } from './overload/capped-cluster.ts';
import { VICTIM } from './runner/background.ts';
import { BenchCluster } from './runner/cluster.ts';
import { residentMiB } from './runner/cpu.ts';
import { againstOption, checkoutsOf, positive } from './runner/flags.ts';
import { measureAll, measureAndPrint } from './runner/load.ts';
import { bytesOfStoreIn } from './runner/node-stores.ts';
import { print } from './runner/report.ts';
import { inTurn, runRounds } from './runner/rounds.ts';

type Options = Record<'mib' | 'cacheMib' | 'clients' | 'operations' | 'rounds', number> & {
  capped?: true;
  against?: string;
};

/** Large values fill a store quickly, and leave few gaps, so that new keys split pages as they do among small values. */
const FILLED = { valueBytes: 60_000, storedBytes: 61_500 };
const VALUE = Buffer.alloc(256, 8);

/** Server CPU for new keys and for gets of them, in stores that fit into the cache of a production pod. */
export const preset = new Command('bench:new-keys')
  .option('--mib <n>', 'size of each store', positive, 325)
  .option(
    '--cache-mib <n>',
    '--cache-kib of each node; the default is that of a pod of 4 GiB',
    positive,
    1_856,
  )
  .option(
    '--capped',
    "give each node the memory limit of its manifest, which the kernel's cache counts against",
  )
  .option('--clients <n>', 'callers in the closed loop', positive, 16)
  .option('--operations <n>', 'operations per phase', positive, 3_000)
  .option('--rounds <n>', 'repetitions of the phases', positive, 7)
  .addOption(againstOption)
  .action(async (options: Options) => {
    const { clients, operations } = options;
    const keys = Math.ceil((options.mib * 2 ** 20) / FILLED.storedBytes);
    await using running = new AsyncDisposableStack();
    const sides: { readonly name: string; readonly cluster: BenchCluster }[] = [];
    for (const { name, root } of checkoutsOf(options)) {
      const cap = options.capped && cappedNodes(running);
      const storage = { ...cap, CIRCLET_CACHE_KIB: String(1024 * options.cacheMib) };
      const cluster = running.use(
        await BenchCluster.start(clients, { root, envOfRole: { storage, coordinator: {} } }),
      );
      // SQLite caches the pages of large values only when it writes them, so copying rows into the files would not do.
      const large = Buffer.alloc(FILLED.valueBytes, 7);
      await measureAll({ clients, operations: keys, run: (client, n) => cluster.put(client, n, large) });
      const bytes = bytesOfStoreIn(join(cluster.local.layout.shape.dataDir, VICTIM));
      print(`${name}: each store has ${keys} keys in ${Math.round(bytes / 2 ** 20)} MiB`);
      sides.push({ name, cluster });
    }
    const added = new Map<BenchCluster, number>();
    const nextKey = (cluster: BenchCluster): number => {
      const count = added.get(cluster) ?? 0;
      added.set(cluster, count + 1);
      return keys + count;
    };
    const kinds = {
      'new key': (cluster: BenchCluster, client: number) => cluster.put(client, nextKey(cluster), VALUE),
      get: (cluster: BenchCluster, client: number) =>
        cluster.get(client, keys + randomInt(added.get(cluster) ?? 1)),
    };
    const results = await runRounds(
      options.rounds,
      async (samples, round) => {
        for (const [kind, send] of Object.entries(kinds)) {
          for (const { name, cluster } of inTurn(round, sides)) {
            const phase = { clients, operations, run: (client: number) => send(cluster, client) };
            samples.add(
              `${name} ${kind}`,
              (await measureAndPrint(`${name}, ${kind}`, cluster.servers, phase)).serverCpuUs,
            );
          }
        }
      },
      1,
    );
    for (const { name, cluster } of sides)
      print(
        `${name}: a node has ${Math.round(Math.max(...cluster.servers.storage.map(residentMiB)))} MiB resident`,
      );
    for (const kind of Object.keys(kinds)) {
      const ratio =
        sides.length > 1 ? `; to the other ${results.ratio(`circlet ${kind}`, `other ${kind}`)}` : '';
      print(`${kind}: ${results.spread(`circlet ${kind}`)} µs of CPU${ratio}`);
    }
  });
