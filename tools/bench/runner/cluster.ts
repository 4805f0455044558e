import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { ringSchema } from '@circlet/shared/api/cluster.ts';
import { type LocalCluster, startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { until, untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { ContextTokens } from '@circlet/coordinator/service/context-token.ts';
import { readSecrets } from '@circlet/shared/io/secrets.ts';
import { rangeOf } from '@circlet/shared/merkle/range.ts';
import { cpuUs } from './cpu.ts';
import { fillStores, locate, nameOf } from './filled-store.ts';
import { type BenchResponse, Client, type Credentials, expectStatus } from './load.ts';

/** A key of the bucket `bench`: a name, or the number of a filled key. */
type Key = number | string;

/** Below this CPU time per second, the storage nodes are idle. */
const IDLE_US_PER_NODE = 50_000;
const TREES_WITHIN_MS = 3_600_000;

export const pathOf = (key: Key) => `/v1/kv/bench/${typeof key === 'number' ? nameOf(key) : key}`;

/** A local cluster, by default of three storage nodes, a coordinator and NATS, with the client that loads it. */
export class BenchCluster {
  readonly local: LocalCluster;
  http: Client;
  /** The context from each key's last put. Without it, every put would add a sibling. */
  readonly contexts = new Map<Key, string | undefined>();
  private filledContextOf: ((key: Key) => string | undefined) | undefined;

  /** Pods run from `root`, or from this checkout. */
  static async start(
    connections: number,
    {
      root,
      ...shape
    }: Omit<Parameters<typeof startLocalCluster>[0], 'root'> & { root?: string | undefined } = {},
  ): Promise<BenchCluster> {
    return new BenchCluster(await startLocalCluster({ ...shape, ...(root && { root }) }), connections);
  }

  private constructor(local: LocalCluster, connections: number) {
    this.local = local;
    this.http = new Client(local.urls, connections);
  }

  get servers(): Readonly<Record<'coordinator' | 'storage' | 'nats', readonly number[]>> {
    const { coordinators, storage, nats } = this.local.layout;
    const pidsOf = (pods: readonly { readonly name: string }[]) =>
      pods.map(({ name }) => this.local.pid(name));
    return { coordinator: pidsOf(coordinators), storage: pidsOf(storage), nats: pidsOf(nats) };
  }

  /** The CPU time of all its running processes so far. */
  get cpuUs(): number {
    return cpuUs(this.local.pids());
  }

  put(client: number, key: Key, value: Buffer): Promise<void> {
    return this.write(client, key, value, '', this.contexts.get(key) ?? this.filledContextOf?.(key));
  }

  replace(client: number, key: Key, value: Buffer): Promise<void> {
    return this.write(client, key, value, '?replace=1', undefined);
  }

  private async write(
    client: number,
    key: Key,
    value: Buffer,
    query: string,
    context: string | undefined,
  ): Promise<void> {
    const headers = {
      'content-type': 'application/octet-stream',
      ...(context && { 'circlet-context': context }),
    };
    const response = await this.http.request(client, 'PUT', pathOf(key) + query, value, headers);
    this.contexts.set(key, String(expectStatus(response, 204).headers['circlet-context']));
  }

  async get(client: number, key: Key, query = ''): Promise<BenchResponse> {
    return expectStatus(await this.http.request(client, 'GET', pathOf(key) + query), 200, 300);
  }

  /** Gives the first `pods` storage nodes their part of the keys 0 to `keys` - 1, each with this value, and restarts them. */
  async copyToKeys(keys: number, value: Buffer, pods?: number): Promise<void> {
    const { layout, supervisor } = this.local;
    const filled = layout.storage.slice(0, pods);
    expectStatus(await this.http.request(0, 'PUT', `${pathOf(0)}?w=all`, value), 204);
    const ring = expectStatus(await this.http.request(0, 'GET', '/v1/cluster/ring'), 200);
    const { vnodes } = ringSchema.parse(JSON.parse(ring.body.toString()));
    const owned = filled.map(({ name }) => vnodes.map(({ owners }) => owners.includes(name)));
    await Promise.all(filled.map(({ name }) => supervisor.stop(name)));
    await fillStores(
      filled.map(({ dataDir }) => dataDir),
      keys,
      (store, prefix) => owned[store]?.[rangeOf(prefix, 0, vnodes.length).vnode] === true,
    );
    await Promise.all(filled.map(({ name }) => supervisor.start(name)));
    await untilSucceeds('every owner responds again', () => this.get(0, 0, '?r=all'), 60_000);
  }

  /** Fills every store, and waits until the pods have built their Merkle trees from the rows and are idle. */
  async fill(keys: number, valueBytes: number): Promise<void> {
    const names = this.local.layout.storage.map(({ name }) => name);
    for (const name of names) await this.untilTreesBuilt(name, 1);
    await this.copyToKeys(keys, Buffer.alloc(valueBytes, 7), names.length);
    for (const name of names) await this.untilTreesBuilt(name, 2);
    await this.untilIdle();
  }

  /**
   * Lets a put overwrite a filled key without reading it first, which would cache its page. All those rows are
   * copies of one, so their contexts differ only in the signature.
   */
  async deriveContexts(keys: number): Promise<void> {
    const tokens = new ContextTokens({ clusterId: 'local', ...readSecrets(this.local.layout.secretsFile) });
    const context = tokens.accept(locate(0).key, String((await this.get(0, 0)).headers['circlet-context']));
    this.filledContextOf = (key) =>
      typeof key === 'number' && key < keys ? tokens.issue(locate(key).key, context) : undefined;
  }

  /** Restarts all processes on their data, with other settings and a new client. */
  async restart(
    connections: number,
    { credentials, ...settings }: Parameters<LocalCluster['restart']>[0] & { credentials?: Credentials },
  ): Promise<void> {
    await this.http.close();
    await this.local.restart(settings);
    this.http = new Client(this.local.urls, connections, credentials);
  }

  async untilIdle(): Promise<void> {
    const isIdle = async () => {
      const beforeUs = cpuUs(this.servers.storage);
      await setTimeout(1_000);
      return cpuUs(this.servers.storage) - beforeUs < IDLE_US_PER_NODE * this.servers.storage.length;
    };
    await until('the nodes are idle', isIdle, 300_000);
  }

  /** How often the pod has built its Merkle trees. */
  treeBuilds(name: string): number {
    return this.logOf(name).filter((line) => line.includes('trees_built')).length;
  }

  untilTreesBuilt(name: string, times: number): Promise<void> {
    return until(`${name} has built its trees`, async () => this.treeBuilds(name) >= times, TREES_WITHIN_MS);
  }

  logOf(name: string): readonly string[] {
    return readFileSync(join(this.local.layout.shape.dataDir, 'logs', `${name}.log`), 'utf8').split('\n');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.http.close();
    await this.local.down();
  }
}
