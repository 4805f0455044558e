import { text } from 'node:stream/consumers';
import { setImmediate as iteration } from 'node:timers/promises';
import { connect } from 'node:tls';
import { serveHealth } from '@circlet/otel/health-server.ts';
import { Telemetry } from '@circlet/otel/metrics/telemetry.ts';
import { DEFAULT_PIPELINE_BOUNDS } from '@circlet/otel/pipelines.ts';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { testApp } from '../../testing/app.ts';
import { type ListeningApp, listeningApp, sent } from '../../testing/listening.ts';
import type { RawClient } from '../../testing/raw-client.ts';
import { Health } from '../http/cluster/health.ts';
import { Certificate } from './certificate.ts';

const get = (path: string, headers = '') => `GET ${path} HTTP/1.1\r\nHost: x\r\n${headers}\r\n`;
const put = (path: string, value: string) =>
  `PUT ${path} HTTP/1.1\r\nHost: x\r\nContent-Length: ${value.length}\r\n\r\n${value}`;
const LIVE = get('/healthz/live');
const DROPPED = { level: 'warn', event: 'http_connection_dropped', fields: { cause: 'pipeline' } };

async function statusesOf(raw: RawClient, count: number): Promise<number[]> {
  const statuses: number[] = [];
  while (statuses.length < count) statuses.push((await raw.nextResponse()).status);
  return statuses;
}

/** Holds every operation of the store until the result is called. */
function stall({ port }: ListeningApp): () => void {
  const { promise, resolve } = Promise.withResolvers<void>();
  port.hold = () => promise;
  return resolve;
}

describe('the order of pipelined requests', () => {
  const TURNS = ['1', '2', 'x'.repeat(200_000), '4'];
  const PUTS_AND_GETS = TURNS.map((value) => put('/v1/atomic/b/k', value) + get('/v1/atomic/b/k')).join('');

  it('each get sees the put before it, and not the one behind it', async () => {
    const raw = await sent((await listeningApp()).server, PUTS_AND_GETS);
    for (const value of TURNS) {
      expect((await raw.nextResponse()).status).toBeLessThan(300);
      expect((await raw.nextResponse()).body).toBe(value);
    }
  });

  it('the order holds over TLS', async () => {
    const { certFile, keyFile, cert } = selfSigned(temporaryFolder());
    const tls = new Certificate(certFile, keyFile, () => undefined);
    onTestFinished(tls.close);
    const { server } = await listeningApp({}, { tls });
    const socket = connect({ host: '127.0.0.1', port: server.port, ca: cert });
    socket.write(PUTS_AND_GETS + get('/healthz/live', 'Connection: close\r\n'));
    const values = (await text(socket)).matchAll(/\r\n\r\n(\d|x+)/g);
    expect(Array.from(values, ([, value]) => value)).toEqual(TURNS);
  });

  it('a request waits for the one before it, while other connections are served', async () => {
    const running = await listeningApp();
    const resume = stall(running);
    const raw = await sent(running.server, put('/v1/kv/b/first', '1') + put('/v1/kv/b/second', '2'));
    await expect.poll(() => running.port.submitted).not.toEqual([]);
    expect((await (await sent(running.server, LIVE)).nextResponse()).status).toBe(200);
    expect(running.port.submitted).toHaveLength(1);
    resume();
    expect(await statusesOf(raw, 2)).toEqual([204, 204]);
  });
});

describe('a pipelined request that gets no turn', () => {
  it('a put behind a malformed request has no effect', async () => {
    const running = await listeningApp();
    const raw = await sent(running.server, `GET / HTTP/1.1\r\n\r\n${put('/v1/kv/b/k', '1')}`);
    await raw.closed();
    expect(raw.received.match(/HTTP\/1.1 \d+/g)).toEqual(['HTTP/1.1 400']);
    expect(running.port.submitted).toEqual([]);
  });

  it('a put behind a watch has no effect, even when the client leaves', async () => {
    const running = await listeningApp();
    const raw = await sent(running.server, get('/v1/watch/kv/b') + put('/v1/kv/b/k', '1'));
    await expect.poll(() => raw.received).toContain('text/event-stream');
    raw.end();
    await expect.poll(() => running.server.connections()).toBe(0);
    expect(running.port.keys).toBe(0);
  });

  it('shutdown answers the running request, and begins none behind it', async () => {
    const running = await listeningApp();
    const resume = stall(running);
    const raw = await sent(running.server, put('/v1/kv/b/first', '1') + put('/v1/kv/b/second', '2'));
    await expect.poll(() => running.port.submitted).not.toEqual([]);
    running.pod.draining = true;
    const closing = running.server.close(600_000);
    resume();
    expect(await raw.nextResponse()).toMatchObject({ status: 204, headers: { connection: 'close' } });
    await closing;
    expect(running.port.submitted).toHaveLength(1);
  });
});

