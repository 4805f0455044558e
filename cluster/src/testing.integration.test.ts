import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type ClusterOptions, startCluster, type TestCluster } from './testing.ts';
import { allowLoggedErrors } from '../testing/logged-errors.ts';

const RECONCILERS = new URL('../../examples/reconcilers/', import.meta.url);
const ORIGIN = 'http://localhost:5173';
/** A program that starts a cluster, prints its URL and never stops it. */
const FORGETFUL = `
  const { startCluster } = await import(${JSON.stringify(new URL('./testing.ts', import.meta.url).href)});
  console.log((await startCluster()).url);`;

const put = (url: string, body: string) =>
  fetch(url, { method: 'PUT', body, headers: { 'Content-Type': 'application/json' } });
const text = async (url: string) => (await fetch(url)).text();
const isListening = (url: string) =>
  fetch(url).then(
    () => true,
    () => false,
  );

afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
});

describe('a test cluster', () => {
  let cluster: TestCluster;
  beforeAll(async () => {
    cluster = await startCluster();
  });
  afterAll(() => cluster.stop());

  async function statuses(): Promise<readonly string[]> {
    const response = await fetch(`${cluster.url}/v1/cluster/nodes`);
    return ((await response.json()) as { nodes: { status: string }[] }).nodes.map(({ status }) => status);
  }

  it('a test cluster serves on all three replicas as soon as it has started', async () => {
    expect(cluster.replicas).toEqual(['storage-0', 'storage-1', 'storage-2']);
    expect((await put(`${cluster.url}/v1/kv/b/early?w=3&pw=3`, '1')).status).toBe(204);
  });

  it('a test cluster serves while a replica is stopped, and brings that replica back with its data', async () => {
    const [first, ...others] = cluster.replicas;
    const key = (name: string) => `${cluster.url}/v1/kv/b/${name}`;
    await put(`${key('before')}?w=3`, '"before"');
    await cluster.stopReplica(first);
    expect((await statuses())[0]).not.toBe('alive');
    expect((await put(key('during'), '"during"')).status).toBe(204);
    expect((await fetch(`${key('before')}?r=3`)).status).toBe(503);
    await cluster.startReplica(first);
    await Promise.all(others.map((name) => cluster.stopReplica(name)));
    expect(await text(`${key('before')}?r=1`)).toBe('"before"');
    await Promise.all(cluster.replicas.map((name) => cluster.startReplica(name)));
    expect(await text(key('during'))).toBe('"during"');
    expect((await put(`${key('after')}?w=3&pw=3`, '1')).status).toBe(204);
  });

  it('stopReplica with an unknown name rejects with the names of the replicas', async () => {
    await expect(cluster.stopReplica('nope')).rejects.toThrow(
      'there is no replica "nope": the replicas are storage-0, storage-1, storage-2',
    );
  });

  it("two test clusters with different options run side by side, whatever the caller's timers and NODE_OPTIONS are", async () => {
    vi.stubEnv('NODE_OPTIONS', '--require=./no-such-loader.cjs');
    vi.useFakeTimers();
    const other = await startCluster({ replicaCount: 4, reconcilers: RECONCILERS, corsOrigins: [ORIGIN] });
    vi.useRealTimers();
    {
      await using _ = other;
      expect(other.replicas).toHaveLength(4);
      await put(`${cluster.url}/v1/kv/b/max`, '9');
      await put(`${other.url}/v1/buckets/b`, '{"reconcile":"max-number"}');
      for (const value of ['2', '1']) await put(`${other.url}/v1/kv/b/max`, value);
      const response = await fetch(`${other.url}/v1/kv/b/max`, { headers: { Origin: ORIGIN } });
      expect(await response.text()).toBe('2');
      expect(response.headers.get('Access-Control-Allow-Origin')).toBe(ORIGIN);
    }
    expect(await isListening(other.url)).toBe(false);
    expect(await isListening(cluster.url)).toBe(true);
    await other.stop();
    await expect(other.startReplica('storage-0')).rejects.toThrow('the cluster has been stopped');
  });
});

it.each([
  [{ replicas: 5 }, 'startCluster has no option "replicas"'],
  [{ replicaCount: 2 }, 'replicaCount must be a whole number from 3 to 16, not 2'],
  [{ corsOrigins: ORIGIN }, 'corsOrigins must be an array'],
  [{ corsOrigins: ['localhost'] }, 'corsOrigins: '],
  [{ reconcilers: '/no/such/directory' }, '/no/such/directory'],
])('startCluster(%j) rejects with the cause', async (options, message) => {
  await expect(startCluster(options as ClusterOptions)).rejects.toThrow(message);
});

it('startCluster rejects when a reconciler is refused', async () => {
  allowLoggedErrors('reconciler_refused');
  const reconcilers = mkdtempSync(join(tmpdir(), 'circlet-reconcilers-'));
  onTestFinished(() => rmSync(reconcilers, { recursive: true }));
  writeFileSync(join(reconcilers, 'broken.ts'), 'export default {');
  await expect(startCluster({ reconcilers })).rejects.toThrow('the reconciler "broken" was refused');
});

it('a program that forgets to stop its cluster ends, prints nothing else, and takes the cluster with it', async () => {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [
    '--input-type=module',
    '-e',
    FORGETFUL,
  ]);
  expect(stdout + stderr).toMatch(/^http:\/\/127\.0\.0\.1:\d+\n$/);
  await expect.poll(() => isListening(stdout.trim()), { timeout: 20_000 }).toBe(false);
});

it('a cluster ends when the process that started it is killed', async () => {
  const parent = spawn(process.execPath, [
    '--input-type=module',
    '-e',
    `${FORGETFUL} process.stdin.resume();`,
  ]);
  onTestFinished(() => void parent.kill('SIGKILL'));
  const url = String((await once(parent.stdout, 'data'))[0]).trim();
  expect(await isListening(url)).toBe(true);
  parent.kill('SIGKILL');
  await expect.poll(() => isListening(url), { timeout: 20_000 }).toBe(false);
});
