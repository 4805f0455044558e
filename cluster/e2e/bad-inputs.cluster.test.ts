import { afterAll, beforeAll, expect, it } from 'vitest';
import { clientAt } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../src/local-cluster.ts';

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
/** As large a share of large bodies as among the bad ones: bytes cost what they cost. */
const good: Request = (n) => {
  if (n % BAD.length === 0) return send('PUT', `${url}/v1/kv/flood/${n}`, large);
  return n % 2 === 0
    ? send('PUT', `${url}/v1/kv/flood/${n}`, 'v')
    : send('GET', `${url}/v1/kv/flood/${n - 1}`);
};

interface Flooded {
  readonly p99Ms: number;
  readonly sent: number;
  readonly statuses: ReadonlySet<number>;
}

/** What others see, who get and put keys of their own, while some send `request` as fast as it is answered. */
async function othersUnder(request: Request): Promise<Flooded> {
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

it('a flood of bad requests slows others no more than as many clients with good ones', async () => {
  await othersUnder(good); // Until everything is compiled.
  const beside = await othersUnder(good);
  const under = await othersUnder((n) => (BAD[n % BAD.length] as Request)(n));
  process.stdout.write(
    `99th percentile of others: ${beside.p99Ms.toFixed(1)} ms beside ${beside.sent} good requests, ` +
      `${under.p99Ms.toFixed(1)} ms beside ${under.sent} bad ones\n`,
  );
  expect([...beside.statuses].every((status) => status < 500)).toBe(true);
  expect(under.statuses).toEqual(new Set([400, 404, 413, 415]));
  expect(under.sent).toBeGreaterThan(500);
  expect(under.p99Ms).toBeLessThan(1.5 * beside.p99Ms + 10);
});
