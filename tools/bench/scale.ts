import { randomBytes, randomInt } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { type LocalCluster, startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { must } from '@circlet/shared/assert.ts';
import { Command } from 'commander';
import { cpuUs, writtenBytes } from './cpu.ts';
import { copyRows, fillStore, nameOf } from './filled-store.ts';
import { Client, measure } from './load.ts';
import { median, positive } from './numbers.ts';

/**
 * `npm run bench:scale`: server CPU per put and get in a large store, as a ratio to a small one, and the bytes
 * that the three storage pods write for the put of a new key. The two clusters take turns in each round.
 */
const options = new Command('bench:scale')
  .option('--small <n>', 'keys of the small store', positive, 20_000)
  .option('--large <n>', 'keys of the large store', positive, 1_000_000)
  .option('--operations <n>', 'operations per phase', positive, 20_000)
  .option('--new-keys <n>', 'keys that are added to each store at the end', positive, 50_000)
  .option('--rounds <n>', 'repetitions of the phases', positive, 3)
  .option('--random-names', 'give the new keys random names instead of ascending ones')
  .parse()
  .opts<Record<'small' | 'large' | 'operations' | 'newKeys' | 'rounds', number> & { randomNames?: true }>();

const CLIENTS = 64;
const VALUE_BYTES = 256;
/** Below this CPU time per second, the pods have built their Merkle trees. */
const IDLE_US = 150_000;

const print = (line: string) => process.stdout.write(`${line}\n`);

/** A cluster whose stores hold `keys` keys. */
class FilledCluster {
  readonly keys: number;
  readonly costs = { get: [] as number[], put: [] as number[] };
  private readonly cluster: LocalCluster;
  private readonly client: Client;
  /** The context from each key's last get or put. Without it, a put would add a sibling. */
  private readonly contexts = new Map<string, string>();
  private readonly namesToPut: string[] = [];

  constructor(cluster: LocalCluster, keys: number) {
    this.cluster = cluster;
    this.keys = keys;
    this.client = new Client(cluster.urls, CLIENTS);
  }

  async fill(): Promise<void> {
    await this.put(0, nameOf(0));
    await this.untilAllOwnersRespond();
    await this.stopPods();
    const { layout, supervisor } = this.cluster;
    const [first, ...others] = layout.storage.map(({ dataDir }) => dataDir);
    const filled = must(first, 'a cluster has a storage pod');
    await fillStore(filled, this.keys);
    for (const dataDir of others) copyRows(filled, dataDir);
    await Promise.all(layout.storage.map(({ name }) => supervisor.start(name)));
    await this.untilAllOwnersRespond();
    for (let usedUs = Number.POSITIVE_INFINITY; usedUs > IDLE_US; ) {
      const beforeUs = cpuUs(this.servers.storage);
      await setTimeout(1_000);
      usedUs = cpuUs(this.servers.storage) - beforeUs;
    }
  }

  /** Reads the contexts for all rounds at once, so that a put does not find its row cached by that read. */
  async preparePuts(): Promise<void> {
    await this.run('contexts', options.operations * options.rounds, async (client) => {
      const name = this.randomName();
      this.namesToPut.push(name);
      if (!this.contexts.has(name)) this.contexts.set(name, await this.get(client, name));
    });
  }

  async measure(kind: 'get' | 'put'): Promise<void> {
    const costUs = await this.run(kind, options.operations, async (client) => {
      if (kind === 'get') await this.get(client, this.randomName());
      else await this.put(client, must(this.namesToPut.pop(), 'every put was prepared'));
    });
    this.costs[kind].push(costUs);
  }

  /** Returns the bytes written per new key. It stops the pods, so that the writes they defer count too. */
  async addKeys(): Promise<number> {
    const before = writtenBytes(this.servers.storage);
    await this.run('new key', options.newKeys, (client, n) =>
      this.put(client, options.randomNames ? randomBytes(8).toString('hex') : nameOf(this.keys + n)),
    );
    const ownBefore = writtenBytes([process.pid]);
    await this.stopPods();
    return (writtenBytes([process.pid]) - ownBefore - before) / options.newKeys;
  }

  async stop(): Promise<void> {
    await this.client.close();
    await this.cluster.down();
  }

  private async run(name: string, operations: number, run: (client: number, n: number) => Promise<void>) {
    const { servers } = this;
    const result = await measure({ name, clients: CLIENTS, operations, run, servers });
    const roles = Object.entries(result.cpuUsByRole).map(([role, us]) => `${role} ${us.toFixed(0)}`);
    const cost = `${result.serverCpuUs.toFixed(0)} µs CPU`;
    print([`${this.keys} keys, ${name}`.padEnd(24), cost, `${result.errors} errors`, ...roles].join('  '));
    if (result.errors > 0) process.exitCode = 1;
    return result.serverCpuUs;
  }

  private async get(client: number, name: string): Promise<string> {
    const { status, headers } = await this.client.request(client, 'GET', pathOf(name));
    if (status !== 200 && status !== 300) throw new Error(`GET ${status}`);
    return String(headers['circlet-context']);
  }

  private async put(client: number, name: string): Promise<void> {
    const context = this.contexts.get(name);
    const { status, headers } = await this.client.request(
      client,
      'PUT',
      pathOf(name),
      randomBytes(VALUE_BYTES),
      {
        'content-type': 'application/octet-stream',
        ...(context && { 'circlet-context': context }),
      },
    );
    if (status !== 204) throw new Error(`PUT ${status}`);
    this.contexts.set(name, String(headers['circlet-context']));
  }

  private async untilAllOwnersRespond(): Promise<void> {
    const signal = AbortSignal.timeout(60_000);
    while ((await this.client.request(0, 'GET', `${pathOf(nameOf(0))}?r=all`)).status !== 200)
      await setTimeout(100, undefined, { signal });
  }

  private async stopPods(): Promise<void> {
    const { layout, supervisor } = this.cluster;
    await Promise.all(layout.storage.map(({ name }) => supervisor.stop(name)));
  }

  private randomName(): string {
    return nameOf(randomInt(this.keys));
  }

  private get servers() {
    const { coordinators, storage, nats } = this.cluster.layout;
    const pidsOf = (pods: readonly { readonly name: string }[]) =>
      pods.map(({ name }) => this.cluster.pid(name));
    return { coordinator: pidsOf(coordinators), storage: pidsOf(storage), nats: pidsOf(nats) };
  }
}

function pathOf(name: string): string {
  return `/v1/kv/bench/${name}`;
}

const clusters: FilledCluster[] = [];

async function start(keys: number): Promise<FilledCluster> {
  print(`filling three stores with ${keys} keys of ${VALUE_BYTES} bytes`);
  const cluster = new FilledCluster(await startLocalCluster({ storage: 3, coordinators: 1 }), keys);
  clusters.push(cluster);
  await cluster.fill();
  await cluster.preparePuts();
  return cluster;
}

try {
  const [small, large] = [await start(options.small), await start(options.large)];
  for (let round = 0; round < options.rounds; round++) {
    for (const kind of ['get', 'put'] as const)
      for (const cluster of round % 2 === 0 ? clusters : clusters.toReversed()) await cluster.measure(kind);
  }
  const summary = (['put', 'get'] as const).map((kind) => {
    const ratios = large.costs[kind].map((us, round) => us / (small.costs[kind][round] ?? Number.NaN));
    return `${kind} among ${large.keys} keys: ${median(ratios).toFixed(2)} of one among ${small.keys}`;
  });
  for (const cluster of clusters) {
    const kilobytes = (await cluster.addKeys()) / 1000;
    summary.push(`new key among ${cluster.keys}: ${kilobytes.toFixed(1)} KB written by the three pods`);
  }
  print(['', ...summary].join('\n'));
} finally {
  for (const cluster of clusters) await cluster.stop();
}
