import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { changesIn, openStream } from '@circlet/coordinator/testing/event-stream.ts';
import { exportTo, type Receiver, startReceiver } from '../testing/trace-receiver.ts';
import { ReceivedTraces } from '../testing/received-traces.ts';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { bundle } from '../../tools/scripts/build/bundle.ts';
import { embeddedConsole } from '../../tools/scripts/build/console.ts';
import { expectConsoleAt } from '../../console/testing/served.ts';
import { findProgram } from '../../tools/scripts/ensure-programs.ts';
import { type CoordinatorProcess, startCoordinator } from '../testing/coordinator-process.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';
import { type LocalCluster, startLocalCluster } from '../testing/local-cluster.ts';

/** The packaged coordinator on Deno and on Bun, each beside storage nodes and a coordinator on Node. */
const ROOT = join(import.meta.dirname, '../..');
const REGISTER = 'otel/register.mjs';
const COORDINATOR = 'coordinator/bin/coordinator.mjs';
const entryIn = (root: string) => ['--preload', join(root, REGISTER), join(root, COORDINATOR)];
const POLL = { timeout: 30_000 };

/** A reconciler that passes the check of its samples, and never returns for the key `hangs`. */
const HANGS = `
export const samples = [1, 2];
export const merge = (siblings, { key }) => {
  while (key === 'hangs');
  return Math.max(...siblings.map((sibling) => sibling.json()));
};`;

const traces = new ReceivedTraces();
let receiver: Receiver;
let cluster: LocalCluster;
let reconcilers: string;
let dist: string;

beforeAll(async () => {
  reconcilers = mkdtempSync(join(tmpdir(), 'circlet-reconcilers-'));
  copyFileSync(join(ROOT, 'examples/reconcilers/max-number.ts'), join(reconcilers, 'max-number.ts'));
  writeFileSync(join(reconcilers, 'hangs.mjs'), HANGS);
  dist = mkdtempSync(join(tmpdir(), 'circlet-dist-'));
  await bundle({ [REGISTER]: REGISTER, [COORDINATOR]: COORDINATOR }, dist, 'node', [
    (await embeddedConsole()).plugin,
  ]);
  writeFileSync(join(dist, 'package.json'), '{ "type": "module" }');
  receiver = await startReceiver(traces);
  cluster = await startLocalCluster({});
});

afterAll(async () => {
  await cluster.down();
  receiver.close();
  for (const directory of [reconcilers, dist]) rmSync(directory, { recursive: true });
});

/** Opens a connection, sends `bytes`, and collects the response. */
function raw(port: number, bytes: string) {
  const socket = connect(port, '127.0.0.1');
  const seen = { text: '', socket };
  socket.on('data', (chunk) => (seen.text += chunk.toString()));
  // A reset also closes the socket, which the tests see in `socket.closed`.
  socket.on('error', () => undefined).write(bytes);
  return seen;
}

