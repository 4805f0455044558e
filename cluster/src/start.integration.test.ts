import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import type { TraceDetail, TraceSpan } from '@circlet/shared/api/dev.ts';
import { RELEASE } from '@circlet/shared/testing/releases.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ReceivedTraces } from '../testing/received-traces.ts';
import { exportTo, startReceiver } from '../testing/trace-receiver.ts';

const START = join(import.meta.dirname, '../bin/start.mjs');
const run = promisify(execFile);

it('a development cluster with --memory writes no file, and its banner shows how to get rid of siblings', async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'circlet-dev-'));
  const child = spawn(process.execPath, ['--no-experimental-sqlite', START, '--memory', '--port', '0'], {
    cwd,
  });
  onTestFinished(() => {
    child.kill('SIGKILL');
    rmSync(cwd, { recursive: true });
  });
  const banner = String((await once(child.stdout, 'data'))[0]);
  expect(banner).toMatch(/\(version \d+\.\d+\.\d+/);
  expect(banner).toMatch(/data in memory.*siblings.*reconcile=lww.*loopback only/s);
  expect(banner).toMatch(/The console is at http:\/\/127\.0\.0\.1:\d+\/console\n/);
  const [put = '', get = '', , setLww = ''] = banner.match(/curl .*/g) ?? [];
  const paste = async (...lines: string[]) => (await run('sh', ['-c', lines.join('\n')])).stdout;
  expect(await paste(put, put.replace('hello, world', 'again'), get)).toMatch(/200 OK.*again$/s);
  const [putOrdinary = '', getOrdinary = ''] = [put, get].map((line) => line.replace('/atomic/', '/kv/'));
  expect(await paste(putOrdinary, putOrdinary, getOrdinary)).toContain('300 Multiple Choices');
  expect(await paste(setLww, putOrdinary.replace('hello, world', 'last'), getOrdinary)).toMatch(
    /200 OK.*\r\n\r\nlast$/s,
  );
  child.kill('SIGTERM');
  expect(await once(child, 'exit')).toEqual([0, null]);
  expect(readdirSync(cwd)).toEqual([]);
});

async function putThrough(flags: readonly string[], env: object) {
  const child = spawn(process.execPath, [START, '--memory', '--port', '0', ...flags], {
    env: { ...process.env, ...env },
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const url = /http:\S+/.exec(String((await once(child.stdout, 'data'))[0]))?.[0];
  let later = '';
  child.stdout.on('data', (chunk) => (later += String(chunk)));
  const response = await fetch(`${url}/v1/kv/carts/ada`, { method: 'PUT', body: 'tea' });
  return { url, traceId: response.headers.get('circlet-trace-id') ?? '', printed: () => later };
}

it("the console of a development cluster has a request's hops, and only --traces sends them to a collector", async () => {
  const received = new ReceivedTraces();
  const receiver = await startReceiver(received);
  onTestFinished(() => receiver.close());
  const [local, exporting] = await Promise.all([
    putThrough([], exportTo(receiver)),
    putThrough(['--traces'], exportTo(receiver)),
  ]);
  const hopsOf = (spans: readonly TraceSpan[]) => [
    ...new Set(spans.map(({ kind, name }) => `${kind} ${name.split(' ')[0]}`).toSorted()),
  ];
  await expect
    .poll(() => hopsOf(received.trace(exporting.traceId)), { timeout: 20_000 })
    .toContain('server PUT');
  // The third copy's spans end after the response.
  await vi.waitFor(async () => {
    const response = await fetch(`${local.url}/dev/traces/${local.traceId}`, {
      headers: { 'circlet-dev': '1' },
    });
    const { spans } = (await response.json()) as TraceDetail;
    expect(hopsOf(spans)).toContain('client commit');
    expect(hopsOf(received.trace(exporting.traceId))).toEqual(hopsOf(spans));
  }, 10_000);
  expect(received.trace(local.traceId)).toEqual([]);
}, 60_000);

it.each([
  [['--traces'], { OTEL_TRACES_EXPORTER: 'otlp' }, 200],
  [[], { OTEL_TRACES_SAMPLER: 'xray' }, 200],
  [[], { OTEL_TRACES_EXPORTER: 'none' }, 404],
  [[], { OTEL_SDK_DISABLED: 'true' }, 404],
])("with %j and %j, the console's request for a trace gets %i", async (flags, env, status) => {
  const { url, traceId } = await putThrough(flags, env);
  const response = await fetch(`${url}/dev/traces/${traceId}`, { headers: { 'circlet-dev': '1' } });
  expect(response.status).toBe(status);
});

it('with --traces, the exporters "otlp,console" print a span and show it in the console', async () => {
  const { url, traceId, printed } = await putThrough(['--traces'], { OTEL_TRACES_EXPORTER: 'otlp,console' });
  await expect.poll(printed, { timeout: 15_000 }).toContain(traceId);
  const response = await fetch(`${url}/dev/traces/${traceId}`, { headers: { 'circlet-dev': '1' } });
  expect(response.status).toBe(200);
}, 30_000);

it('a development cluster refuses --data together with --memory', async () => {
  await expect(run(process.execPath, [START, '--memory', '--data', 'd'])).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/'--memory' cannot be used with option '--data/),
  });
});

it('a development cluster refuses a --host that is no IP address', async () => {
  await expect(run(process.execPath, [START, '--memory', '--host', 'all'])).rejects.toThrow(
    'expected an IP address',
  );
});

it('a development cluster serves a released backup without its secrets, and restores over no data', async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'circlet-dev-'));
  const args = [
    START,
    '--port',
    '0',
    '--restore',
    join(import.meta.dirname, '../../storage/testing/backups', RELEASE.format6),
  ];
  const child = spawn(process.execPath, args, { cwd, env: { ...process.env, CIRCLET_LOG_LEVEL: 'silent' } });
  onTestFinished(() => {
    child.kill('SIGKILL');
    rmSync(cwd, { recursive: true, maxRetries: 5 });
  });
  const [url] = /http:\/\/[\d.:]+/.exec(String((await once(child.stdout, 'data'))[0])) ?? [];
  expect(await (await fetch(`${url}/v1/atomic/shop/counter`)).text()).toBe('7');
  await expect(run(process.execPath, args, { cwd })).rejects.toThrow("already has a cluster's data");
});

it('a development cluster names a reconciler that keeps it from starting, and a signal then ends it quietly', async () => {
  const cwd = temporaryFolder();
  writeFileSync(join(cwd, 'stuck.mjs'), 'await new Promise(() => {});');
  const start = (...flags: string[]) => {
    const child = spawn(process.execPath, [START, '--port', '0', ...flags], { cwd });
    onTestFinished(() => void child.kill('SIGKILL'));
    return child;
  };
  const child = start('--reconcilers', '.');
  const stderr = text(child.stderr);
  expect(String((await once(child.stdout, 'data'))[0])).toMatch(/"stuck".*reconciler_still_loading/);
  child.kill('SIGTERM');
  expect(await once(child, 'exit')).toEqual([0, null]);
  expect(await stderr).toBe('');
  const again = start();
  expect(String((await once(again.stdout, 'data'))[0])).toContain('Circlet is serving');
  again.kill('SIGTERM');
  await once(again, 'exit');
});
