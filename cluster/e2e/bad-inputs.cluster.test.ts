import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { coordinatorHeartbeat } from '@circlet/shared/protocol/last-release.ts';
import { identityOf } from '@circlet/shared/io/identity.ts';
import { readSecrets } from '@circlet/shared/io/secrets.ts';
import { FrameBuilder, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { subjectOf } from '@circlet/shared/protocol/subjects.ts';
import { NO_TOPOLOGY } from '@circlet/shared/ring/topology.ts';
import { clientAt, nodes, textAt } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { NatsClient } from '../testing/nats-client.ts';
import { until, untilSucceeds } from '../testing/until.ts';

/** Bad HTTP requests, and malformed and misdirected NATS messages, sent to real processes. */
let cluster: LocalCluster;
let stranger: NatsClient;
beforeAll(async () => {
  cluster = await startLocalCluster({ vnodes: 16 });
  stranger = await NatsClient.open(cluster.layout.nats[0]?.ports.client ?? 0);
});
afterAll(async () => {
  stranger?.close();
  await cluster?.down();
});

const ROUNDS = 5;
const STORAGE = ['storage-0', 'storage-1', 'storage-2'];
const subjects = [
  ...STORAGE.map((name) => subjectOf('local', 'coordinator', { role: 'storage', name })),
  ...STORAGE.map((name) => subjectOf('local', 'storage', { role: 'storage', name })),
  subjectOf('local', 'coordinator', { role: 'storage', name: '*' }),
  subjectOf('local', 'storage', { role: 'coordinator', name: 'coordinator-0' }),
];

let nextFrameNumber = 0;
/** Builds a valid frame from a sender that knows the cluster's secret. */
function frame(message: Message, more: Partial<FrameHeader> = {}): Uint8Array {
  const { clusterKey } = readSecrets(cluster.layout.secretsFile);
  const { clusterMark, boot } = identityOf('local', clusterKey, 'coordinator', 'stranger');
  const builder = new FrameBuilder();
  builder.begin({
    cluster: clusterMark,
    role: 'coordinator',
    name: 'stranger',
    boot,
    toBoot: undefined,
    number: nextFrameNumber++,
    epoch: 0,
    topology: NO_TOPOLOGY,
    ...more,
  });
  builder.add(message);
  return builder.finish();
}

const heartbeat: Message = { ...coordinatorHeartbeat(0), id: 1 };

async function eventCount(name: string, event: string): Promise<number> {
  const { storage, coordinators } = cluster.layout;
  const port = [...storage, ...coordinators].find((pod) => pod.name === name)?.metricsPort;
  const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  return Number(new RegExp(`event="${event}"[^}]*\\} (\\d+)`).exec(text)?.[1] ?? 0);
}

async function keys(): Promise<number> {
  return (await nodes(cluster.urls[0])).reduce((sum, node) => sum + (node.keys ?? 0), 0);
}

/** Does a put and a get as an ordinary client. */
async function expectServed(key: string): Promise<void> {
  await clientAt(cluster.urls[0]).put('others', key, `value of ${key}`);
  expect(await textAt(cluster.urls[0], 'others', key)).toBe(`value of ${key}`);
}

describe('messages from a NATS client that is not a pod', () => {
  it('pods drop and count malformed frames without responding, stay up, and keep serving clients', async () => {
    const good = frame(heartbeat);
    const bad: readonly Uint8Array[] = [
      new Uint8Array(0),
      randomBytes(200),
      randomBytes(500_000),
      good.subarray(0, good.length - 1),
      Uint8Array.of(...good, 7),
      Uint8Array.of(99, ...good.subarray(1)),
      frame(heartbeat, { cluster: 'another!' }),
      Uint8Array.of(...good, 8, 0xff, 0xff, 0xff, 0xff),
    ];
    const pids = cluster.pids();
    // A coordinator is ready with only a quorum, and three pods leave no fallback for an owner that it has
    // not reached yet.
    await untilSucceeds('all three take writes', () =>
      clientAt(cluster.urls[0]).put('others', 'first', 'x', { w: 3, sloppy: false }),
    );
    await until('all three report the key', async () => (await keys()) === 3);
    stranger.subscribe('stolen.>');
    for (let round = 0; round < ROUNDS; round++) {
      for (const subject of subjects) {
        for (const bytes of bad) stranger.publish(subject, bytes, 'stolen.reply');
      }
      await expectServed(`k${round}`);
    }
    await stranger.flush();
    for (const name of [...STORAGE, 'coordinator-0']) {
      // Some bad frames start with a valid frame header. Their repeats are dropped as duplicates and not
      // counted.
      await until(
        `${name} has counted the bad frames`,
        async () => (await eventCount(name, 'bad_frame')) >= ROUNDS * 4,
      );
    }
    expect(cluster.pids()).toEqual(pids);
    expect(stranger.heard).toEqual([]);
    // Only the ordinary client's keys are stored, three copies of each.
    await until('all copies are there', async () => (await keys()) === 3 + 3 * ROUNDS);
  });

  it("a pod responds on the sender's own subject and ignores the NATS reply subject", async () => {
    const own = subjectOf('local', 'storage', { role: 'coordinator', name: 'stranger' });
    stranger.subscribe(own);
    stranger.subscribe('victim.>');
    await stranger.flush();
    for (const name of STORAGE) {
      const subject = subjectOf('local', 'coordinator', { role: 'storage', name });
      stranger.publish(subject, frame(heartbeat), 'victim.inbox');
    }
    await until('all three have answered', () =>
      Promise.resolve(stranger.heard.filter((subject) => subject === own).length === 3),
    );
    await stranger.flush();
    expect(new Set(stranger.heard)).toEqual(new Set([own]));
  });

  it('an oversized NATS message closes only the connection that sent it', async () => {
    const flooder = await NatsClient.open(cluster.layout.nats[0]?.ports.client ?? 0);
    flooder.publish(subjects[0] ?? '', new Uint8Array(3 * 1024 * 1024));
    await until('the server has closed the connection', () => Promise.resolve(flooder.isClosed));
    await expectServed('after-oversized');
  });
});

/** Plain `fetch`, since the client would refuse to send much of this. Returns the status. */
async function send(
  method: string,
  path: string,
  body: string | Buffer<ArrayBuffer> | null = null,
  headers: Record<string, string> = {},
): Promise<number> {
  const response = await fetch(`${cluster.urls[0]}${path}`, { method, body, headers });
  await response.arrayBuffer();
  return response.status;
}

const JSON_BODY = { 'content-type': 'application/json' };
const BAD_REQUESTS: readonly [status: number, ...Parameters<typeof send>][] = [
  [400, 'GET', '/v1/kv/flood/k?r=9'],
  [400, 'GET', '/v1/kv/flood/%00'],
  [400, 'PUT', '/v1/kv/flood/k', 'v', { 'circlet-context': 'x'.repeat(2_000) }],
  [413, 'PUT', '/v1/kv/flood/k', Buffer.alloc(1_500_000)],
  [415, 'PUT', '/v1/kv/flood/k', 'v', { 'content-encoding': 'gzip' }],
  [400, 'POST', '/v1/batch', '['.repeat(200_000), JSON_BODY],
  [400, 'POST', '/v1/batch', '{"__proto__":{}}', JSON_BODY],
  [400, 'DELETE', '/v1/kv/flood/k', null, { 'if-match': 'garbage' }],
  [404, 'POST', '/v1/admin'],
];

it('bad requests get their statuses and store nothing, while other clients are served', async () => {
  for (let round = 0; round < ROUNDS; round++) {
    const [statuses] = await Promise.all([
      Promise.all(BAD_REQUESTS.map(([, ...request]) => send(...request))),
      ...['a', 'b', 'c', 'd'].map((client) => expectServed(`${client}${round}`)),
    ]);
    expect(statuses).toEqual(BAD_REQUESTS.map(([status]) => status));
  }
  expect(await send('GET', '/v1/kv/flood/k?r=all')).toBe(404);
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
    expect(await send(method, path, null, { 'circlet-dev': '1' }), path).toBe(404);
  expect(await (await fetch(`${cluster.urls[0]}/console/settings.json`)).json()).toMatchObject({
    devControls: false,
  });
});
