import { randomUUID } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import tls from 'node:tls';
import { type Fault, FaultProxy, listen } from '@circlet/cluster/testing/fault-proxy.ts';
import { clusterForFile } from '@circlet/cluster/testing/fixtures.ts';
import { Relay } from '@circlet/cluster/testing/relay.ts';
import { TRIES_ALL } from '@circlet/shared/testing/cases.ts';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { connect } from 'circlet/client';
import { startCluster } from 'circlet/testing';
import { afterAll, describe, expect, it, vi } from 'vitest';
import { testRecipes } from '../examples/recipes/testing/crash-tests.ts';
import { pythonRecipes, testPythonJobs } from '../examples/recipes/testing/python.ts';
import { CAPABILITIES } from './testing/capabilities.ts';
import { type Driver, start } from './testing/driver.ts';
import { installDrivers } from './testing/drivers.ts';
import {
  GO_PROGRAMS,
  GO_SOURCES,
  PYTHON,
  PYTHON_SOURCES,
  run,
  WITH_RACE_DETECTOR,
} from './testing/install.ts';
import { CROWDS, LISTED_KEYS, SCENARIOS, type Stage } from './testing/scenarios.ts';

vi.setConfig({ maxConcurrency: 24 });

const CIRCLET_BIN = join(import.meta.dirname, '../bin/circlet.mjs');
const DRIVERS = await installDrivers();
const [cluster, broken] = await Promise.all([clusterForFile(), startCluster({ replicaCount: 5 })]);
afterAll(() => broken.stop());
const direct = connect({ url: cluster.url });
await Promise.all([
  direct.bucket('listed').setMany(LISTED_KEYS.map((key) => [key, 0] as const)),
  ...broken.replicas.slice(2).map((name) => broken.stopReplica(name)),
]);
const folder = mkdtempSync(join(tmpdir(), 'circlet-clients-'));
afterAll(() => rmSync(folder, { recursive: true }));
const certificate = selfSigned(folder);

async function stageFor(driver: Driver, stack: AsyncDisposableStack): Promise<Stage> {
  const newProxy = async (): Promise<FaultProxy> => stack.use(await FaultProxy.start(cluster.url));
  const proxy = await newProxy();
  proxy.relay = (chunks) => chunks;
  const newRelay = async (): Promise<Relay> => stack.use(await Relay.start(proxy.url));
  const bucket = randomUUID();
  const begin: Stage['begin'] = (op, given) =>
    start(driver, { op, client: bucket, urls: [proxy.url], token: 'secret', bucket, key: 'k', ...given });
  const call: Stage['call'] = (op, given) => begin(op, given).done;
  stack.defer(async () => void (await call('close')));
  // Python and Go keep trying until the deadline. JavaScript stops after six attempts, which a deadline would race.
  const inVain = driver === DRIVERS.JavaScript ? {} : { deadline: 6 };
  return { call, begin, proxy, newProxy, newRelay, direct, bucket, brokenUrl: broken.url, inVain };
}

/** Returns an https URL that leads to the proxy. */
async function withTls(proxy: FaultProxy, stack: AsyncDisposableStack): Promise<string> {
  const server = tls.createServer(certificate, (outer) => {
    const inner = net.connect(Number(new URL(proxy.url).port), '127.0.0.1');
    outer
      .on('error', () => inner.destroy())
      .pipe(inner)
      .on('error', () => outer.destroy())
      .pipe(outer);
  });
  stack.defer(() => void server.close());
  return (await listen(server)).replace('http', 'https');
}

it.concurrent('the Python client passes its own tests', async () => {
  expect(await run(PYTHON_SOURCES, [PYTHON, 'testing/test_runtime.py'], { CIRCLET_URL: cluster.url })).toBe(
    '',
  );
});

function testEachClient(scenarios: typeof SCENARIOS): void {
  it.concurrent.each(
    Object.entries(scenarios).flatMap(([title, scenario]) =>
      Object.entries(DRIVERS).map(([name, driver]) => [name, title, driver, scenario] as const),
    ),
  )('%s: %s', async (_name, _title, driver, expectScenario) => {
    await using stack = new AsyncDisposableStack();
    await expectScenario(await stageFor(driver, stack));
  });
}

testEachClient(SCENARIOS);

it.concurrent.each(['Python', 'asyncio', 'Go'] as const)(
  '%s: a private CA is trusted only if it is named',
  async (name) => {
    await using stack = new AsyncDisposableStack();
    const { call, begin, proxy } = await stageFor(DRIVERS[name], stack);
    const given = { urls: [await withTls(proxy, stack)], atomic: true, value: 1 };
    await expect(call('increment', { ...given, client: 'without CA', deadline: 1 })).rejects.toMatchObject({
      code: 'unreachable',
      unknown: false,
    });
    expect(await call('increment', { ...given, ca: certificate.certFile })).toBe(1);
    const lock = begin('lock', { atomic: true, key: 'lock', ttl: 9 });
    await vi.waitFor(() => expect(proxy.sent('PUT')).not.toEqual([]), { timeout: 40_000 });
    // Python would fall back on httpx if its own connections for renewals failed.
    expect(proxy.sent('PUT')[0]?.headers.accept === undefined).toBe(name !== 'Go');
    await Promise.all([call('unlock'), lock.done]);
  },
);