describe.each([
  ['deno', findProgram('deno'), ['run', '--allow-all']],
  ['bun', findProgram('bun-1.5.0'), []],
] as const)('a coordinator on %s', (runtime, program, flags) => {
  describe.skipIf(program === undefined)(`(needs ${runtime})`, () => {
    let edge: CoordinatorProcess;
    const at = (path: string, init?: RequestInit) => fetch(`${edge.url}${path}`, init);
    const put = async (
      path: string,
      body: string | Uint8Array<ArrayBuffer>,
      headers: Record<string, string> = {},
    ) =>
      (await at(path, { method: 'PUT', body, headers: { 'content-type': 'application/json', ...headers } }))
        .status;
    const kv = `/v1/kv/${runtime}`;

    beforeAll(async () => {
      // Spans wait for a minute, so only a clean stop sends them.
      const env = {
        ...exportTo(receiver),
        OTEL_BSP_SCHEDULE_DELAY: '60000',
        CIRCLET_RECONCILERS: reconcilers,
      };
      edge = await startCoordinator(cluster, runtime, [program ?? '', ...flags, ...entryIn(dist)], env);
      await vi.waitFor(async () => {
        const ready = await at('/healthz/ready').catch(String);
        if (typeof ready === 'string' || !ready.ok) throw new Error(`not ready:\n${edge.output()}`);
      }, POLL);
    });

    afterAll(() => edge.child.stop(0));

    it('the coordinator returns siblings, and accepts a context from a coordinator on Node', async () => {
      expect(await put(`${kv}/k`, '1')).toBe(204);
      expect(await put(`${kv}/k`, '2')).toBe(204);
      const both = await at(`${kv}/k`, { headers: { accept: 'application/json' } });
      expect(both.status).toBe(300);
      expect(await both.json()).toMatchObject({ siblings: [{}, {}] });
      const context = (await fetch(`${cluster.urls[0]}${kv}/k`)).headers.get('circlet-context') ?? '';
      expect(await put(`${kv}/k`, '3', { 'circlet-context': context })).toBe(204);
      expect(await (await at(`${kv}/k`)).text()).toBe('3');
      expect((await at(`${kv}/k`, { method: 'DELETE' })).status).toBe(204);
      expect((await at(`${kv}/k`)).status).toBe(404);
    });

    it('the coordinator also runs from the sources of a checkout', async () => {
      const commandLine = [program ?? '', ...flags, ...entryIn(ROOT)];
      const { child, url } = await startCoordinator(cluster, `${runtime}-sources`, commandLine, {});
      onTestFinished(() => child.stop(15_000));
      await expect.poll(async () => (await fetch(`${url}${kv}/missing`)).status, POLL).toBe(404);
    });

    it('the coordinator serves the console', async () => {
      await expectConsoleAt(edge.url);
    });

    it('the coordinator stores a value of 400 kB, and rejects one over the limit', async () => {
      const value = Uint8Array.from({ length: 400_000 }, (_, i) => i % 251);
      expect(await put(`${kv}/large`, value)).toBe(204);
      expect(Buffer.from(value).equals(await (await at(`${kv}/large`)).bytes())).toBe(true);
      expect(await put(`${kv}/large`, new Uint8Array(600_000))).toBe(413);
    });

    it('the coordinator serves batches, listings, metrics and the admin API', async () => {
      const operations = ['b1', 'b2'].map((key) => ({
        op: 'put',
        bucket: runtime,
        key,
        valueBase64: 'MQ==',
      }));
      const batch = await at('/v1/batch?w=all', { method: 'POST', body: JSON.stringify({ operations }) });
      expect(await batch.json()).toMatchObject({ results: [{ status: 204 }, { status: 204 }] });
      expect(await (await at(`${kv}?prefix=b`)).json()).toMatchObject({ keys: ['b1', 'b2'] });
      expect(await (await fetch(`${edge.metricsUrl}/metrics`)).text()).toMatch(/^circlet_ready\S* 1$/m);
      expect(await (await fetch(`${edge.adminUrl}/v1/hints`)).json()).toMatchObject({ omitted: 0 });
    });

    it('the coordinator streams a watch, ends a wait, and notices when their clients leave', async () => {
      const open = async () =>
        Array.from(
          (await (await fetch(`${edge.metricsUrl}/metrics`)).text()).matchAll(
            /^circlet_watch_active\S* (\d+)$/gm,
          ),
          ([, count]) => count,
        );
      const stream = await openStream(`${edge.url}/v1/watch/kv/${runtime}?prefix=watched`);
      const waiting = at(`${kv}/watched?wait=60`);
      const leaving = raw(edge.port, `GET ${kv}/never?wait=60 HTTP/1.1\r\nHost: localhost\r\n\r\n`);
      await expect.poll(open, POLL).toEqual(['1', '2']);
      await put(`${kv}/watched`, '1');
      expect(await (await waiting).text()).toBe('1');
      await expect.poll(() => changesIn(stream), POLL).toContain('watched=1');
      stream.close();
      leaving.socket.destroy();
      await expect.poll(open, POLL).toEqual(['0', '0']);
    });

    it('the coordinator merges siblings with a reconciler, and restarts a reconciler that hangs', async () => {
      const read = async (reconcile: string, key: string) => {
        const bucket = `${runtime}-${reconcile}`;
        expect(await put(`/v1/buckets/${bucket}`, JSON.stringify({ reconcile }))).toBe(200);
        for (const value of ['7', '5']) await put(`/v1/kv/${bucket}/${key}`, value);
        const response = await at(`/v1/kv/${bucket}/${key}`);
        return response.headers.get('circlet-conflict') ?? (await response.text());
      };
      await expect.poll(() => read('max-number', 'k'), POLL).toBe('7');
      expect(await read('hangs', 'hangs')).toMatch(/^reconciler_failed: .* took too long/);
      await expect.poll(() => read('hangs', 'k'), POLL).toBe('7');
    });

    it('the coordinator responds 400 to malformed HTTP and to a repeated header, and keeps serving', async () => {
      const repeated = `PUT ${kv}/ttl HTTP/1.1\r\nHost: localhost\r\nCirclet-TTL: 5\r\nCirclet-TTL: 6\r\nContent-Length: 1\r\n\r\n1`;
      for (const bytes of ['GET / HTTP/1.1\r\nno colon\r\n\r\n', repeated]) {
        const connection = raw(edge.port, bytes);
        await expect.poll(() => connection.text, POLL).toMatch(/^HTTP\/1.1 400 /);
        connection.socket.destroy();
      }
      expect((await at('/healthz/ready')).status).toBe(200);
    });

    it.each([
      [
        'offers HTTP/2',
        'Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk',
        200,
      ],
      ['has 20 kB of headers', `X-A: ${'x'.repeat(20_000)}`, 431],
    ])('the coordinator responds to a request that %s', async (_, headers, status) => {
      const connection = raw(
        edge.port,
        `GET /healthz/live HTTP/1.1\r\nHost: localhost\r\n${headers}\r\n\r\n`,
      );
      await expect.poll(() => connection.text, POLL).toMatch(new RegExp(`^HTTP/1.1 ${status} .*\\{`, 's'));
      connection.socket.destroy();
    });

    it('the coordinator serves pipelined requests in order, and closes a connection that has too many', async () => {
      const key = `/v1/atomic/${runtime}/pipelined HTTP/1.1\r\nHost: [0:0:0:0:0:0:0:1]\r\n`;
      const turn = (value: string) =>
        `PUT ${key}Content-Length: ${value.length}\r\n\r\n${value}GET ${key}\r\n`;
      const values = ['1', '2', '3'.repeat(200_000), '4'];
      const ordered = raw(edge.port, values.map(turn).join(''));
      await expect.poll(() => ordered.text.match(/(?<=\r\n\r\n)\d+/g), POLL).toEqual(values);
      const wait = `GET ${kv}/never?wait=60 HTTP/1.1\r\nHost: localhost\r\n\r\n`;
      ordered.socket.write(wait + turn('5').repeat(512));
      await expect.poll(() => ordered.socket.closed, POLL).toBe(true);
      expect(await (await at(`/v1/atomic/${runtime}/pipelined`)).text()).toBe('4');
    });

    it('the coordinator serves a renewed certificate once its key has arrived, and reports the expiry of the one that it serves', async () => {
      allowLoggedErrors('certificate_unusable');
      const [old, renewed] = [selfSigned(temporaryFolder(), 5), selfSigned(temporaryFolder(), 365)];
      const env = { CIRCLET_TLS_CERT_FILE: old.certFile, CIRCLET_TLS_KEY_FILE: old.keyFile };
      const commandLine = [program ?? '', ...flags, ...entryIn(dist)];
      const secure = await startCoordinator(cluster, `${runtime}-tls`, commandLine, env);
      onTestFinished(() => secure.child.stop(0));
      const daysLeft = async () => {
        const socket = connectTls({ host: '127.0.0.1', port: secure.port, ca: [old.cert, renewed.cert] });
        await once(socket, 'secureConnect');
        const servedMs = Date.parse(socket.getPeerCertificate().valid_to);
        socket.destroy();
        const metrics = await (await fetch(`${secure.metricsUrl}/metrics`)).text();
        const reported = /^circlet_credential_expiry_time.*HTTPS.* (\d+)$/m.exec(metrics)?.[1];
        return [servedMs, 1000 * Number(reported)].map((ms) => Math.round((ms - Date.now()) / 86_400_000));
      };
      await expect.poll(daysLeft, POLL).toEqual([5, 5]);
      writeFileSync(old.certFile, renewed.cert);
      await expect.poll(secure.output, POLL).toContain('certificate_unusable');
      expect(await daysLeft()).toEqual([5, 5]);
      writeFileSync(old.keyFile, renewed.key);
      await expect.poll(daysLeft, POLL).toEqual([365, 365]);
    });

    it('the coordinator closes a silent connection and one whose body never ends, but keeps an older one that is in use', async () => {
      const request = 'GET /healthz/live HTTP/1.1\r\nHost: localhost\r\n\r\n';
      const used = raw(edge.port, request);
      const slow = [
        raw(edge.port, ''),
        raw(edge.port, `PUT ${kv}/slow HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n1`),
      ];
      await expect.poll(() => slow.map(({ socket }) => socket.closed), POLL).toEqual([true, true]);
      used.socket.write(request);
      await expect
        .poll(() => used.text.match(/HTTP\/1.1 \d+/g), POLL)
        .toEqual(['HTTP/1.1 200', 'HTTP/1.1 200']);
      used.socket.destroy();
    });

    it('on SIGTERM the coordinator finishes a write, ends a watch, sends its last spans, and exits with 0 and a clean log', async () => {
      const traceId = Buffer.from(runtime).toString('hex').padStart(32, '0');
      await put(`${kv}/traced`, '1', { traceparent: `00-${traceId}-00000000000000aa-01` });
      const write = raw(
        edge.port,
        `PUT ${kv}/last HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n`,
      );
      await expect.poll(() => write.text, POLL).toContain('HTTP/1.1 100');
      const stream = await openStream(`${edge.url}/v1/watch/kv/${runtime}?key=never`);
      const stopped = edge.child.stop(15_000);
      await expect.poll(async () => (await fetch(`${edge.metricsUrl}/healthz/ready`)).status, POLL).toBe(503);
      write.socket.write('1');
      await stopped;
      expect(write.text).toContain('HTTP/1.1 204');
      await stream.ended;
      expect(stream.events.at(-1)).toMatchObject({ event: 'error', data: { reason: 'shutdown' } });
      expect(edge.child.exitCode).toBe(0);
      expect(traces.trace(traceId).map(({ service, name }) => `${service} ${name}`)).toEqual(
        expect.arrayContaining([
          'circlet-coordinator PUT /v1/kv/{bucket}/{key}',
          'circlet-coordinator write',
        ]),
      );
      const lines = edge.output().trimEnd().split('\n');
      expect(lines.filter((line) => !line.startsWith('{') || /"error"|spans_not_sent/.test(line))).toEqual(
        [],
      );
      expect(lines.at(-1)).toContain('"stopped"');
    });
  });
});

