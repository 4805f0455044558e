import { hash } from 'node:crypto';
import { createServer } from 'node:http';
import { Agent, request } from 'node:https';
import { text } from 'node:stream/consumers';

/**
 * The program of the pod that load.ts starts: a checked load through the Service, without retries. It imports
 * nothing from the repository, because it is mounted as one file.
 */
export interface Report {
  /** Since the last report. */
  readonly requests: number;
  readonly failures: readonly string[];
  /** Of all the writes that were ever acknowledged to this pod. */
  readonly acknowledged: number;
  readonly lost: readonly string[];
}

interface Response {
  readonly status: number | string;
  readonly body: string;
}

const TICK_MS = 100;
const BATCH = 100;
const LARGE_VALUE = 'v'.repeat(10_000);
const { CIRCLET_URL = '', CIRCLET_TOKEN = '' } = process.env;
const run = Date.now().toString(36);
const agent = new Agent({ keepAlive: true, maxSockets: 64, timeout: 30_000 });
const valueOf = (key: string) => hash('sha256', key);
const acknowledged: string[] = [];
const counters = Array.from({ length: 16 }, (_, i) => ({
  path: `/v1/atomic/load/${run}-${i}`,
  done: 0,
  unknown: 0,
}));
const inFlight = new Set<Promise<unknown>>();
let failures: string[] = [];
let [requests, ticks, round] = [0, 0, 0];
let timer: NodeJS.Timeout | undefined;

function send(method: string, path: string, body?: string): Promise<Response> {
  const headers = { authorization: `Bearer ${CIRCLET_TOKEN.trim()}`, 'content-type': 'application/json' };
  return new Promise((resolve) => {
    const fail = (error: NodeJS.ErrnoException) => resolve({ status: error.code ?? error.name, body: '' });
    request(
      CIRCLET_URL + path,
      { method, headers, agent, signal: AbortSignal.timeout(10_000) },
      (response) => {
        text(response).then((content) => resolve({ status: response.statusCode ?? 0, body: content }), fail);
      },
    )
      .on('error', fail)
      .end(body);
  });
}

async function succeeds(
  isGood: (response: Response) => boolean,
  ...call: Parameters<typeof send>
): Promise<boolean> {
  const began = new Date().toISOString();
  const response = await send(...call);
  requests++;
  if (isGood(response)) return true;
  failures.push(`${began} ${call[0]} ${call[1]}: ${response.status} ${response.body.slice(0, 300)}`);
  return false;
}

async function put(key: string): Promise<void> {
  if (await succeeds(({ status }) => status === 204, 'PUT', `/v1/kv/load/${key}`, valueOf(key)))
    acknowledged.push(key);
}

async function get(key: string | undefined): Promise<void> {
  if (key !== undefined) await succeeds(({ body }) => body === valueOf(key), 'GET', `/v1/kv/load/${key}`);
}

async function increment(counter: (typeof counters)[number] | undefined): Promise<void> {
  if (counter === undefined) return;
  const body = '{"operations":[{"op":"increment","path":[]}]}';
  counter[
    (await succeeds(({ status }) => status === 200, 'PATCH', counter.path, body)) ? 'done' : 'unknown'
  ]++;
}

function tick(): void {
  const n = ticks++;
  // Alternately the newest write, and any.
  const old = acknowledged.at(n % 2 === 0 ? -1 : Math.floor(Math.random() * acknowledged.length));
  const all = Promise.all([put(`${run}-${n}`), get(old), increment(counters[n % counters.length])]);
  inFlight.add(all);
  void all.then(() => inFlight.delete(all));
}

async function lostWrites(): Promise<string[]> {
  const lost = [];
  for (let at = 0; at < acknowledged.length; at += BATCH) {
    const keys = acknowledged.slice(at, at + BATCH);
    const operations = keys.map((key) => ({ op: 'get', bucket: 'load', key }));
    const { status, body } = await send('POST', '/v1/batch', JSON.stringify({ operations }));
    const results: { status: number; valueBase64?: string }[] =
      status === 200 ? JSON.parse(body).results : [];
    for (const [i, key] of keys.entries())
      if (results[i]?.valueBase64 !== btoa(valueOf(key)))
        lost.push(`${key}: ${results[i]?.status ?? status}`);
  }
  for (const { path, done, unknown } of counters.filter((counter) => counter.done > 0)) {
    const { body } = await send('GET', path);
    if (!(Number(body) >= done && Number(body) <= done + unknown))
      lost.push(`${path}: ${body} after ${done} increments and ${unknown} unknown ones`);
  }
  return lost;
}

async function countListed(bucket: string, query = ''): Promise<number> {
  const { keys, cursor } = JSON.parse((await send('GET', bucket + query)).body);
  return keys.length + (cursor ? await countListed(bucket, `?cursor=${encodeURIComponent(cursor)}`) : 0);
}

/** Sends a request for each of 300 keys, one at a time, and returns the statuses. */
async function repeat(method: string, body?: string): Promise<readonly Response['status'][]> {
  if (method === 'PUT') round++;
  const statuses = [];
  for (let i = 0; i < 300; i++)
    statuses.push((await send(method, `/v1/kv/ballast/round-${round}-${i}`, body)).status);
  return statuses;
}

const ROUTES: Readonly<Record<string, () => Promise<unknown>>> = {
  '/start': () => {
    [requests, failures] = [0, []];
    timer ??= setInterval(tick, TICK_MS);
    return Promise.resolve({});
  },
  '/stop': async (): Promise<Report> => {
    clearInterval(timer);
    timer = undefined;
    await Promise.all(inFlight);
    return { requests, failures, acknowledged: acknowledged.length, lost: await lostWrites() };
  },
  '/count': async () =>
    (await countListed('/v1/kv/load')) +
    (await countListed('/v1/kv/ballast')) +
    // Earlier scenarios leave the manual's examples behind.
    (await countListed('/v1/kv/greetings')) +
    (await countListed('/v1/kv/users')) +
    (await countListed('/v1/atomic/load')),
  '/puts': () => repeat('PUT', LARGE_VALUE),
  '/gets': () => repeat('GET'),
  /** Stores 4 MiB. */
  '/fill': async () => {
    const statuses = new Set();
    for (let i = 0; i < 128; i++)
      statuses.add((await send('PUT', `/v1/kv/ballast/${ticks}-${i}`, valueOf(`${i}`).repeat(512))).status);
    return [...statuses];
  },
};

createServer(({ url = '' }, response) => {
  void (ROUTES[url]?.() ?? Promise.resolve({})).then((body) => response.end(JSON.stringify(body)));
}).listen(9000);
process.on('SIGTERM', () => process.exit());
