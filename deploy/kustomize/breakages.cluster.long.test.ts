import { once } from 'node:events';
import { globSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { allowLoggedErrors } from '@circlet/cluster/testing/logged-errors.ts';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Breakage, BREAKAGES, type Signs } from '../testing/breakages.ts';
import { PROMTOOL, WatchedCluster } from '../testing/watched-cluster.ts';

if (PROMTOOL === undefined) process.stderr.write('SKIPPED: the breakages, as promtool is not installed\n');

/** A coordinator visits the NATS servers every 30 s. */
const PATIENCE = { timeout: 70_000, interval: 1_000 };
const KEY = '/v1/kv/shop/tea';

// At this speed one late visit raises the alarm, where it otherwise takes seven in a row.
allowLoggedErrors('nats_server_lost');

type Mend = () => unknown;
/** Returns the remedy if the breakage raises a lasting alarm. */
type Break = (cluster: WatchedCluster) => Promise<Mend | void>;

/** Calls `act` ten times a second, until the test ends or the returned function is called. */
function repeat(act: () => Promise<unknown>): () => void {
  // The client's failures are the point, and the coordinator's view of them is what the tests check.
  const timer = setInterval(() => void act().catch(String), 100);
  const stop = () => clearInterval(timer);
  onTestFinished(stop);
  return stop;
}

/** Starts an application, and returns once the coordinator knows it. */
async function application(cluster: WatchedCluster) {
  const state = { isTrusting: true };
  for (let i = 0; i < 10; i++) await cluster.get(KEY, 'application');
  repeat(() => cluster.get(KEY, 'application', state.isTrusting));
  await untilWindowsPass(2);
  return state;
}

/** Nothing shows that a coordinator has judged its clients, which it does every 3 s here. */
const untilWindowsPass = (windows: number) => delay(windows * 3_000);

/** Starts a server that responds with this status to everything, and returns its URL. */
async function failingServer(status: number): Promise<string> {
  const server = createServer((_, response) => response.writeHead(status).end());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function restartWith(
  { local }: WatchedCluster,
  role: 'storage' | 'coordinator',
  env: Record<string, string>,
) {
  const { envOfRole = { storage: {}, coordinator: {} } } = local.layout.shape;
  return local.restart({ envOfRole: { ...envOfRole, [role]: { ...envOfRole[role], ...env } } });
}

const kill = async ({ local }: WatchedCluster, ...names: string[]) =>
  void (await Promise.all(names.map((name) => local.supervisor.kill(name))));
const start = ({ local }: WatchedCluster, ...names: string[]) =>
  Promise.all(names.map((name) => local.supervisor.start(name)));
const pathIn = ({ local }: WatchedCluster, name: string) => join(local.layout.shape.dataDir, name);

const BREAKS: Record<Breakage, Break> = {
  'a storage node dies': (cluster) => kill(cluster, 'storage-2'),
  'storage is scaled below N': async (cluster) => {
    allowLoggedErrors('drain_refused');
    process.kill(cluster.local.pid('storage-2'), 'SIGUSR2');
    await expect.poll(() => cluster.circlet('wait', '--for', '1s'), PATIENCE).toMatchObject({ code: 6 });
    return async () => {
      await cluster.local.supervisor.stop('storage-2');
      await start(cluster, 'storage-2');
    };
  },
  'a new volume is not accepted': async (cluster) => {
    allowLoggedErrors('disk_not_in_topology');
    await kill(cluster, 'storage-1', 'storage-2');
    rmSync(pathIn(cluster, 'storage-2'), { recursive: true });
    const ready = start(cluster, 'storage-2');
    return () => Promise.all([ready, start(cluster, 'storage-1')]);
  },
  "a volume's files are deleted": async (cluster) => {
    allowLoggedErrors('store_missing');
    rmSync(pathIn(cluster, 'storage-2'), { recursive: true });
    await cluster.circlet('put', 'shop', 'tea', 'green');
  },
  'a coordinator dies': (cluster) => kill(cluster, 'coordinator-1'),
  'all coordinators die': (cluster) => kill(cluster, 'coordinator-0', 'coordinator-1'),
  'two NATS servers die': async (cluster) => {
    await kill(cluster, 'nats-1', 'nats-2');
    return () => start(cluster, 'nats-1', 'nats-2');
  },
  'all NATS servers die': (cluster) => kill(cluster, 'nats-0', 'nats-1', 'nats-2'),
  'NATS loses its routes': async ({ local }) => {
    local.supervisor.partition();
    return () => local.supervisor.heal();
  },
  "the application's token is revoked": async (cluster) => {
    allowLoggedErrors('clients_refused');
    await application(cluster);
    cluster.accept('operator');
    return () => cluster.accept('operator', 'application');
  },
  'the application distrusts the certificate': async (cluster) => {
    allowLoggedErrors('clients_refused');
    const state = await application(cluster);
    // The coordinator that takes over has never served the application.
    await cluster.local.supervisor.stop('coordinator-0');
    state.isTrusting = false;
    await start(cluster, 'coordinator-0');
    return () => void (state.isTrusting = true);
  },
  "the coordinators' certificate runs out": (cluster) => cluster.shorten('https'),
  "the NATS servers' certificate runs out": (cluster) => cluster.shorten('nats'),
  "the NATS clients' certificate runs out": (cluster) => cluster.shorten('nats-client'),
  'the identity provider fails': async (cluster) => {
    await restartWith(cluster, 'coordinator', { CIRCLET_OIDC_ISSUER: await failingServer(503) });
    const jwt = ['{"alg":"RS256"}', '{}', 'signature'].map((part) => Buffer.from(part).toString('base64url'));
    await cluster.get(KEY, jwt.join('.'));
  },
  'the backup volume cannot be written': async (cluster) => {
    allowLoggedErrors('backup_failed');
    rmSync(pathIn(cluster, 'backups'), { recursive: true, force: true });
    writeFileSync(pathIn(cluster, 'backups'), '');
    expect(await cluster.circlet('backup', '--all')).toMatchObject({ code: 1 });
  },
  'S3 refuses the nodes': async (cluster) => {
    allowLoggedErrors('backup_failed');
    await restartWith(cluster, 'storage', {
      CIRCLET_BACKUP_URL: 's3://backups/shop',
      AWS_ENDPOINT_URL_S3: await failingServer(403),
      AWS_ACCESS_KEY_ID: 'revoked',
      AWS_SECRET_ACCESS_KEY: 'revoked',
      no_proxy: '127.0.0.1',
    });
  },
  'the backup job stops running': async (cluster) => {
    expect(await cluster.circlet('backup', '--all')).toMatchObject({ code: 0 });
    const begun = new Date(Date.now() - 37 * 3_600_000).toISOString();
    for (const file of globSync(pathIn(cluster, 'backups/*/backup.json')))
      writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), begun }));
    await cluster.local.restart({});
  },
};

