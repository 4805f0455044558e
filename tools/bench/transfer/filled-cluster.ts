import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { changeStatus, clientAt } from '@circlet/cluster/testing/client.ts';
import { type LocalCluster, startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { until, untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { must } from '@circlet/shared/assert.ts';
import { cpuUs } from '../cpu.ts';
import { fillStore, nameOf } from '../filled-store.ts';
import { Client } from '../load.ts';

export interface Contents {
  readonly keys: number;
  readonly valueBytes: number;
}

/** The number of keys that a node held at one time, and the CPU time that it had used. */
export interface Sample {
  readonly atMs: number;
  readonly keys: number;
  readonly cpuUs: number;
}

const CONNECTIONS = 64;
const SAMPLE_MS = 200;
const WITHIN_MS = 3_600_000;

/** Three nodes with equal, filled stores, and the failures and changes that make them copy or scan rows. */
export class FilledCluster {
  private readonly cluster: LocalCluster;
  private readonly contents: Contents;
  private readonly client: Client;
  private readonly admin: string;

  /** Starts the processes from `root` or this checkout. The stores are still empty. */
  static async start(contents: Contents, root: string | undefined): Promise<FilledCluster> {
    return new FilledCluster(await startLocalCluster({ ...(root && { root }) }), contents);
  }

  private constructor(cluster: LocalCluster, contents: Contents) {
    this.cluster = cluster;
    this.contents = contents;
    this.client = new Client(cluster.urls, CONNECTIONS);
    this.admin = `http://127.0.0.1:${must(cluster.layout.coordinators[0], 'a coordinator').adminPort}`;
  }

  /** Fills the stores, and waits until their trees are built. Returns the size of a store per key. */
  async fill(): Promise<number> {
    const { supervisor, layout } = this.cluster;
    const { keys, valueBytes } = this.contents;
    await this.client.request(0, 'PUT', `${pathOf(0)}?w=all`, Buffer.alloc(valueBytes, 7));
    const builds = new Map<string, number>();
    for (const { name, dataDir } of layout.storage) {
      await supervisor.stop(name);
      builds.set(name, this.logged(name, 'trees_built').length);
      await fillStore(dataDir, keys);
      await supervisor.start(name);
    }
    for (const [name, count] of builds) await this.untilBuilt(name, count);
    return (await this.gauge('storage-0', 'circlet_store_size')) / keys;
  }

  async get(n: number): Promise<void> {
    const key = Math.floor(Math.random() * this.contents.keys);
    const { status } = await this.client.request(n % CONNECTIONS, 'GET', pathOf(key));
    if (status !== 200) throw new Error(`GET ${status}`);
  }

  /** Kills a node and restarts it. Returns what it spends from when it is ready until all its trees are. */
  async crash(name: string): Promise<{ readonly ms: number; readonly cpuUs: number }> {
    const builds = this.logged(name, 'trees_built').length;
    await this.cluster.supervisor.kill(name);
    await this.cluster.supervisor.start(name);
    const pids = [this.cluster.pid(name)];
    const [readyMs, readyCpuUs] = [performance.now(), cpuUs(pids)];
    await this.untilBuilt(name, builds);
    return { ms: performance.now() - readyMs, cpuUs: cpuUs(pids) - readyCpuUs };
  }

  /** Restarts a node with an empty disk, and waits until its refill begins. */
  async wipe(name: string): Promise<void> {
    const { supervisor, layout } = this.cluster;
    await supervisor.kill(name);
    rmSync(join(layout.shape.dataDir, name), { recursive: true });
    await supervisor.start(name);
    await until('the refill begins', async () => (await changeStatus(this.admin)).phase !== null, 60_000);
  }

  /** Starts a new node, and waits until its join begins. */
  async join(name: string): Promise<void> {
    await this.cluster.supervisor.addStorage(name);
    const change = { verb: 'join', names: [name] };
    await untilSucceeds('the join is committed', async () => {
      const { digest } = await this.post('/v1/changes', change);
      await this.post(`/v1/changes/${digest}`, change);
    });
    await until('the join begins', async () => (await changeStatus(this.admin)).phase !== null);
  }

  /** Samples the keys of a node until the refill or move is over. */
  async watch(name: string): Promise<readonly Sample[]> {
    const samples: Sample[] = [];
    for (let isOver = false; !isOver; await setTimeout(SAMPLE_MS)) {
      isOver = (await changeStatus(this.admin)).phase === null;
      const keys = await this.gauge(name, 'circlet_store_keys');
      samples.push({ keys, atMs: performance.now(), cpuUs: cpuUs([this.cluster.pid(name)]) });
    }
    return samples;
  }

  async stop(): Promise<void> {
    await this.client.close();
    await this.cluster.down();
  }

  private async post(path: string, body: object): Promise<{ digest: string }> {
    const headers = { 'content-type': 'application/json' };
    const request = { method: 'POST', path, headers, body: JSON.stringify(body), timeoutMs: 25_000 } as const;
    const response = await clientAt(this.admin).request(request);
    return JSON.parse(Buffer.from(response.body).toString()) as { digest: string };
  }

  private untilBuilt(name: string, builds: number): Promise<void> {
    const isBuilt = async () => this.logged(name, 'trees_built').length > builds;
    return until(`${name} has built its trees`, isBuilt, WITHIN_MS);
  }

  private logged(name: string, event: string): readonly string[] {
    const log = readFileSync(join(this.cluster.layout.shape.dataDir, 'logs', `${name}.log`), 'utf8');
    return log.split('\n').filter((line) => line.includes(event));
  }

  private async gauge(name: string, metric: string): Promise<number> {
    const pod = this.cluster.supervisor.storage.find((each) => each.name === name);
    const response = await fetch(`http://127.0.0.1:${must(pod, `${name} is a node`).metricsPort}/metrics`);
    const value = new RegExp(String.raw`^${metric}\S* (\S+)$`, 'm').exec(await response.text())?.[1];
    return Number(must(value, `${name} reports ${metric}`));
  }
}

function pathOf(key: number): string {
  return `/v1/kv/bench/${nameOf(key)}`;
}
