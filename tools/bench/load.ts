import { setTimeout } from 'node:timers/promises';
import { Pool } from 'undici';
import { cpuUs, deviceFlushes } from './cpu.ts';

/** `clients` callers with one request in flight each, over keep-alive connections. */
export interface Phase {
  readonly name: string;
  readonly clients: number;
  /** How often `run` is called. */
  readonly operations: number;
  /** No call of `run` starts later than this after the first. */
  readonly msMax?: number;
  /** The operations in one call of `run`, if it sends a batch. */
  readonly operationsPerRun?: number;
  /** Spaces the calls as Poisson arrivals at this rate. By default each caller sends as fast as it can. */
  readonly perSecond?: number;
  readonly run: (client: number, n: number) => Promise<void>;
  /** Server processes whose CPU counts, by role. */
  readonly servers: Readonly<Record<string, readonly number[]>>;
}

export interface PhaseResult {
  readonly name: string;
  readonly operations: number;
  readonly errors: number;
  readonly perSecond: number;
  readonly serverCpuUs: number;
  readonly cpuUsByRole: Readonly<Record<string, number>>;
  readonly flushesPerOperation: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
}

/** Runs a phase and returns its throughput, latency and server CPU per successful operation. */
export async function measure(phase: Phase): Promise<PhaseResult> {
  const {
    name,
    clients,
    operations,
    msMax = Infinity,
    operationsPerRun = 1,
    perSecond,
    run,
    servers,
  } = phase;
  const latencies: number[] = [];
  let next = 0;
  let errors = 0;
  const used = () => Object.entries(servers).map(([role, pids]) => [role, cpuUs(pids)] as const);
  const cpuBefore = new Map(used());
  const flushesBefore = deviceFlushes();
  const startMs = performance.now();
  let arrivalMs = startMs;
  const client = async (number: number): Promise<void> => {
    for (let n = next++; n < operations; n = next++) {
      if (perSecond !== undefined) {
        arrivalMs -= (1000 * Math.log(1 - Math.random())) / perSecond;
        await setTimeout(Math.max(0, arrivalMs - performance.now()));
      }
      const sentMs = performance.now();
      if (sentMs - startMs > msMax) return;
      try {
        await run(number, n);
        latencies.push(performance.now() - sentMs);
      } catch {
        errors++;
      }
    }
  };
  await Promise.all(Array.from({ length: clients }, (_, number) => client(number)));
  const seconds = (performance.now() - startMs) / 1000;
  latencies.sort((a, b) => a - b);
  const quantile = (q: number) =>
    latencies[Math.min(latencies.length - 1, Math.floor(q * latencies.length))] ?? 0;
  const done = Math.max(1, latencies.length) * operationsPerRun;
  const byRole = used().map(([role, us]) => [role, (us - (cpuBefore.get(role) ?? 0)) / done] as const);
  return {
    name,
    operations: latencies.length,
    errors,
    perSecond: (latencies.length * operationsPerRun) / seconds,
    serverCpuUs: byRole.reduce((sum, [, us]) => sum + us, 0),
    cpuUsByRole: Object.fromEntries(byRole),
    flushesPerOperation: (deviceFlushes() - flushesBefore) / done,
    p50Ms: quantile(0.5),
    p99Ms: quantile(0.99),
    p999Ms: quantile(0.999),
  };
}

export interface BenchResponse {
  readonly status: number;
  readonly headers: Record<string, string | string[] | undefined>;
  readonly body: Buffer;
}

/** A minimal keep-alive HTTP client, so that the load generator takes little CPU from the servers. */
export class Client {
  private readonly pools: readonly Pool[];

  constructor(urls: readonly string[], connections: number) {
    this.pools = urls.map(
      (url) => new Pool(url, { connections: Math.ceil(connections / urls.length), pipelining: 1 }),
    );
  }

  async request(
    client: number,
    method: 'GET' | 'PUT' | 'POST' | 'PATCH',
    path: string,
    body: Buffer | null = null,
    headers: Record<string, string> = {},
  ): Promise<BenchResponse> {
    const pool = this.pools[client % this.pools.length] as Pool;
    const response = await pool.request({ method, path, body, headers });
    return {
      status: response.statusCode,
      headers: response.headers,
      body: Buffer.from(await response.body.arrayBuffer()),
    };
  }

  async close(): Promise<void> {
    await Promise.all(this.pools.map((pool) => pool.destroy()));
  }
}
