import { setTimeout as delay } from 'node:timers/promises';
import { nodes } from './client.ts';
import type { LocalCluster } from './local-cluster.ts';
import { until } from './until.ts';

/** Faults of one NATS server under load, for a test and a benchmark. */
export interface RequestResult {
  /** Undefined when it succeeded. */
  readonly failure: string | undefined;
  readonly tookMs: number;
}

let lastKey = 0;

/** Freezes the server with SIGSTOP, and returns the requests that began meanwhile. */
export async function freezeUnderLoad(
  cluster: LocalCluster,
  server: string,
  forMs: number,
  perSecond: number,
): Promise<readonly RequestResult[]> {
  const pid = cluster.pid(server);
  const requests = await underLoad(cluster, perSecond, async () => {
    process.kill(pid, 'SIGSTOP');
    await delay(forMs);
    process.kill(pid, 'SIGCONT');
  });
  await allAlive(cluster);
  return requests;
}

/** Kills the server and starts it again, and returns the requests that began meanwhile. */
export async function killUnderLoad(
  cluster: LocalCluster,
  server: string,
  perSecond: number,
): Promise<readonly RequestResult[]> {
  const requests = await underLoad(
    cluster,
    perSecond,
    async () => {
      await cluster.supervisor.kill(server);
      await delay(WARM_UP_MS);
    },
    true,
  );
  await cluster.supervisor.start(server);
  await delay(ROUTES_MS);
  await allAlive(cluster);
  return requests;
}

/**
 * Replaces the server as its Kubernetes manifest does (lame-duck mode, exit, a new process), and returns the
 * requests that began meanwhile.
 */
export async function replaceUnderLoad(
  cluster: LocalCluster,
  server: string,
  perSecond: number,
): Promise<readonly RequestResult[]> {
  const pid = cluster.pid(server);
  const requests = await underLoad(cluster, perSecond, async () => {
    process.kill(pid, 'SIGUSR2');
    await until(`${server} has ended`, () => Promise.resolve(!cluster.pids().includes(pid)), 60_000);
    await cluster.supervisor.start(server);
    await delay(ROUTES_MS);
  });
  await allAlive(cluster);
  return requests;
}

/** The load goes on while the new server joins the others, which retry a route once a second. */
const ROUTES_MS = 1_500;
const WARM_UP_MS = 500;

/**
 * Alternates puts and gets at a fixed rate (open loop), so that slow responses do not reduce the number of
 * requests that meet the fault.
 */
async function underLoad(
  { urls }: LocalCluster,
  perSecond: number,
  fault: () => Promise<void>,
  hasAtomicKeys = false,
): Promise<readonly RequestResult[]> {
  const requests: Promise<RequestResult>[] = [];
  const beganMs = performance.now();
  const ticker = setInterval(() => {
    // Computed once a tick: on a machine too slow for the rate, the loop would never catch up with the clock.
    const due = ((performance.now() - beganMs) * perSecond) / 1000;
    while (requests.length < due) {
      const url = urls[Math.floor(requests.length / 2) % urls.length] ?? '';
      const atomic = hasAtomicKeys && lastKey % 3 === 0;
      requests.push(
        requests.length % 2 === 0
          ? send('PUT', url, ++lastKey, atomic)
          : send('GET', url, lastKey - 20, atomic),
      );
    }
  }, 5);
  try {
    await delay(WARM_UP_MS);
    // Requests that are in flight meet the fault too.
    const before = Math.max(0, requests.length - 10);
    await fault();
    clearInterval(ticker);
    return (await Promise.all(requests)).slice(before);
  } finally {
    clearInterval(ticker);
  }
}

async function send(
  method: 'PUT' | 'GET',
  url: string,
  key: number,
  isAtomic: boolean,
): Promise<RequestResult> {
  const beganMs = performance.now();
  const init = method === 'PUT' ? { method, body: 'v'.repeat(256) } : {};
  const response = await fetch(`${url}/v1/${isAtomic ? 'atomic' : 'kv'}/load/k${key}`, init);
  const text = await response.text();
  const isAnswered = response.ok || (method === 'GET' && response.status === 404);
  return {
    failure: isAnswered ? undefined : `${method} ${response.status} ${text}`,
    tookMs: performance.now() - beganMs,
  };
}

async function allAlive({ urls }: LocalCluster): Promise<void> {
  for (const url of urls)
    await until('all nodes are alive', async () =>
      (await nodes(url)).every(({ status }) => status === 'alive'),
    );
}
