import { afterAll, beforeAll, expect, it } from 'vitest';
import { clientAt } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';

let cluster: LocalCluster;
let url: string;
beforeAll(async () => {
  cluster = await startLocalCluster({ storage: 3 });
  url = cluster.urls[0] ?? '';
});
afterAll(() => cluster.down());

const FLOOD_CLIENTS = 8;
const OTHERS = 4;
const FLOOD_MS = 4_000;

/** Plain `fetch`, since the client would refuse to send much of this. */
async function send(
  method: string,
  at: string,
  body: string | Buffer<ArrayBuffer> | null = null,
  headers: Record<string, string> = {},
): Promise<Response> {
  const response = await fetch(at, { method, body, headers });
  await response.arrayBuffer();
  return response;
}

type Request = (n: number) => Promise<Response>;

const large = Buffer.alloc(100_000);
const tooLarge = Buffer.alloc(1_500_000);
const deep = '['.repeat(200_000);
const json = { 'content-type': 'application/json' };
const BAD: readonly Request[] = [
  () => send('GET', `${url}/v1/kv/flood/k?r=9`),
  () => send('GET', `${url}/v1/kv/flood/%00`),
  () => send('PUT', `${url}/v1/kv/flood/k`, 'v', { 'circlet-context': 'x'.repeat(2_000) }),
  () => send('PUT', `${url}/v1/kv/flood/k`, tooLarge),
  () => send('PUT', `${url}/v1/kv/flood/k`, 'v', { 'content-encoding': 'gzip' }),
  () => send('POST', `${url}/v1/batch`, deep, json),
  () => send('POST', `${url}/v1/batch`, '{"__proto__":{}}', json),
  () => send('DELETE', `${url}/v1/kv/flood/k`, undefined, { 'if-match': 'garbage' }),
  () => send('POST', `${url}/v1/admin`),
];
/** Valid requests with as large a share of large bodies as the bad ones, so that the comparison is fair. */
const good: Request = (n) => {
  if (n % BAD.length === 0) return send('PUT', `${url}/v1/kv/flood/${n}`, large);
  return n % 2 === 0
    ? send('PUT', `${url}/v1/kv/flood/${n}`, 'v')
    : send('GET', `${url}/v1/kv/flood/${n - 1}`);
};

interface FloodResult {
  readonly p99Ms: number;
  readonly sent: number;
  readonly statuses: ReadonlySet<number>;
}

/**
 * Measures the latency of ordinary clients, on their own keys, while other clients send `request` in a closed
 * loop.
 */
async function measureUnderFlood(request: Request): Promise<FloodResult> {
  const endMs = performance.now() + FLOOD_MS;
  const statuses = new Set<number>();
  let sent = 0;
  const floods = Array.from({ length: FLOOD_CLIENTS }, async () => {
    while (performance.now() < endMs) statuses.add((await request(sent++)).status);
  });
  const tookMs: number[] = [];
  const others = Array.from({ length: OTHERS }, async (_, client) => {
    for (let n = 0; performance.now() < endMs; n++) {
      const key = `c${client}-${n % 100}`;
      const startedMs = performance.now();
      const { siblings, context } = await clientAt(url).get('others', key);
      await clientAt(url).put('others', key, `value ${n}`, { context });
      tookMs.push((performance.now() - startedMs) / 2);
      expect(siblings.length).toBeLessThanOrEqual(1);
    }
  });
  await Promise.all([...floods, ...others]);
  tookMs.sort((a, b) => a - b);
  return { p99Ms: tookMs[Math.floor(tookMs.length * 0.99)] ?? Number.POSITIVE_INFINITY, sent, statuses };
}

it('a flood of bad requests slows other clients no more than a flood of valid ones', async () => {
  await measureUnderFlood(good); // Warm up the JIT.
  const baseline = await measureUnderFlood(good);
  const flooded = await measureUnderFlood((n) => (BAD[n % BAD.length] as Request)(n));
  process.stdout.write(
    `99th percentile of others: ${baseline.p99Ms.toFixed(1)} ms beside ${baseline.sent} good requests, ` +
      `${flooded.p99Ms.toFixed(1)} ms beside ${flooded.sent} bad ones\n`,
  );
  expect([...baseline.statuses].every((status) => status < 500)).toBe(true);
  expect(flooded.statuses).toEqual(new Set([400, 404, 413, 415]));
  expect(flooded.sent).toBeGreaterThan(500);
  expect(flooded.p99Ms).toBeLessThan(1.5 * baseline.p99Ms + 10);
});

it('a production coordinator has none of the routes that stop replicas or serve traces', async () => {
  const routes = [
    ['GET', '/dev/replicas'],
    ['POST', '/dev/replicas/storage-0/stopped'],
    ['POST', '/dev/extra-replica'],
    ['DELETE', '/dev/extra-replica'],
    ['GET', '/dev/traces'],
  ] as const;
  for (const [method, path] of routes)
    expect((await send(method, url + path, null, { 'circlet-dev': '1' })).status, path).toBe(404);
  expect(await (await fetch(`${url}/console/settings.json`)).json()).toMatchObject({ devControls: false });
});