it.concurrent.each([
  ['python.md', join(PYTHON_SOURCES, 'example.py'), [PYTHON, '-P', join(PYTHON_SOURCES, 'example.py')]],
  ['go.md', join(GO_SOURCES, 'example/main.go'), [join(GO_PROGRAMS, 'example')]],
])('the example of %s runs twice with the variables of the CLI', async (page, file, command) => {
  const source = readFileSync(file, 'utf8');
  expect(readFileSync(join(import.meta.dirname, '../docs/reference', page), 'utf8')).toContain(source);
  await using stack = new AsyncDisposableStack();
  const proxy = stack.use(await FaultProxy.start(stack.use(await startCluster()).url));
  proxy.relay = (chunks) => chunks;
  const url = await withTls(proxy, stack);
  const tokenFile = join(folder, randomUUID());
  writeFileSync(tokenFile, 'from-file\n');
  const env = {
    CIRCLET_URL: `${url}/, ${url}`,
    NODE_EXTRA_CA_CERTS: certificate.certFile,
    CIRCLET_TOKEN: 'from-variable',
  };
  for (const [visits, CIRCLET_TOKEN_FILE, token] of [
    [1, '', 'from-variable'],
    [2, tokenFile, 'from-file'],
  ] as const) {
    const output = await run(folder, command, { ...env, CIRCLET_TOKEN_FILE });
    expect(output.replace(/token \d+/, 'token N')).toBe(`Basel\n${visits}\nfencing token N\nada\nset ada\n`);
    expect(proxy.seen.at(-1)?.headers.authorization).toBe(`Bearer ${token}`);
  }
});

it.concurrent('the Go client passes its own tests and examples, without a data race', async () => {
  expect(
    await run(GO_SOURCES, ['go', 'test', '-count=1', '-vet=off', '.', './circlettest'], {
      ...WITH_RACE_DETECTOR,
      CIRCLET_BIN,
    }),
  ).toMatch(/^ok.*\nok/);
});

it.concurrent('the first test of go.md passes in a new module, with circlet on the PATH', async () => {
  const page = readFileSync(join(import.meta.dirname, '../docs/reference/go.md'), 'utf8');
  const [commands = '', test = ''] = page.match(/(?<=^```\w+\n).*?(?=^```$)/gms) ?? [];
  const module = mkdtempSync(join(folder, 'go-'));
  writeFileSync(join(module, 'stock_test.go'), test);
  symlinkSync(CIRCLET_BIN, join(module, 'circlet'));
  const script = `${commands.replace('/path/to/circlet/clients/go', GO_SOURCES)}go test`;
  const env = { ...WITH_RACE_DETECTOR, PATH: `${module}:${process.env['PATH']}`, CIRCLET_BIN: '' };
  expect(await run(module, ['sh', '-ec', script], env)).toMatch(/^PASS\nok/);
});

const { heavy = [], light = [] } = Object.groupBy(Object.entries(CAPABILITIES), ([title]) =>
  title.includes('hundreds of keys') ? 'heavy' : 'light',
);

describe('the rows of the table in clients.md', () => {
  testEachClient(Object.fromEntries(light));
});

// Beside twenty other scenarios, these overload the cluster, and a client then rightly repeats each write alone.
describe('the rows for hundreds of keys', () => {
  testEachClient(Object.fromEntries(heavy));
});

describe('many waiters', () => {
  testEachClient(CROWDS);

  it.concurrent.each(['Python', 'asyncio', 'Go'] as const)(
    '%s: a burst of calls for a lock sends its first tries together',
    async (name) => {
      await using stack = new AsyncDisposableStack();
      const { call, proxy } = await stageFor(DRIVERS[name], stack);
      const contenders = new Set<unknown>();
      const allAsked = Promise.withResolvers<Fault>();
      proxy.fault = ({ headers }) => {
        if (contenders.add(headers['idempotency-key']).size === 20) allAsked.resolve((forward) => forward());
        return allAsked.promise;
      };
      const tokens = await Promise.all(Array.from({ length: 20 }, () => call('turn', { atomic: true })));
      expect(new Set(tokens).size).toBe(20);
    },
  );
});

describe('the Python recipes', () => {
  testRecipes(pythonRecipes(), cluster.url, TRIES_ALL);
  testPythonJobs(cluster.url);
});