const OLD_BUN = findProgram('bun-1.3.11');

it.skipIf(OLD_BUN === undefined)('a coordinator and a client refuse to run on a Bun before 1.5', () => {
  const client = `(await import('${join(ROOT, 'client/src/index.ts')}')).connect({ url: 'http://127.0.0.1:1' })`;
  for (const args of [[join(dist, COORDINATOR)], ['--no-install', '--eval', client]])
    expect(spawnSync(OLD_BUN ?? '', args, { encoding: 'utf8' })).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('needs Bun 1.5 or later; this is 1.3.11'),
    });
});

describe('the options of the console', () => {
  async function settingsWith(name: string, env: Record<string, string>): Promise<Response> {
    const { child, url } = await startCoordinator(
      cluster,
      name,
      [process.execPath, join(dist, COORDINATOR)],
      env,
    );
    onTestFinished(() => child.stop(15_000));
    return await vi.waitFor(() => fetch(`${url}/console/settings.json`), POLL);
  }

  it('--no-console turns the console off', async () => {
    expect((await settingsWith('without', { CIRCLET_NO_CONSOLE: 'true' })).status).toBe(404);
  });

  it('--jaeger-url reaches the console of a coordinator that offers no development controls', async () => {
    const response = await settingsWith('jaeger', { CIRCLET_JAEGER_URL: 'https://jaeger.example.org/' });
    expect(await response.json()).toMatchObject({
      jaegerUrl: 'https://jaeger.example.org',
      devControls: false,
    });
  });
});
