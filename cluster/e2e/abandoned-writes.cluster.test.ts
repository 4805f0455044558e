import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until } from '../testing/until.ts';

let cluster: LocalCluster;
beforeAll(async () => {
  cluster = await startLocalCluster({ vnodes: 16, coordinators: 2 });
});
afterAll(() => cluster.down());

interface Abandoned {
  readonly request: string;
  readonly body?: object;
  /** What the request would change, and the client then writes through the other coordinator. */
  readonly target: string;
}

const LATER = JSON.stringify({ ttlSeconds: 999 });

function writesIn(bucket: string): Abandoned[] {
  const [kv, atomic] = [`/v1/kv/${bucket}`, `/v1/atomic/${bucket}`];
  const remove = (key: string) => ({ operations: [{ op: 'delete', bucket, key }] });
  return [
    { request: `DELETE ${kv}/delete`, target: `${kv}/delete` },
    { request: `PUT ${kv}/put`, body: {}, target: `${kv}/put` },
    { request: `POST /v1/touch/kv/${bucket}/touch`, target: `${kv}/touch` },
    { request: 'POST /v1/batch', body: remove('batch'), target: `${kv}/batch` },
    { request: `DELETE ${atomic}/delete`, target: `${atomic}/delete` },
    { request: `DELETE ${atomic}/take?returnvalue=1`, target: `${atomic}/take` },
    { request: `PUT ${atomic}/put`, body: {}, target: `${atomic}/put` },
    { request: `POST /v1/touch/atomic/${bucket}/touch`, target: `${atomic}/touch` },
    {
      request: `PATCH ${atomic}/patch`,
      body: { operations: [{ op: 'increment', path: ['n'], by: 1 }] },
      target: `${atomic}/patch`,
    },
    { request: 'POST /v1/transaction', body: remove('transaction'), target: `${atomic}/transaction` },
    { request: `PUT /v1/buckets/${bucket}-properties`, body: {}, target: `/v1/buckets/${bucket}-properties` },
  ];
}

function textOf({ request, body }: Abandoned): string {
  const text = body === undefined ? '' : JSON.stringify(body);
  const ttl = request.includes('/touch/') ? 'Circlet-TTL: 60\r\n' : '';
  const head = `Host: localhost\r\nContent-Type: application/json\r\n${ttl}Content-Length: ${text.length}`;
  return `${request} HTTP/1.1\r\n${head}\r\n\r\n${text}`;
}

async function open(): Promise<Socket> {
  const socket = connect(Number(new URL(cluster.urls[0]!).port), '127.0.0.1');
  await once(socket, 'connect');
  return socket.resume();
}

/** A proxy keeps its connections, so the coordinator has accepted this one, and has bucket properties that are fresh. */
async function openAndUse(): Promise<Socket> {
  const socket = await open();
  socket.write('GET /v1/kv/b/k HTTP/1.1\r\nHost: localhost\r\n\r\n');
  await once(socket, 'data');
  return socket;
}

async function stateOf(path: string) {
  const response = await fetch(`${cluster.urls[1]}${path}`);
  return [path, response.status, response.headers.get('circlet-expires'), await response.text()];
}

async function requestsServed(): Promise<number> {
  const metrics = await fetch(`http://127.0.0.1:${cluster.layout.coordinators[0]!.metricsPort}/metrics`);
  const counts = (await metrics.text()).matchAll(/^circlet_request_duration_count\S* (\d+)$/gm);
  return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
}

it.each([
  { freezeMs: 500, connection: openAndUse },
  { freezeMs: 3_000, connection: openAndUse },
  { freezeMs: 500, connection: open },
])(
  'a coordinator that thaws after $freezeMs ms starts no write whose client has gone (%#)',
  async ({ freezeMs, connection }) => {
    const writes = writesIn(`${connection.name}-${freezeMs}`);
    const kept = connection === open ? undefined : await Promise.all(writes.map(connection));
    const servedBefore = await requestsServed();
    const pid = cluster.pid(cluster.layout.coordinators[0]!.name);
    process.kill(pid, 'SIGSTOP');
    onTestFinished(() => void process.kill(pid, 'SIGCONT'));
    const frozen = sleep(freezeMs);

    const sockets = kept ?? (await Promise.all(writes.map(connection)));
    await Promise.all(writes.map((write, i) => once(sockets[i]!.end(textOf(write)), 'finish')));
    for (const { target } of writes) {
      const headers = { 'content-type': 'application/json' };
      expect((await fetch(`${cluster.urls[1]}${target}`, { method: 'PUT', headers, body: LATER })).ok).toBe(
        true,
      );
    }
    const states = () => Promise.all(writes.map(({ target }) => stateOf(target)));
    const acknowledged = await states();

    await frozen;
    process.kill(pid, 'SIGCONT');
    await until(
      'all requests have ended',
      async () => (await requestsServed()) >= servedBefore + writes.length,
    );
    expect(await states()).toEqual(acknowledged);
  },
);
