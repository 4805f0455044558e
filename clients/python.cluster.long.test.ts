import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import tls from 'node:tls';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { listen } from '@circlet/cluster/testing/fault-proxy.ts';
import { JAEGER, startJaeger } from '@circlet/cluster/testing/jaeger.ts';
import { startLocalCluster } from '@circlet/cluster/testing/local-cluster.ts';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { startCluster } from 'circlet/testing';
import { afterAll, beforeAll, expect, it, onTestFailed, vi } from 'vitest';
import { PYTHON_SOURCES, run } from './testing/install.ts';

const folder = mkdtempSync(join(tmpdir(), 'circlet-python-'));
const python = join(folder, 'bin/python');
afterAll(() => rmSync(folder, { recursive: true }));

beforeAll(async () => {
  await run(folder, ['python3', '-m', 'venv', '.']);
  const pinned = ['-c', 'testing/requirements.txt', '-r', 'testing/requirements-servers.txt'];
  await run(PYTHON_SOURCES, [python, '-m', 'pip', 'install', '--quiet', '--no-compile', ...pinned, '.']);
});

it('the Python package has the licence and no pytest plugin, and circlet.testing needs no pytest', async () => {
  const program = `
import circlet.testing
from importlib.metadata import distribution
assert not distribution("circlet").entry_points
print(distribution("circlet").read_text("licenses/LICENSE"), end="")`;
  const licence = readFileSync(join(import.meta.dirname, '../LICENSE'), 'utf8');
  expect(await run(folder, [python, '-c', program])).toBe(licence);
});

const COUNTING_APP = `
from circlet import Circlet

keys = Circlet().atomic("counts")
keys.set("locked", 0)

def app(environ, start_response):
    keys.increment("incremented")
    with keys.lock("lock"):
        keys.set("locked", keys.get("locked") + 1)
        counts = keys.get_many(["incremented", "locked"])
    start_response("200 OK", [])
    return [" ".join(map(str, counts.values())).encode()]
`;

it('a Python client that gunicorn preloads counts and locks over HTTPS in gevent workers', async () => {
  await using stack = new AsyncDisposableStack();
  const cluster = stack.use(await startCluster());
  const certificate = selfSigned(folder);
  const front = tls.createServer(certificate, (outer) => {
    const inner = net.connect(Number(new URL(cluster.url).port), '127.0.0.1');
    outer.on('error', () => inner.destroy()).pipe(inner);
    inner.on('error', () => outer.destroy()).pipe(outer);
  });
  stack.defer(() => void front.close());
  const env = {
    CIRCLET_URL: (await listen(front)).replace('http', 'https'),
    NODE_EXTRA_CA_CERTS: certificate.certFile,
    HOME: folder,
  };
  writeFileSync(join(folder, 'counting.py'), COUNTING_APP);
  const address = `127.0.0.1:${(await freePorts(1)).join()}`;
  const args = `-m gunicorn -k gevent --preload -w 2 -b ${address} counting:app`.split(' ');
  const gunicorn = spawn(python, args, { cwd: folder, env, stdio: ['ignore', 'ignore', 'pipe'] });
  const log = text(gunicorn.stderr);
  onTestFailed(async () => void process.stderr.write(await log));
  stack.defer(async () => {
    gunicorn.kill('SIGINT');
    await log;
  });
  const visit = async () => (await fetch(`http://${address}`)).text();
  expect(await vi.waitFor(visit, { timeout: 60_000 })).toBe('1 1');
  expect(await Promise.all(Array.from({ length: 20 }, visit))).toContain('21 21');
});

const TRACED_PROGRAM = `
import asyncio, json
from opentelemetry.sdk.trace import TracerProvider
from circlet import AsyncCirclet, Circlet

with TracerProvider().get_tracer("shop").start_as_current_span("checkout") as span:
    Circlet().atomic("stock").increment("tea")
    asyncio.run(AsyncCirclet().atomic("stock").get("tea"))
print(json.dumps({"traceID": f"{span.context.trace_id:032x}", "spanID": f"{span.context.span_id:016x}"}))
`;

it.skipIf(JAEGER === undefined)(
  "Jaeger shows a coordinator's spans as children of a Python caller's",
  async () => {
    await using stack = new AsyncDisposableStack();
    const jaeger = stack.adopt(await startJaeger(), (started) => started.stop());
    const env = {
      ...jaeger.env,
      OTEL_TRACES_SAMPLER: 'parentbased_always_off',
      OTEL_BSP_SCHEDULE_DELAY: '100',
    };
    const cluster = stack.adopt(await startLocalCluster({ storage: 3, vnodes: 16, env }), (started) =>
      started.down(),
    );
    const output = await run(folder, [python, '-c', TRACED_PROGRAM], { CIRCLET_URL: cluster.urls.join() });
    const caller = JSON.parse(output) as { traceID: string; spanID: string };
    const child = expect.objectContaining({ references: [{ refType: 'CHILD_OF', ...caller }] });
    const children = async () =>
      (await jaeger.spansOf(caller.traceID)).filter((span) => child.asymmetricMatch(span));
    await expect.poll(async () => (await children()).length, { timeout: 30_000 }).toBeGreaterThanOrEqual(2);
  },
);
