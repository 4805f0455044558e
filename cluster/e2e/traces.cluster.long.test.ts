import { readdirSync, readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { INSTRUMENTS, type Instrument } from '@circlet/otel/metrics/instruments.ts';
import { exportTo, type Receiver, startReceiver } from '../testing/trace-receiver.ts';
import type { TraceSpan } from '@circlet/shared/api/dev.ts';
import { ReceivedTraces } from '../testing/received-traces.ts';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { circlet, circletOutput } from '../testing/circlet.ts';
import { clientAt, failureOf, nodes, preferenceList, textAt } from '../testing/client.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';
import { until, untilSucceeds } from '../testing/until.ts';

/** One trace from a client to SQLite, over real processes and a real bus. */
const store = new ReceivedTraces();
/** The raw exports, including the fields that the store drops. */
const exported: string[] = [];
let receiver: Receiver;
let cluster: LocalCluster;
let url: string;

beforeAll(async () => {
  receiver = await startReceiver({
    take: (body) => {
      exported.push(JSON.stringify(body));
      store.take(body);
    },
  });
  cluster = await startLocalCluster({
    storage: 4,
    env: { ...exportTo(receiver), CIRCLET_LOG_LEVEL: 'debug' },
  });
  [url = ''] = cluster.urls;
});

beforeEach(async () => {
  // Wait until the coordinator knows that every pod is ready. The read also caches the bucket's properties,
  // so that later traces lack that lookup.
  await until('no replica is skipped', async () => {
    const { explanation } = await clientAt(url).get('b', 'first', { explain: true });
    return explanation !== undefined && !JSON.stringify(explanation).includes('skipped');
  });
});

afterAll(async () => {
  await cluster.down();
  receiver.close();
});

let traceCount = 0;
const CLIENT = '00000000000000aa';
/** Returns a new trace id and its `traceparent` header, as a tracing client would send it. */
function traced(): { readonly id: string; readonly traceparent: string } {
  const id = (++traceCount).toString(16).padStart(32, '0');
  return { id, traceparent: `00-${id}-${CLIENT}-01` };
}

/** Renders a trace as an indented tree, one line per span: service, name, and hint or outcome. */
function treeOf(id: string, parent = CLIENT, depth = 0): readonly string[] {
  return store
    .trace(id)
    .filter(({ parentSpanId }) => parentSpanId === parent)
    .flatMap((span) => [`${'  '.repeat(depth)}${lineOf(span)}`, ...treeOf(id, span.spanId, depth + 1)]);
}

function lineOf({ service, name, attributes }: TraceSpan): string {
  const marks = ['circlet.hint', 'circlet.outcome'].flatMap((mark) => attributes[mark] ?? []);
  return [service.replace('circlet-', ''), name, ...marks.map(String)].join(' ');
}

/** Waits until the tree has `lines` lines and returns it. On timeout it returns the tree as it is. */
async function settled(id: string, lines: number): Promise<readonly string[]> {
  await until('the spans are there', () => Promise.resolve(treeOf(id).length >= lines), 10_000).catch(
    () => undefined,
  );
  return treeOf(id);
}

const isLinked = (spanName: string, id: string) =>
  Promise.resolve(
    store
      .all()
      .flat()
      .some(({ name, links }) => name.startsWith(spanName) && links.includes(id)),
  );

const metrics = () =>
  Promise.all(
    [...cluster.layout.storage, ...cluster.layout.coordinators].map(async ({ metricsPort }) =>
      (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text(),
    ),
  );

describe('traces', () => {
  it('the trace of a lock shows its operations, and neither its name nor its lease', async () => {
    const { id, traceparent } = traced();
    const lock = `${url}/v1/locks/b/private-name`;
    const { lease } = (await (await fetch(lock, { method: 'POST' })).json()) as { lease: string };
    await fetch(`${lock}?lease=${lease}`, { method: 'DELETE', headers: { traceparent } });
    const [server, ...operations] = await settled(id, 4);
    expect(server).toBe('coordinator DELETE /v1/locks/{bucket}/{key}');
    expect(operations.length).toBeGreaterThan(2);
    expect([...exported, ...(await metrics())].join()).not.toMatch(new RegExp(`private-name|${lease}`));
  });

  it('the trace of a put shows the coordinator, each replica and their commits', async () => {
    const [lead, ...others] = (await preferenceList(url, 'b', 'k')).slice(0, 3);
    const { id, traceparent } = traced();
    expect((await clientAt(url).put('b', 'k', 'v', { traceparent })).traceId).toBe(id);
    const [server, write, ...calls] = await settled(id, 11);
    expect(server).toBe('coordinator PUT /v1/kv/{bucket}/{key}');
    expect(write).toBe('  coordinator write');
    expect(calls.slice(0, 3)).toEqual([
      `    coordinator lead ${lead} minted`,
      '      storage lead',
      '        storage commit',
    ]);
    const merges = others.flatMap((name) => [
      `    coordinator merge ${name} merged`,
      '      storage merge',
      '        storage commit',
    ]);
    expect(calls.slice(3).toSorted()).toEqual(merges.toSorted());
    const spans = store.trace(id);
    expect(spans.find(({ name }) => name === 'write')?.events.map(({ name }) => name)).toEqual([
      'quorum met',
    ]);
    expect(new Set(spans.map(({ instance }) => instance))).toEqual(
      new Set(['coordinator-0', must(lead, 'an owner'), ...others]),
    );
    const number = expect.any(Number);
    expect(Object.fromEntries(spans.map(({ name, attributes }) => [name, attributes]))).toMatchObject({
      write: {
        'circlet.quorum.n': 3,
        'circlet.quorum.w': 2,
        'circlet.epoch': 1,
        'circlet.vnode': number,
        'circlet.preference_list': [lead, ...others],
      },
      [`lead ${lead}`]: { 'circlet.replica.role': 'owner', 'circlet.attempt': 1, 'circlet.deadline': number },
      lead: { 'circlet.queue.duration': number },
      commit: { 'db.system.name': 'sqlite', 'circlet.commit.events': number },
    });
    // Two acknowledgements are enough. The third arrives after the response, and is still in the trace.
    expect(spans.filter(({ attributes }) => attributes['circlet.late'] === true)).toHaveLength(1);
  });

  it('the trace of a get shows one replica returning the state and the others a digest', async () => {
    // A read whose state is a few milliseconds late is hedged and has a second state, so it is repeated.
    await untilSucceeds('a read is not hedged', async () => {
      const { id, traceparent } = traced();
      await clientAt(url).get('b', 'k', { traceparent });
      const lines = await settled(id, 8);
      expect(lines.slice(0, 2)).toEqual(['coordinator GET /v1/kv/{bucket}/{key}', '  coordinator read']);
      expect(lines.filter((line) => line.endsWith(' state'))).toHaveLength(1);
      expect(lines.filter((line) => line.endsWith(' digest'))).toHaveLength(2);
      expect(lines.filter((line) => line === '      storage read')).toHaveLength(3);
    });
  });

  it('the trace of a sloppy put shows the fallback, and the delivery of the hint links to it', async () => {
    const [, owner = '', , fallback = ''] = await preferenceList(url, 'b', 'sloppy');
    await cluster.supervisor.kill(owner);
    const { id, traceparent } = traced();
    await clientAt(url).put('b', 'sloppy', 'v', { w: 3, traceparent });
    expect(await settled(id, 11)).toContain(`    coordinator hint on ${fallback} for ${owner} true merged`);
    await cluster.supervisor.start(owner);
    const isDelivery = (spans: readonly TraceSpan[]) =>
      spans.some(({ name, links }) => name === `hint handoff ${owner}` && links.includes(id));
    await until('the hint is delivered', () => Promise.resolve(store.all().some(isDelivery)));
    const delivery = must(store.all().find(isDelivery), 'the handoff trace is stored');
    expect(delivery.map(({ attributes }) => attributes['circlet.cause.trace_id'])).toContain(id);
    await until('the owner has committed the hint', () => {
      const names = store.trace(must(delivery[0], 'a span').traceId).map(({ name }) => name);
      return Promise.resolve(names.includes('hintPage') && names.includes('commit'));
    });
  });

  it('the trace of a failed put shows its status and error type', async () => {
    const [owner = ''] = await preferenceList(url, 'b', 'strict');
    await cluster.supervisor.kill(owner);
    const { id, traceparent } = traced();
    const error = await failureOf(
      clientAt(url).put('b', 'strict', 'v', { w: 3, sloppy: false, timeoutMs: 500, traceparent }),
    );
    expect(error?.status).toBe(503);
    expect(error?.traceId).toEqual(id);
    expect(error?.explanation).toMatchObject({
      traceId: id,
      operations: [{ does: 'write', need: 3 }],
    });
    await settled(id, 2);
    const [server] = store.trace(id);
    expect(server?.attributes).toMatchObject({
      'http.response.status_code': 503,
      'error.type': 'quorum_unavailable',
    });
    expect(server?.error).toBeDefined();
    await cluster.supervisor.start(owner);
  });

  it('the trace of a timed-out put includes the reply that a frozen owner sent seconds later', async () => {
    const [owner = ''] = await preferenceList(url, 'b', 'frozen');
    const { id, traceparent } = traced();
    process.kill(cluster.pid(owner), 'SIGSTOP');
    try {
      const put = clientAt(url).put('b', 'frozen', 'v', { w: 3, sloppy: false, timeoutMs: 300, traceparent });
      await expect(put).rejects.toMatchObject({ status: 504, code: 'timeout' });
      await until('the owner is reported down', async () =>
        (await nodes(url)).some(({ name, status }) => name === owner && status === 'down'),
      );
    } finally {
      process.kill(cluster.pid(owner), 'SIGCONT');
    }
    const isLate = ({ attributes: spanAttributes }: TraceSpan) =>
      spanAttributes['circlet.node'] === owner &&
      spanAttributes['circlet.late'] === true &&
      spanAttributes['circlet.outcome'] !== 'none';
    await until(
      'the late reply is in the trace',
      () => Promise.resolve(store.trace(id).some(isLate)),
      10_000,
    );
  });

  it('a read repair links to the read that found the stale owner', async () => {
    // Three pods leave no fallback for a hint, and anti-entropy is off, so only read repair can deliver the
    // write.
    const three = await startLocalCluster({
      env: exportTo(receiver),
      envOfRole: { storage: { CIRCLET_ANTI_ENTROPY_SECONDS: '0' }, coordinator: {} },
    });
    onTestFinished(() => three.down());
    const client = clientAt(three.urls[0]);
    await three.supervisor.kill('storage-1');
    await untilSucceeds('it is written', () => client.put('b', 'behind', 'v'));
    await three.supervisor.start('storage-1');
    const { id, traceparent } = traced();
    await until(
      'all three are read',
      async () => (await client.get('b', 'behind', { r: 3, traceparent })).siblings.length > 0,
    );
    await expect.poll(() => isLinked('read repair', id), { timeout: 10_000 }).toBe(true);
  });

  it('anti-entropy links to the write that it delivers to an owner', async () => {
    const [, owner = '', , fallback = ''] = await preferenceList(url, 'b', 'unread');
    // With the only fallback dead too, no hint is stored.
    await Promise.all([owner, fallback].map((name) => cluster.supervisor.kill(name)));
    const { id, traceparent } = traced();
    await clientAt(url).put('b', 'unread', 'v', { traceparent });
    await cluster.supervisor.start(owner);
    await expect.poll(() => isLinked('anti-entropy', id), { timeout: 60_000 }).toBe(true);
    await cluster.supervisor.start(fallback);
  });
});

it('"circlet explain" draws the replicas that were contacted and their replies', async () => {
  const [owner] = await preferenceList(url, 'b', 'drawn');
  const put = await circletOutput(cluster, 'explain', 'put', 'b', 'drawn', 'v');
  expect(put).toMatch(/^write: 2 of 3 needed[^]* lead .*=.* minted[^]*trace [0-9a-f]{32}/m);
  const get = await circletOutput(cluster, 'explain', 'get', 'b', 'drawn');
  expect(get).toMatch(new RegExp(`^${owner} +owner`, 'm'));
});

it('no bucket, key, value, token or context appears in a span, a metric or a log line', async () => {
  const secret = 'planted-secret';
  const path = `${url}/v1/kv/${secret}-bucket/${secret}-key`;
  const { id, traceparent } = traced();
  const headers = {
    traceparent,
    authorization: `Bearer ${secret}`,
    tracestate: `a=${secret}`,
    baggage: `a=${secret}`,
  };
  const put = await fetch(path, {
    method: 'PUT',
    body: `${secret}-value`,
    headers: { ...headers, 'circlet-meta-a': `${secret}-meta` },
  });
  const context = must(put.headers.get('circlet-context') ?? undefined, 'the put has a context');
  await fetch(`${path}?explain=1`, {
    headers: { ...headers, 'circlet-context': context },
  });
  await fetch(`${path}?w=9`, {
    method: 'PUT',
    body: 'x',
    headers: { ...headers, 'idempotency-key': `${secret}-id` },
  });
  await fetch(`${url}/v1/kv/${secret}-bucket?prefix=${secret}`, { headers });
  await settled(id, 20);
  expect(store.trace(id).length).toBeGreaterThan(15);
  const outputs = [...exported, ...(await metrics())];
  const logs = join(cluster.layout.shape.dataDir, 'logs');
  for (const file of readdirSync(logs)) outputs.push(readFileSync(join(logs, file), 'utf8'));
  for (const text of outputs) {
    expect(text.length).toBeGreaterThan(0);
    expect(text).not.toContain(secret);
    expect(text).not.toContain(context);
  }
});

it('requests are counted by operation, and every label value is declared in the table of instruments', async () => {
  for (let i = 0; i < 15; i++) {
    await clientAt(url).put(`bucket-${i}`, `key-${i}`, '');
    await clientAt(url).delete(`bucket-${i}`, `key-${i}`);
  }
  const text = (await metrics()).join('');
  for (const operation of ['get', 'put', 'delete', 'list'])
    expect(text).toMatch(new RegExp(`_count{circlet_operation="${operation}",circlet_outcome="ok".*} [1-9]`));
  const declared = Object.values<Instrument>(INSTRUMENTS).flatMap(({ attributes = {} }) =>
    Object.entries(attributes),
  );
  const isDeclared = (label: string, value: string) =>
    declared.some(([name, values]) => {
      if (name.replaceAll('.', '_') !== label) return false;
      if (typeof values !== 'string') return values.includes(value);
      return (values === 'a storage node' ? /^storage-\d$/ : /^[a-z_]+$/).test(value);
    });
  const labels = [...text.replaceAll(/^target_info.*/gm, '').matchAll(/(\w+)="([^"]*)"/g)];
  const others = labels.filter(([, label = '', value = '']) => !isDeclared(label, value));
  expect(new Set(others.map(([, label]) => label))).toEqual(new Set(['le', 'circlet_pod']));
});

it('the handoff to a pod that joins is linked to the writes that it moves', async () => {
  const { id, traceparent } = traced();
  for (let i = 0; i < 12; i++) await clientAt(url).put('b', `moved-${i}`, 'v', { traceparent });
  await cluster.supervisor.addStorage('n5');
  await until('it joins', async () => {
    const { digest } = await circlet<{ digest: string }>(cluster, 'cluster', 'plan', 'join', 'n5');
    await circlet(cluster, 'cluster', 'commit', digest, 'join', 'n5');
    return true;
  });
  await expect.poll(() => isLinked('refill', id), { timeout: 60_000 }).toBe(true);
});

describe('a faulty collector', () => {
  let deaf: Server;

  afterAll(() => {
    deaf.close();
    deaf.closeAllConnections();
  });

  it('a collector that hangs and then refuses connections delays neither requests nor shutdown', async () => {
    deaf = createServer(() => undefined);
    await new Promise<void>((resolve) => {
      deaf.listen(0, '127.0.0.1', resolve);
    });
    const endpoint = `http://127.0.0.1:${(deaf.address() as AddressInfo).port}`;
    const other = await startLocalCluster({
      env: exportTo({ endpoint }),
      envOfRole: { storage: {}, coordinator: { OTEL_EXPORTER_OTLP_TIMEOUT: '1000' } },
    });
    const [at = ''] = other.urls;
    for (let i = 0; i < 50; i++) await clientAt(at).put('b', `${i}`, 'v');
    // Connections that are already open keep hanging.
    deaf.close();
    const log = join(other.layout.shape.dataDir, 'logs/coordinator-0.log');
    await until('the coordinator logs the unsent spans', () =>
      Promise.resolve(readFileSync(log, 'utf8').includes('spans_not_sent')),
    );
    for (let i = 0; i < 50; i++) expect(await textAt(at, 'b', `${i}`)).toBe('v');
    const beganMs = performance.now();
    await other.down();
    expect(performance.now() - beganMs).toBeLessThan(8_000);
  });
});
