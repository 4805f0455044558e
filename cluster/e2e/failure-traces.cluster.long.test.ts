import { randomBytes } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { preferenceList } from '../testing/client.ts';
import { JAEGER, type Jaeger, type JaegerSpan, startJaeger } from '../testing/jaeger.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';

let jaeger: Jaeger;
let cluster: LocalCluster;
let url: string;
let owners: readonly string[];

const send = (method: string, path: string, body?: unknown) =>
  fetch(`${url}/v1/${path}`, {
    method,
    headers: { 'content-type': 'application/json' },
    ...(body !== undefined && { body: JSON.stringify(body) }),
  });

/** Waits until Jaeger has spans of the response's trace that match the patterns, as "name: outcome". */
async function expectTrace({ headers }: Response, ...patterns: readonly string[]): Promise<void> {
  expect(headers.get('circlet-traced')).toBe('true');
  const read = () => jaeger.spansOf(headers.get('circlet-trace-id') ?? '');
  const lines = async () =>
    (await read()).map(
      ({ operationName, tags }) =>
        `${operationName}: ${String(tags.find(({ key }) => key === 'circlet.outcome')?.value)}`,
    );
  await expect
    .poll(lines, { timeout: 15_000 })
    .toEqual(expect.arrayContaining(patterns.map((pattern) => expect.stringMatching(pattern))));
  expect(JSON.stringify(await read())).not.toContain('secret');
}

async function whileFrozen<T>(names: readonly string[], run: () => Promise<T>): Promise<T> {
  for (const name of names) process.kill(cluster.pid(name), 'SIGSTOP');
  try {
    return await run();
  } finally {
    for (const name of names) process.kill(cluster.pid(name), 'SIGCONT');
  }
}

describe.skipIf(JAEGER === undefined)('a cluster that samples nothing and exports to Jaeger', () => {
  beforeAll(async () => {
    jaeger = await startJaeger();
    const env = {
      ...jaeger.env,
      OTEL_TRACES_SAMPLER: 'parentbased_always_off',
      OTEL_BSP_SCHEDULE_DELAY: '100',
    };
    cluster = await startLocalCluster({
      storage: 3,
      vnodes: 16,
      env,
      envOfRole: { storage: {}, coordinator: { CIRCLET_TRACE_SLOW_MS: '2000' } },
    });
    [url = ''] = cluster.urls;
    owners = await preferenceList(url, 'b', 'secret');
  });

  afterAll(async () => {
    await cluster.down();
    jaeger.stop();
  });

  it('Jaeger shows a sampled put as one tree, from the HTTP request to the commit on every replica', async () => {
    const traceId = randomBytes(16).toString('hex');
    const headers = { traceparent: `00-${traceId}-${'1'.repeat(16)}-01` };
    const { ok } = await fetch(`${url}/v1/kv/b/secret?w=3`, { method: 'PUT', headers, body: 'secret' });
    expect(ok).toBe(true);
    async function commitPaths(): Promise<string[]> {
      const spans = await jaeger.spansOf(traceId);
      const pathTo = ({ operationName, service, references }: JaegerSpan): string => {
        const parent = spans.find(({ spanID }) => spanID === references[0]?.spanID);
        return `${parent === undefined ? '' : `${pathTo(parent)} > `}${service}: ${operationName}`;
      };
      return spans
        .filter(({ operationName }) => operationName === 'commit')
        .map(pathTo)
        .toSorted();
    }
    const expected = owners.map((owner, i) => {
      const call = i === 0 ? 'lead' : 'merge';
      return [
        ...['PUT /v1/kv/{bucket}/{key}', 'write', `${call} ${owner}`].map(
          (name) => `circlet-coordinator: ${name}`,
        ),
        ...[call, 'commit'].map((name) => `circlet-storage: ${name}`),
      ].join(' > ');
    });
    await expect.poll(commitPaths, { timeout: 15_000 }).toEqual(expected.toSorted());
  });

  it('a request that waits for a change or a lock is not traced as slow', async () => {
    await send('POST', 'locks/b/held');
    const waits = await Promise.all([send('GET', 'kv/b/none?wait=3'), send('POST', 'locks/b/held?wait=3')]);
    expect(waits.map(({ status, headers }) => [status, headers.get('circlet-traced')])).toEqual([
      [404, null],
      [409, null],
    ]);
  });

  it('Jaeger shows the replica calls of every kind of request that fails on frozen nodes', async () => {
    const [lead, second, third] = owners;
    const operations = [{ op: 'put', bucket: 'b', key: 'secret', valueBase64: '' }];
    const written = [
      `lead ${lead}: minted`,
      `merge ${second}: none`,
      `merge ${third}: none`,
      'write: timeout',
    ];
    const cases: [method: string, path: string, body: unknown, ...spans: string[]][] = [
      ['PUT', 'kv/b/secret?w=3', 'secret', ...written],
      ['POST', 'batch?w=3', { operations }, ...written],
      ['GET', 'kv/b/secret?r=3', undefined, `read ${third}: none`, 'read: (timeout|quorum)'],
      ['GET', 'kv/b?r=3', undefined, `list.* ${lead}: listed`, `list.* ${third}: none`],
      ['PUT', 'atomic/b/secret', 'secret', '(propose|vote) .*: none', 'write: (timeout|quorum)'],
      ['POST', 'locks/b/secret-lock', undefined, '(read|propose|vote) .*: none'],
      ['PUT', 'buckets/c', { ttlSeconds: 9 }, 'read .*: none'],
    ];
    expect(owners).toHaveLength(3);
    await whileFrozen(owners.slice(1), () =>
      Promise.all(
        cases.map(
          async ([method, path, body, ...spans]) =>
            await expectTrace(await send(method, path, body), ...spans),
        ),
      ),
    );
  });

  it('Jaeger has the trace of each of 200 puts that get 503 at once', async () => {
    await Promise.all(owners.slice(1).map((name) => cluster.supervisor.kill(name)));
    await send('GET', 'kv/b/secret?r=3');
    const responses = await Promise.all(
      Array.from({ length: 200 }, (_, i) => send('PUT', `kv/b/secret${i}?pw=2`, 'secret')),
    );
    for (const response of responses) {
      expect(await response.json()).toMatchObject({
        status: 503,
        traced: true,
        traceId: response.headers.get('circlet-trace-id'),
      });
      await expectTrace(response, 'PUT /v1/kv/', 'write: quorum_unavailable');
    }
  });
});
