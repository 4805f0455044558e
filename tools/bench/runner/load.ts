import { setTimeout } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';
import { Pool } from 'undici';
import { cpuUs, deviceFlushes, idleMsPerCore } from './cpu.ts';
import { print } from './report.ts';
import { quantile } from './statistics.ts';

/** The server processes whose CPU counts, by role. */
export type Servers = Readonly<Record<string, readonly number[]>>;

/** `clients` callers with one request in flight each, over keep-alive connections. */
export interface Phase {
  readonly clients: number;
  /** How often `run` is called. */
  readonly operations: number;
  /** No call of `run` starts later than this after the first. */
  readonly msMax?: number;
  /** The operations in one call of `run`, if it sends a batch. */
  readonly operationsPerRun?: number;
  /** Spaces the calls as Poisson arrivals at this rate. By default each caller sends as fast as it can. */
  readonly perSecond?: number;
  readonly run: (client: number, n: number) => Promise<unknown>;
}

export interface PhaseResult {
  readonly errors: readonly unknown[];
  /** The operations that succeeded. */
  readonly done: number;
  readonly perSecond: number;
  readonly serverCpuUs: number;
  readonly cpuUsByRole: Readonly<Record<string, number>>;
  readonly flushesPerOperation: number;
  /** The part of the machine's CPU time that nothing used. */
  readonly idleShare: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
}

/** Runs a phase and returns its throughput, latency and server CPU per successful operation. */
export async function measure(phase: Phase, servers: Servers = {}): Promise<PhaseResult> {
  const { clients, operations, msMax = Infinity, operationsPerRun = 1, perSecond, run } = phase;
  const latencies: number[] = [];
  let next = 0;
  const errors: unknown[] = [];
  const used = () => Object.entries(servers).map(([role, pids]) => [role, cpuUs(pids)] as const);
  const cpuBefore = new Map(used());
  const flushesBefore = deviceFlushes();
  const idleBeforeMs = idleMsPerCore();
  const startMs = performance.now();
  let arrivalMs = startMs;
  const client = async (number: number): Promise<void> => {
    for (let n = next++; n < operations; n = next++) {
      if (perSecond !== undefined) {
        arrivalMs += poissonGapMs(perSecond);
        await setTimeout(Math.max(0, arrivalMs - performance.now()));
      }
      const sentMs = performance.now();
      if (sentMs - startMs > msMax) return;
      try {
        await run(number, n);
        latencies.push(performance.now() - sentMs);
      } catch (error) {
        errors.push(error);
      }
    }
  };
  await Promise.all(Array.from({ length: clients }, (_, number) => client(number)));
  const seconds = (performance.now() - startMs) / 1000;
  const done = Math.max(1, latencies.length) * operationsPerRun;
  const byRole = used().map(([role, us]) => [role, (us - (cpuBefore.get(role) ?? 0)) / done] as const);
  return {
    errors,
    done,
    perSecond: (latencies.length * operationsPerRun) / seconds,
    serverCpuUs: byRole.reduce((sum, [, us]) => sum + us, 0),
    cpuUsByRole: Object.fromEntries(byRole),
    flushesPerOperation: (deviceFlushes() - flushesBefore) / done,
    idleShare: (idleMsPerCore() - idleBeforeMs) / 1_000 / seconds,
    p50Ms: quantile(latencies, 0.5),
    p99Ms: quantile(latencies, 0.99),
    p999Ms: quantile(latencies, 0.999),
  };
}

/** Throws if a call fails, which would make the measurement invalid. */
export async function measureAll(phase: Phase): Promise<PhaseResult> {
  const result = await measure(phase);
  const { length, 0: cause } = result.errors;
  if (length > 0) throw new Error(`${length} of ${phase.operations} calls failed`, { cause });
  return result;
}

/** Prints all figures of the phase. If a call fails, the benchmark goes on, and exits with 1. */
export async function measureAndPrint(name: string, servers: Servers, phase: Phase): Promise<PhaseResult> {
  const result = await measure(phase, servers);
  const { serverCpuUs, perSecond, p50Ms, p99Ms, p999Ms, flushesPerOperation, errors, cpuUsByRole } = result;
  const cells = [
    name.padEnd(22),
    `${serverCpuUs.toFixed(0).padStart(5)} µs CPU`,
    `${perSecond.toFixed(0).padStart(6)}/s`,
    `p50 ${p50Ms.toFixed(1)} p99 ${p99Ms.toFixed(1)} p99.9 ${p999Ms.toFixed(1)} ms`,
    `${flushesPerOperation.toFixed(2)} flushes`,
    `${errors.length} errors`,
    ...Object.entries(cpuUsByRole).map(([role, us]) => `${role} ${us.toFixed(0)}`),
  ];
  print(cells.join('  '));
  if (errors.length > 0) {
    print(`  first error: ${String(errors[0])}`);
    process.exitCode = 1;
  }
  return result;
}