describe.runIf(PROMTOOL)('status, the console and an alert', () => {
  it.each(Object.keys(BREAKAGES) as Breakage[])('show that %s', async (breakage) => {
    const { shown, alert }: Signs = BREAKAGES[breakage];
    const signs = typeof shown === 'string' ? { status: /^UN +storage-0/m, console: /^Serving / } : shown;
    const cluster = await WatchedCluster.start();
    const healthy = await cluster.scrape();
    await expect
      .poll(async () => cluster.fires(alert, healthy, await cluster.scrape()), PATIENCE)
      .toBe(false);

    const mend = await BREAKS[breakage](cluster);
    await expect.poll(() => cluster.console(), PATIENCE).toMatch(signs.console);
    await expect.poll(async () => (await cluster.circlet('status')).output, PATIENCE).toMatch(signs.status);
    await expect.poll(async () => cluster.fires(alert, healthy, await cluster.scrape()), PATIENCE).toBe(true);
    if (mend === undefined) return;

    await mend();
    await expect.poll(() => cluster.console(), PATIENCE).toMatch(/^Serving Every node is up\./);
    await expect.poll(() => cluster.circlet('status'), PATIENCE).toMatchObject({ code: 0 });
    const mended = await cluster.scrape();
    for (const each of new Set([alert, 'CircletAlarm'])) {
      expect(each).toEqual(each);
      expect(await cluster.fires(each, healthy, mended)).toBe(false);
    }
  });
});

it('a port scanner, probes and a stray client raise no alarm, and a frozen coordinator blames no node', async () => {
  const cluster = await WatchedCluster.start();
  const { port } = cluster.local.layout.shape;
  for (const localAddress of ['127.0.0.2', '127.0.0.3'])
    for (const bytes of ['', 'GET / HTTP/1.0\r\n\r\n'])
      repeat(() => once(connect({ host: '127.0.0.1', port, localAddress }).end(bytes).resume(), 'close'));
  repeat(() => cluster.get('/healthz/ready', 'none'));
  repeat(() => cluster.get(KEY, 'stray'));
  await untilWindowsPass(2);
  process.kill(cluster.local.pid('coordinator-1'), 'SIGSTOP');
  await delay(15_000);
  process.kill(cluster.local.pid('coordinator-1'), 'SIGCONT');
  await untilWindowsPass(3);
  const { output } = await cluster.circlet('status');
  expect(output).toContain('unauthorized');
  expect(output).not.toMatch(/clients_refused|stopped answering|cannot be written/);
});