describe('the limits of pipelines', () => {
  it('a connection may have 1,024 unanswered requests, time and again', async () => {
    const raw = await sent((await listeningApp()).server, '');
    // Together the rounds exceed the budget of the server.
    for (let round = 0; round < 3; round++) {
      raw.send(get('/healthz/live', `X-A: ${'a'.repeat(6_000)}\r\n`).repeat(1_024));
      expect(new Set(await statusesOf(raw, 1_024))).toEqual(new Set([200]));
    }
  });

  it('one more closes the connection, and only the first has begun', async () => {
    const running = await listeningApp();
    stall(running);
    const raw = await sent(running.server, put('/v1/kv/b/k', '1'));
    await expect.poll(() => running.port.submitted).not.toEqual([]);
    raw.send(put('/v1/kv/b/k', '2').repeat(1_024));
    await raw.closed();
    expect(running.port.submitted).toHaveLength(1);
    expect(running.log).toEqual([DROPPED]);
  });

  const SMALL_BUDGET = { bounds: { pipelines: { ...DEFAULT_PIPELINE_BOUNDS, bytesMax: 100_000 } } };
  const SLOW = get('/v1/kv/b/k');

  it.each([
    ['small requests', LIVE.repeat(50)],
    ['long headers', get('/', `X-A: ${'a'.repeat(15_000)}\r\n`).repeat(7)],
    ['many headers', get('/', 'a:\r\n'.repeat(2_000))],
    ['bodies', put('/v1/kv/b/k', 'x'.repeat(30_000)).repeat(4)],
  ])('%s count against the budget of the server while they wait', async (_, waiting) => {
    const running = await listeningApp({}, SMALL_BUDGET);
    stall(running);
    await (await sent(running.server, SLOW + waiting)).closed();
    expect(running.log).toEqual([DROPPED]);
  });

  it('a body that arrives a byte at a time counts with the buffers around its bytes', async () => {
    const running = await listeningApp({}, SMALL_BUDGET);
    stall(running);
    const raw = await sent(
      running.server,
      `${SLOW}PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 9000\r\n\r\n`,
    );
    for (let bytes = 0; bytes < 9_000 && !raw.isClosed; bytes++) {
      raw.send('x');
      await iteration();
    }
    expect(running.log).toEqual([DROPPED]);
  });

  it('connections share the budget, a short pipeline needs none of it, and a closed one gives it back', async () => {
    const running = await listeningApp({}, SMALL_BUDGET);
    const { server, port } = running;
    stall(running);
    const holder = await sent(server, SLOW + LIVE.repeat(44));
    await expect.poll(() => port.submitted).not.toEqual([]);
    await (await sent(server, SLOW + LIVE.repeat(10))).closed();
    expect(await statusesOf(await sent(server, LIVE.repeat(7)), 7)).toEqual(Array(7).fill(200));
    expect(holder.isClosed).toBe(false);
    holder.end();
    await expect.poll(() => server.connections()).toBe(1);
    await vi.waitFor(async () => statusesOf(await sent(server, LIVE.repeat(44)), 44));
  });

  it.each([
    ['probes', LIVE],
    ['requests without a Host', 'GET / HTTP/1.1\r\n\r\n'],
    ['requests with an unknown Expect', get('/', 'Expect: more\r\n')],
  ])('the metrics port closes a connection with too many %s', async (_, request) => {
    const { options } = testApp();
    const telemetry = new Telemetry();
    vi.spyOn(telemetry, 'prometheus').mockReturnValue(new Promise(() => undefined));
    const health = await serveHealth(
      new Health(options.port.cluster, options.draining),
      telemetry,
      '127.0.0.1',
      0,
    );
    onTestFinished(() => health.close());
    await (await sent(health, get('/metrics') + request.repeat(1_024))).closed();
    expect((await fetch(`http://127.0.0.1:${health.port}/healthz/live`)).status).toBe(200);
  });
});
