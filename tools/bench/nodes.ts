import { randomBytes, randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { Command, InvalidArgumentError } from 'commander';
import { pick } from './peers/workloads.ts';
import { BenchCluster } from './runner/cluster.ts';
import { cpuUs } from './runner/cpu.ts';
import { aboveZero, positive } from './runner/flags.ts';
import { measureAndPrint, type Servers } from './runner/load.ts';
import { print, printTable } from './runner/report.ts';
import { inTurn, runRounds } from './runner/rounds.ts';

type Options = Record<'nodes' | 'keys' | 'rate' | 'seconds' | 'rounds', number>;

const SMALL = 3;
const CLIENTS_PER_COORDINATOR = 64;
const ROLES = ['coordinator', 'storage', 'nats'] as const;
const LOADS = ['idle', 'steady', 'saturated'] as const;

/**
 * The server CPU of a put in a large cluster, to that in clusters of three nodes, at equal load per node.
 *
 * One small cluster would have the cores to itself, while the processes of the large one would compete for them,
 * miss caches and commit larger groups. So the large cluster is compared with several small ones that run at
 * once: both sides have the same nodes, coordinators, keys, clients and rate. Each cluster has one NATS server.
 */
export const preset = new Command('bench:nodes')
  .option('--nodes <n>', 'nodes of the large cluster, a multiple of 3', multipleOfSmall, 12)
  .option('--keys <n>', 'keys per node; loading them warms the processes up', positive, 3_000)
  .option('--rate <n>', 'puts per second and node of the steady load', aboveZero, 20)
  .option('--seconds <n>', 'length of a phase', aboveZero, 10)
  .option('--rounds <n>', 'measured rounds, after one to warm up', positive, 5)
  .action(async ({ nodes, keys: keysPerNode, rate, seconds, rounds }: Options) => {
    await using running = new AsyncDisposableStack();
    const groups = nodes / SMALL;
    const clients = groups * CLIENTS_PER_COORDINATOR;
    const keysPerClient = Math.ceil((nodes * keysPerNode) / clients);
    const values = Array.from({ length: 256 }, () => randomBytes(256));
    const start = async (storage: number) => {
      const coordinators = storage / SMALL;
      const shape = { storage, coordinators };
      return running.use(await BenchCluster.start(coordinators * CLIENTS_PER_COORDINATOR, shape));
    };
    const small: BenchCluster[] = [];
    while (small.length < groups) small.push(await start(SMALL));
    const sides = [sideOf('small', small), sideOf('large', [await start(nodes)])];

    for (const { name, servers, put } of sides)
      await measureAndPrint(`${name} load`, servers, {
        clients,
        operations: clients * keysPerClient,
        run: (_, key) => put(key % clients, key, pick(values)),
      });
    const samples = await runRounds(
      rounds,
      async (figures, round) => {
        print(round < 0 ? 'warming up' : `round ${round + 1} of ${rounds}`);
        for (const load of LOADS)
          for (const { name, servers, put } of inTurn(round, sides)) {
            // Each client has its own keys, so that no put adds a sibling.
            const run = (client: number) =>
              put(client, client + clients * randomInt(keysPerClient), pick(values));
            const size =
              load === 'steady'
                ? { operations: Math.ceil(nodes * rate * seconds), perSecond: nodes * rate }
                : { operations: Infinity, msMax: seconds * 1000 };
            const byRole =
              load === 'idle'
                ? await idleUsPerSecond(servers, seconds / 4)
                : (await measureAndPrint(`${name} ${load}`, servers, { clients, run, ...size })).cpuUsByRole;
            for (const role of ROLES) figures.add(`${name} ${load} ${role}`, byRole[role] ?? 0);
            figures.add(
              `${name} ${load} all`,
              Object.values(byRole).reduce((sum, us) => sum + us),
            );
          }
      },
      1,
    );
    printTable(
      'Server CPU in µs per put, and per second while idle: the median of the rounds, and the median ratio within a round.',
      LOADS.flatMap((load) =>
        ['all', ...ROLES].map((role) => ({
          'load and processes': `${load}, ${role}`,
          [`${groups} × ${SMALL} nodes`]: samples.median(`small ${load} ${role}`),
          [`${nodes} nodes`]: samples.median(`large ${load} ${role}`),
          // An idle process uses too few clock ticks for a ratio.
          ratio: load === 'idle' ? '' : samples.ratio(`large ${load} ${role}`, `small ${load} ${role}`),
        })),
      ),
    );
  });

/** Clusters that take one load together. A client always uses the same cluster and coordinator. */
function sideOf(name: string, clusters: readonly BenchCluster[]) {
  return {
    name,
    servers: Object.fromEntries(
      ROLES.map((role) => [role, clusters.flatMap(({ servers }) => servers[role])]),
    ),
    put: (client: number, key: number, value: Buffer) =>
      (clusters[client % clusters.length] as BenchCluster).put(client, key, value),
  };
}

async function idleUsPerSecond(servers: Servers, seconds: number): Promise<Readonly<Record<string, number>>> {
  const before = Object.entries(servers).map(([role, pids]) => ({ role, pids, us: cpuUs(pids) }));
  await setTimeout(seconds * 1000);
  return Object.fromEntries(before.map(({ role, pids, us }) => [role, (cpuUs(pids) - us) / seconds]));
}

function multipleOfSmall(text: string): number {
  const nodes = positive(text);
  if (nodes % SMALL !== 0) throw new InvalidArgumentError(`expected a multiple of ${SMALL}`);
  return nodes;
}
