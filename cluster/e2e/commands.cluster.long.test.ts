import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, expect, it } from 'vitest';
import { changeStatus, clientAt, nodes, textAt } from '../testing/client.ts';
import { freePorts } from '../src/free-ports.ts';
import { until, untilSucceeds } from '../testing/until.ts';

const run = promisify(execFile);
const ROOT = resolve(import.meta.dirname, '../..');
const CLUSTER = join(ROOT, 'cluster/bin/cluster.mjs');

let running: ChildProcess[] = [];
let folders: string[] = [];
afterEach(async () => {
  for (const child of running) {
    if (child.exitCode !== null || child.signalCode !== null) continue;
    const gone = new Promise((exit) => child.once('exit', exit));
    child.kill('SIGTERM');
    await gone;
  }
  for (const made of folders) rmSync(made, { recursive: true, force: true });
  running = [];
  folders = [];
});

function folder(): string {
  const made = mkdtempSync(join(tmpdir(), 'circlet-test-'));
  folders.push(made);
  return made;
}

function start(
  command: string,
  args: readonly string[],
  cwd = ROOT,
  env: Readonly<Record<string, string>> = {},
): { child: ChildProcess; output: () => string } {
  let text = '';
  const child = spawn(command, args, {
    cwd,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  child.stdout?.on('data', (chunk: Buffer) => {
    text += chunk.toString();
  });
  child.stderr?.on('data', (chunk: Buffer) => {
    text += chunk.toString();
  });
  running.push(child);
  return { child, output: () => text };
}

interface ClusterFile {
  readonly coordinators: readonly {
    readonly name: string;
    readonly url: string;
    readonly adminUrl: string;
    readonly metricsUrl: string;
    readonly pid: number | null;
  }[];
  readonly storage: readonly {
    readonly name: string;
    readonly pid: number | null;
    readonly dataDir: string;
    readonly metricsUrl: string;
  }[];
  readonly nats: readonly { readonly name: string; readonly url: string; readonly pid: number | null }[];
  readonly replicas: number;
  readonly partitions: number;
}

it('"cluster up" prints ready, writes cluster.json, and updates it when single pods start, stop or are killed', async () => {
  const data = folder();
  const [port = 0] = await freePorts(1);
  const up = start(process.execPath, [
    CLUSTER,
    'up',
    '--data',
    data,
    '--port',
    String(port),
    '--nats',
    '2',
    '--zones',
    '3',
  ]);
  await until('the cluster is ready', () => Promise.resolve(up.output().includes('ready\n')), 60_000);
  const read = () => JSON.parse(readFileSync(join(data, 'cluster.json'), 'utf8')) as ClusterFile;
  const file = read();
  expect(file.coordinators).toHaveLength(1);
  expect(file.storage.map(({ name }) => name)).toEqual(['storage-0', 'storage-1', 'storage-2']);
  expect(file.nats).toHaveLength(2);
  expect(file.replicas).toBe(3);
  expect(file.partitions).toBe(256);
  expect(file.coordinators[0]?.url).toBe(`http://127.0.0.1:${port}`);
  for (const { metricsUrl } of [...file.coordinators, ...file.storage]) {
    expect(await (await fetch(metricsUrl)).text()).toContain('process_resident_memory_bytes');
  }
  for (const { metricsUrl } of file.storage) {
    expect(await (await fetch(metricsUrl)).text()).toMatch(
      /\{circlet_member_state="active",circlet_pod="storage-\d"\} 3/,
    );
  }
  const url = `http://127.0.0.1:${port}`;
  await clientAt(url).put('b', 'k', 'before');

  const control = (verb: string, name: string) =>
    run(process.execPath, [CLUSTER, verb, name, '--data', data]);
  // A second "up" on the same directory would overwrite the files of the first.
  await expect(run(process.execPath, [CLUSTER, 'up', '--data', data])).rejects.toThrow('is already up in');
  for (const [verb, name] of [
    ['kill', 'storage-1'],
    ['stop', 'storage-2'],
  ] as const) {
    await control(verb, name);
    expect(read().storage.find((pod) => pod.name === name)?.pid).toBeNull();
    await expect(control(verb, name)).rejects.toThrow(`${name} is not running`);
    await control('start', name);
    const { pid } = read().storage.find((pod) => pod.name === name) ?? {};
    expect(pid).toBeGreaterThan(0);
  }
  await expect(control('start', 'storage-9')).rejects.toThrow('there is no process named storage-9');
  // A pod that is killed from outside is not restarted, and cluster.json shows it.
  process.kill(read().storage[0]?.pid ?? 0, 'SIGKILL');
  await until('cluster.json shows the pod as stopped', () =>
    Promise.resolve(read().storage[0]?.pid === null),
  );
  await control('start', 'storage-0');
  await untilSucceeds('the value is read from all', () => textAt(url, 'b', 'k', { r: 'all', sloppy: false }));

  const pids = [...read().coordinators, ...read().storage, ...read().nats].map(({ pid }) => pid ?? 0);
  up.child.kill('SIGTERM');
  await until('everything is stopped', () => Promise.resolve(up.child.exitCode !== null));
  expect(up.child.exitCode).toBe(0);
  for (const pid of pids) expect(() => process.kill(pid, 0)).toThrow('ESRCH');
});

it('"cluster add-storage" starts a pod that is not a member, and the next "up" starts it again', async () => {
  const data = folder();
  const [port = 0] = await freePorts(1);
  const args = [CLUSTER, 'up', '--data', data, '--port', String(port)];
  const up = start(process.execPath, args);
  await until('the cluster is ready', () => Promise.resolve(up.output().includes('ready\n')), 60_000);
  const add = (name: string) => run(process.execPath, [CLUSTER, 'add-storage', name, '--data', data]);
  await add('n4');
  await expect(add('n4')).rejects.toThrow('n4 already exists');
  await expect(add('N4')).rejects.toThrow('a name must be at most 63');
  const read = () => JSON.parse(readFileSync(join(data, 'cluster.json'), 'utf8')) as ClusterFile;
  expect(read().storage.find(({ name }) => name === 'n4')?.pid).toBeGreaterThan(0);
  const url = read().coordinators[0]?.url ?? '';
  expect((await nodes(url)).map(({ name }) => name)).not.toContain('n4');
  expect((await fetch(`${url}/v1/changes`)).status).toBe(404);
  expect(await changeStatus(read().coordinators[0]?.adminUrl)).toMatchObject({ epoch: 1, phase: null });
  up.child.kill('SIGTERM');
  await until('everything is stopped', () => Promise.resolve(up.child.exitCode !== null));

  const again = start(process.execPath, args);
  await until('the cluster is ready', () => Promise.resolve(again.output().includes('ready\n')), 60_000);
  expect(read().storage.find(({ name }) => name === 'n4')?.pid).toBeGreaterThan(0);
});

it('"cluster up" restarts a cluster that one of its founders has left', async () => {
  const data = folder();
  const [port = 0] = await freePorts(1);
  const args = [CLUSTER, 'up', '--data', data, '--port', String(port), '--replicas', '2', '--vnodes', '16'];
  const url = `http://127.0.0.1:${port}`;
  const up = start(process.execPath, args);
  await until('the cluster is ready', () => Promise.resolve(up.output().includes('ready\n')), 60_000);
  await clientAt(url).put('b', 'k', 'kept');
  await run(process.execPath, [CLUSTER, 'drain', 'storage-1', '--data', data]);
  up.child.kill('SIGTERM');
  await until('everything is stopped', () => Promise.resolve(up.child.exitCode !== null));

  const again = start(process.execPath, args);
  await until('it is ready again', () => Promise.resolve(again.output().includes('ready\n')), 50_000);
  expect(await textAt(url, 'b', 'k', { r: 2, pr: 2 })).toBe('kept');
  expect((await nodes(url)).map(({ name }) => name)).not.toContain('storage-1');
});

it('"cluster up" names the settings that it ignores, and warns of a cluster too small for a default write', async () => {
  const data = folder();
  const [port = 0] = await freePorts(1);
  const upWith = async (...flags: readonly string[]) => {
    const args = [CLUSTER, 'up', '--data', data, '--port', String(port), '--storage', '1', ...flags];
    const up = start(process.execPath, args, ROOT, { CIRCLET_REPLICA: '5' });
    await until('the cluster is ready', () => Promise.resolve(/^ready$/m.test(up.output())), 60_000);
    const gone = new Promise((exit) => up.child.once('close', exit));
    up.child.kill('SIGTERM');
    await gone;
    return up.output();
  };
  const first = await upWith();
  expect(first).toContain('1 storage node for 3 replicas: the default quorum of 2 cannot be met');
  expect(first).toContain('CIRCLET_REPLICA is ignored');
  expect(await upWith('--replicas', '1')).toContain(`--replicas 1 is ignored: the cluster in ${data} has 3`);
  expect(JSON.parse(readFileSync(join(data, 'cluster.json'), 'utf8'))).toMatchObject({ replicas: 3 });
  const log = (pod: string) => readFileSync(join(data, `logs/${pod}.log`), 'utf8');
  expect(log('storage-0')).toMatch(/"setting":"CIRCLET_REPLICAS".*the cluster has N=3.*setting_ignored/);
  expect(log('storage-0')).toContain('too_few_members');
  for (const pod of ['storage-0', 'coordinator-0'])
    expect(log(pod)).toMatch(/"setting":"CIRCLET_REPLICA".*setting_ignored/);
});

it('"npm start" names a variable that it does not read', async () => {
  const args = [join(ROOT, 'cluster/bin/start.mjs'), '--data', folder(), '--port', '0'];
  const started = start(process.execPath, args, ROOT, { CIRCLET_PORT: '9000', CIRCLET_URL: 'http://x' });
  await until('it serves', () => Promise.resolve(started.output().includes('is serving')));
  expect([...started.output().matchAll(/"setting":"(\w+)"/g)].map(([, name]) => name)).toEqual([
    'CIRCLET_PORT',
  ]);
});

it('the curl lines that "npm start" prints work when pasted', async () => {
  const data = folder();
  const [port = 0] = await freePorts(1);
  const npm = start('npm', ['start', '--silent', '--', '--data', data, '--port', String(port)]);
  await until('the banner is there', () => Promise.resolve(npm.output().includes('curl')), 20_000);
  const lines = npm.output().match(/curl .*/g) ?? [];
  expect(lines).toHaveLength(4);
  const outputs: string[] = [];
  for (const line of lines) outputs.push((await run('sh', ['-c', line])).stdout);
  expect(outputs[0]).toContain('204 No Content');
  expect(outputs[1]).toContain('hello, world');
  expect(outputs[2]).toContain('"storage-0"');
});

it('"npm start" keeps its data across a restart', async () => {
  const data = folder();
  const [port = 0] = await freePorts(1);
  const args = [join(ROOT, 'cluster/bin/start.mjs'), '--data', data, '--port', String(port)];
  const url = `http://127.0.0.1:${port}`;
  const first = start(process.execPath, args);
  await untilSucceeds('it serves', () => clientAt(url).put('demo', 'kept', 'kept'));
  first.child.kill('SIGTERM');
  await until('it stops', () => Promise.resolve(first.child.exitCode === 0));
  start(process.execPath, args);
  await untilSucceeds('it serves again', () => textAt(url, 'demo', 'kept'));
  expect(await textAt(url, 'demo', 'kept')).toBe('kept');
});

it('"npm start" reports a port conflict in one line', async () => {
  const data = folder();
  const [port = 0] = await freePorts(1);
  start(process.execPath, [join(ROOT, 'cluster/bin/start.mjs'), '--data', data, '--port', String(port)]);
  await until(
    'the first serves',
    async () => (await fetch(`http://127.0.0.1:${port}/healthz/ready`)).status === 200,
  );
  const second = run(process.execPath, [
    join(ROOT, 'cluster/bin/start.mjs'),
    '--data',
    folder(),
    '--port',
    String(port),
  ]);
  await expect(second).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/^circlet: port \d+ .* in use: .*\n$/),
  });
});

it('an entry point started on a Node that is too old says so in one line', async () => {
  const old = '/usr/bin/node';
  if (!existsSync(old) || Number((await run(old, ['-v'])).stdout.slice(1).split('.')[0]) >= 24) {
    process.stdout.write('skipped: this machine has no old Node\n');
    return;
  }
  for (const bin of [
    'storage/bin/storage.mjs',
    'coordinator/bin/coordinator.mjs',
    'cluster/bin/cluster.mjs',
    'cluster/bin/start.mjs',
  ]) {
    await expect(run(old, [join(ROOT, bin)])).rejects.toMatchObject({
      stderr: expect.stringMatching(/^[^\n]*needs Node 26[^\n]*\n$/i),
    });
  }
});