export const poissonGapMs = (perSecond: number) => (-1000 * Math.log(1 - Math.random())) / perSecond;

/** The times of one call of an open loop, counted from its start. */
export type Arrival = Readonly<Record<'dueMs' | 'sentMs' | 'doneMs', number>>;

/** Calls `send` after each gap, however slow the responses are, until `end` settles. Throws if a call fails. */
export async function sendUntil(
  end: Promise<unknown>,
  gapMs: () => number,
  send: () => Promise<unknown>,
): Promise<readonly Arrival[]> {
  const stop = new AbortController();
  const beganMs = performance.now();
  const nowMs = () => performance.now() - beganMs;
  const failures: unknown[] = [];
  const call = async (dueMs: number): Promise<Arrival> => {
    const sentMs = nowMs();
    await send().catch((error: unknown) => failures.push(error));
    return { dueMs, sentMs, doneMs: nowMs() };
  };
  const callAll = async () => {
    const calls: Promise<Arrival>[] = [];
    for (let dueMs = 0; !stop.signal.aborted; await setTimeout(Math.max(0, dueMs - nowMs())))
      for (const tickMs = nowMs(); dueMs <= tickMs; dueMs += gapMs()) calls.push(call(dueMs));
    return await Promise.all(calls);
  };
  const [arrivals] = await Promise.all([callAll(), end.finally(() => stop.abort())]);
  if (failures.length > 0) throw new Error(`${failures.length} calls failed`, { cause: failures[0] });
  return arrivals;
}

export type Load = Readonly<Record<'p99Ms' | 'requests' | 'failures' | 'idleShare', number>>;

/** Sends Poisson arrivals until `end` settles. Latency counts from the time at which a request was due. */
export async function loadUntil(
  end: Promise<unknown>,
  perSecond: number,
  send: (n: number) => Promise<unknown>,
): Promise<Load> {
  let [sent, failures] = [0, 0];
  const [beganMs, idleBeforeMs] = [performance.now(), idleMsPerCore()];
  const arrivals = await sendUntil(
    end,
    () => poissonGapMs(perSecond),
    () => send(sent++).catch(() => failures++),
  );
  const latencies = arrivals.map(({ dueMs, doneMs }) => doneMs - dueMs);
  const idleShare = (idleMsPerCore() - idleBeforeMs) / (performance.now() - beganMs);
  return { p99Ms: quantile(latencies, 0.99), requests: sent, failures, idleShare };
}

export interface BenchResponse {
  readonly status: number;
  readonly headers: Record<string, string | string[] | undefined>;
  readonly body: Buffer;
}

export function expectStatus(response: BenchResponse, ...expected: readonly number[]): BenchResponse {
  if (expected.includes(response.status)) return response;
  throw new Error(`status ${response.status}: ${response.body.toString('utf8', 0, 500)}`);
}

/** Returns the HTTP status of an error of `expectStatus`, or else the code of a driver's error. */
export function statusOf({ message, code }: Error & { readonly code?: string | number }): string {
  return /^status (\d+)/.exec(message)?.[1] ?? (code === undefined ? message.slice(0, 40) : `code ${code}`);
}

/** With `ca`, a client uses HTTPS. */
export type Credentials = Readonly<Record<'ca' | 'token', string | undefined>>;

/** A minimal keep-alive HTTP client, so that the load generator takes little CPU from the servers. */
export class Client {
  private readonly pools: readonly Pool[];
  private readonly authorization: string | undefined;

  constructor(servers: readonly string[], connections: number, credentials?: Credentials) {
    // A pool searches its connections one by one for each request, so many connections take several pools.
    const urls = Array.from({ length: Math.ceil(connections / 256) }, () => servers).flat();
    const { ca, token } = credentials ?? {};
    const options = { connections: Math.ceil(connections / urls.length), pipelining: 1 };
    this.pools = urls.map((url) =>
      ca === undefined
        ? new Pool(url, options)
        : new Pool(url.replace('http:', 'https:'), {
            ...options,
            connect: { secureContext: createSecureContext({ ca }) },
          }),
    );
    this.authorization = token && `Bearer ${token}`;
  }

  async request(
    client: number,
    method: 'GET' | 'PUT' | 'POST' | 'PATCH',
    path: string,
    body: Buffer | null = null,
    headers: Record<string, string> = {},
  ): Promise<BenchResponse> {
    const pool = this.pools[client % this.pools.length] as Pool;
    const { authorization } = this;
    const response = await pool.request({
      method,
      path,
      body,
      headers: authorization ? { ...headers, authorization } : headers,
    });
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
