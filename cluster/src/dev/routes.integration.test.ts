import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as realDelay } from 'node:timers/promises';
import type { DevCluster } from '@circlet/shared/api/dev.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { type EmbeddedCluster, type EmbeddedOptions, startEmbedded } from '../embedded.ts';
import { TraceStore } from '../trace-viewer/trace-store.ts';
import { DevControls } from './controls.ts';
import { addDevRoutes } from './routes.ts';

const OWN = { 'circlet-dev': '1' };
const LISTED = 'http://localhost:5173';

async function start(options: Partial<EmbeddedOptions> = {}): Promise<EmbeddedCluster> {
  const cluster = await startEmbedded({
    version: 'test',
    log: () => undefined,
    fatal: (error) => {
      throw error;
    },
    addRoutes: (app, pod, replicas) => addDevRoutes(app, new DevControls(pod, replicas), new TraceStore()),
    ...options,
  });
  onTestFinished(() => cluster.stop());
  return cluster;
}

/** Uses `node:http`, because `fetch` does not let a caller set `Host`. */
function send(
  { url }: Pick<EmbeddedCluster, 'url'>,
  method: string,
  path: string,
  headers: Record<string, string> = OWN,
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request(url + path, { method, headers, agent: false }, (response) => resolve(response.resume()))
      .on('error', reject)
      .end();
  });
}

async function picture({ url }: EmbeddedCluster): Promise<DevCluster> {
  return (await (await fetch(`${url}/dev/replicas`, { headers: OWN })).json()) as DevCluster;
}

/** A move takes a step each second. While `work` runs, the fake clock goes up to five times as fast as the real one. */
async function hurried<T>(work: Promise<T>): Promise<T> {
  const done = new AbortController();
  const hurry = async () => {
    for (; !done.signal.aborted; await realDelay(5)) vi.advanceTimersByTime(20);
  };
  return (await Promise.all([work.finally(() => done.abort()), hurry()]))[0];
}

const untilActive = (cluster: EmbeddedCluster, count: number) =>
  vi.waitFor(
    async () => {
      const { replicas } = await picture(cluster);
      expect(replicas.map(({ membership }) => membership)).toEqual(Array(count).fill('active'));
    },
    { timeout: 60_000 },
  );

it('no other origin can call the dev routes: not a listed one, a form or a rebound host name', async () => {
  const cluster = await start({ corsOrigins: [LISTED] });
  const { port } = new URL(cluster.url);
  const rebound = `rebound.example:${port}`;
  const form = { 'content-type': 'application/x-www-form-urlencoded' };
  const callers: Record<string, Record<string, string>> = {
    'a listed origin': { ...OWN, origin: LISTED },
    'a sandboxed page': { ...OWN, origin: 'null' },
    'a form': { ...form, origin: 'http://other.example' },
    'a form or an image that sends no origin': form,
    'a rebound name': { ...OWN, host: rebound, origin: `http://${rebound}` },
    'a rebound name that sends no origin': { ...OWN, host: rebound },
    'a name that begins like loopback': { ...OWN, host: `127.0.0.1.rebound.example:${port}` },
    'a preflight': { origin: LISTED, 'access-control-request-method': 'POST' },
  };
  const routes = [
    ['POST', '/dev/replicas/storage-0/stopped'],
    ['OPTIONS', '/dev/replicas/storage-0/stopped'],
    ['POST', '/dev/extra-replica'],
    ['GET', '/dev/replicas'],
    ['GET', '/dev/traces'],
  ] as const;
  for (const [caller, headers] of Object.entries(callers))
    for (const [method, path] of routes) {
      const response = await send(cluster, method, path, headers);
      const answer = [response.statusCode, response.headers['access-control-allow-origin']];
      expect(answer, `${method} ${path} from ${caller}`).toEqual([403, undefined]);
    }
  expect((await picture(cluster)).replicas.map(({ state }) => state)).toEqual([
    'running',
    'running',
    'running',
  ]);

  const own = { ...OWN, host: `localhost:${port}`, origin: `http://localhost:${port}` };
  expect((await send(cluster, 'POST', '/dev/replicas/storage-0/stopped', own)).statusCode).toBe(204);
  expect((await picture(cluster)).replicas[0]?.state).toBe('stopped');
  expect((await send(cluster, 'POST', '/dev/replicas/storage-9/stopped')).statusCode).toBe(404);
});

it('the extra replica survives a restart and the loss of its directory, and leaves no trace once removed', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'circlet-extra-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  const extraDir = join(dataDir, 'storage-3');
  vi.useFakeTimers({
    shouldAdvanceTime: true,
    toNotFake: ['setImmediate', 'clearImmediate', 'nextTick', 'queueMicrotask'],
  });
  onTestFinished(() => void vi.useRealTimers());
  let cluster = await start({ dataDir });
  await fetch(`${cluster.url}/v1/kv/b/k?w=all`, { method: 'PUT', body: 'kept' });
  expect((await hurried(send(cluster, 'POST', '/dev/extra-replica'))).statusCode).toBe(204);

  // This restart interrupts the move.
  await cluster.stop();
  cluster = await hurried(start({ dataDir }));
  await hurried(untilActive(cluster, 4));

  await cluster.stop();
  rmSync(extraDir, { recursive: true });
  cluster = await hurried(start({ dataDir }));
  expect(cluster.replicas).toHaveLength(4);
  await send(cluster, 'DELETE', '/dev/extra-replica');
  await hurried(untilActive(cluster, 3));
  expect(existsSync(extraDir)).toBe(false);

  await cluster.stop();
  cluster = await hurried(start({ dataDir }));
  expect(cluster.replicas).toHaveLength(3);
  expect(await (await fetch(`${cluster.url}/v1/kv/b/k?r=all`)).text()).toBe('kept');
}, 180_000);

it('the listeners refuse a Host that is not allowed, except for health probes', async () => {
  const cluster = await start({ allowedHosts: ['circlet.test'] });
  const statusesFor = async (host: string) => {
    const headers = { ...OWN, host };
    const responses = await Promise.all([
      send(cluster, 'PUT', '/v1/kv/b/k', { host }),
      send(cluster, 'GET', '/dev/replicas', headers),
      send({ url: cluster.adminUrl }, 'GET', '/v1/hints', headers),
      send(cluster, 'GET', '/healthz/live', headers),
    ]);
    return responses.map(({ statusCode }) => statusCode);
  };
  expect(await statusesFor('other.example')).toEqual([403, 403, 403, 200]);
  expect(await statusesFor('circlet.test:8080')).toEqual([204, 200, 200, 200]);
});
