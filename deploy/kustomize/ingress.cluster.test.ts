import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { circlet } from '@circlet/cluster/testing/circlet.ts';
import { clientAt, textAt } from '@circlet/cluster/testing/client.ts';
import { type LocalCluster, startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { changesIn, openStream } from '@circlet/coordinator/testing/event-stream.ts';
import { must } from '@circlet/shared/assert.ts';
import { BATCH_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { ANNOTATED, NGINX, SHIPPED, startNginx } from '../testing/nginx.ts';

if (NGINX === undefined) process.stderr.write('SKIPPED: the API behind nginx, which is not installed\n');

/** These tests are about statuses and headers, so they use plain `fetch`. */
const contextOf = ({ headers }: Response) => headers.get('circlet-context') ?? undefined;

/** Each test also shows the fault with the defaults of ingress-nginx, so it is the shipped setting that prevents it. */
describe.runIf(NGINX)('behind nginx with the settings of the ingress component', () => {
  let cluster: LocalCluster;
  let direct: string;
  let port: number;
  const JSON_BODY = { 'content-type': 'application/json' };

  beforeAll(async () => {
    cluster = await startLocalCluster({ storage: 1, replicas: 1, vnodes: 16 });
    direct = must(cluster.urls[0], 'a coordinator');
    port = Number(new URL(direct).port);
    await untilSucceeds('writes succeed', () => clientAt(direct).put('b', 'first', ''));
  });
  afterAll(() => cluster.down());

  /** Adds siblings to a new key until its context is longer than `chars`. Returns the key's path. */
  async function keyWithContextOver(chars: number, key: string): Promise<string> {
    const path = `/v1/kv/b/${key}`;
    for (let siblings = 0; siblings < 1_000; siblings += 20) {
      const put = (i: number) =>
        fetch(direct + path, {
          method: 'PUT',
          body: 'v',
          headers: { 'idempotency-key': `${siblings + i}` },
        });
      await Promise.all(Array.from({ length: 20 }, (_, i) => put(i)));
      if (must(contextOf(await fetch(direct + path)), 'a context').length > chars) return path;
    }
    throw new Error(`1,000 siblings have no context of ${chars} characters`);
  }

  async function resolve(url: string) {
    const read = await fetch(url);
    const put = await fetch(url, {
      method: 'PUT',
      body: 'merged',
      headers: { 'circlet-context': contextOf(read) ?? '' },
    });
    return [read.status, put.status, (await fetch(url)).status];
  }

  it('hundreds of siblings are read and resolved with the annotations alone', async () => {
    const path = await keyWithContextOver(6_000, 'many');
    expect((await fetch((await startNginx({}, [port])) + path)).status).toBe(502);
    expect(await resolve((await startNginx(ANNOTATED, [port])) + path)).toEqual([300, 204, 200]);
  });

  it("a context near the limit is sent back with the controller's settings", async () => {
    const path = await keyWithContextOver(11_000, 'most');
    expect(await resolve((await startNginx(ANNOTATED, [port])) + path)).toEqual([300, 400, 300]);
    expect(await resolve((await startNginx(SHIPPED, [port])) + path)).toEqual([300, 204, 200]);
  });

  it('a batch of 4 MiB is stored', async () => {
    const valueBase64 = Buffer.alloc(390_000).toString('base64');
    const operations = Array.from({ length: 8 }, (_, i) => ({
      op: 'put',
      bucket: 'b',
      key: `${i}`,
      valueBase64,
    }));
    const body = JSON.stringify({ operations }).padEnd(BATCH_BYTES_MAX);
    expect(
      (await fetch(`${await startNginx({}, [port])}/v1/batch`, { method: 'POST', body, headers: JSON_BODY }))
        .status,
    ).toBe(413);
    const answer = await fetch(`${await startNginx(ANNOTATED, [port])}/v1/batch`, {
      method: 'POST',
      body,
      headers: JSON_BODY,
    });
    expect(await answer.json()).toMatchObject({
      results: operations.map(() => ({ status: 204 })),
    });
  });

  it('an import in batches succeeds even with the default limit of 1 MiB', async () => {
    const file = join(cluster.layout.shape.dataDir, 'records.ndjson');
    const lines = Array.from({ length: 200 }, (_, id) => JSON.stringify({ id, text: 'x'.repeat(9_000) }));
    writeFileSync(file, lines.join('\n'));
    const url = await startNginx({}, [port]);
    const report = await circlet(
      cluster,
      'import',
      'in',
      file,
      '--key',
      'id',
      '--batch',
      '100',
      '--url',
      url,
    );
    expect(report).toMatchObject({ stored: 200, failed: 0 });
  });

  it("4 KiB of metadata pass with the annotations, and any name with the controller's settings", async () => {
    const meta = { 'a.b': '1', large: 'x'.repeat(4_000), user_id: '2' };
    const headers = Object.fromEntries(
      Object.entries(meta).map(([name, value]) => [`circlet-meta-${name}`, value]),
    );
    const kept = async (url: string) => {
      expect((await fetch(url, { method: 'PUT', body: 'v', headers })).status).toBe(204);
      const read = await fetch(url);
      return [read.status, Object.keys(meta).filter((name) => read.headers.has(`circlet-meta-${name}`))];
    };
    expect(await kept(`${await startNginx({}, [port])}/v1/kv/meta/1`)).toEqual([502, []]);
    expect(await kept(`${await startNginx(ANNOTATED, [port])}/v1/kv/meta/2`)).toEqual([200, ['large']]);
    expect(await kept(`${await startNginx(SHIPPED, [port])}/v1/kv/meta/3`)).toEqual([200, Object.keys(meta)]);
  });

  it('a key with dot segments is unreachable by path but works in a batch', async () => {
    const url = await startNginx(SHIPPED, [port]);
    const key = '../../../x';
    expect(
      (await fetch(`${url}/v1/kv/b/${encodeURIComponent(key)}`, { method: 'PUT', body: 'v' })).status,
    ).toBe(404);
    const operations = [{ op: 'put', bucket: 'b', key, valueBase64: 'dg==' }];
    await fetch(`${url}/v1/batch`, {
      method: 'POST',
      body: JSON.stringify({ operations }),
      headers: JSON_BODY,
    });
    expect(await textAt(direct, 'b', key)).toBe('v');
  });

  /** Simulates a coordinator that crashes after a write: it resets the connection instead of responding. */
  async function dyingCoordinator(): Promise<number> {
    const server = createServer((client) => {
      const coordinator = connect(port, '127.0.0.1');
      let isWrite = false;
      client.on('data', (chunk) => (isWrite ||= /^(PUT|DELETE) /.test(chunk.toString()))).pipe(coordinator);
      coordinator.on('data', (chunk) => (isWrite ? client.resetAndDestroy() : client.write(chunk)));
      client.on('close', () => coordinator.destroy());
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    return (server.address() as AddressInfo).port;
  }

  it.each([
    ['a new', false],
    ['a reused', true],
  ])(
    'a write is not repeated when its coordinator dies before it responds on %s connection',
    async (_, isReused) => {
      const upstreams = [await dyingCoordinator(), port];
      const created = async (proxy: string, key: string) => {
        const path = `/v1/atomic/dying/${key}-${isReused}`;
        if (isReused) await (await fetch(proxy + path)).text();
        const put = await fetch(proxy + path, {
          method: 'PUT',
          body: 'v',
          headers: { 'if-none-match': '*' },
        });
        return [put.status, (await fetch(direct + path)).status];
      };
      expect(await created(await startNginx({}, upstreams), 'default')).toEqual([412, 200]);
      expect(await created(await startNginx(ANNOTATED, upstreams), 'shipped')).toEqual([502, 200]);
    },
  );

  it('a watch delivers a change, and resumes from its cursor', async () => {
    const url = `${await startNginx(SHIPPED, [port])}/v1/watch/kv/watched`;
    const first = await openStream(url);
    await clientAt(direct).put('watched', 'a', '1');
    await expect.poll(() => changesIn(first), { timeout: 30_000 }).toContain('a=1');
    const cursor = await vi.waitUntil(() => first.events.at(-1)?.id, 30_000);
    first.close();
    await clientAt(direct).put('watched', 'b', '2');
    const resumed = await openStream(url, { 'last-event-id': cursor });
    await expect.poll(() => changesIn(resumed), { timeout: 30_000 }).toContain('b=2');
    expect(resumed.events.map(({ event }) => event)).not.toContain('reset');
  });
});
