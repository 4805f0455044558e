import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import {
  chmodSync,
  chownSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { createServer } from 'node:https';
import { join } from 'node:path';
import { newSecrets } from '@circlet/shared/io/secrets.ts';
import { selfSigned } from '@circlet/shared/testing/certificate.ts';
import { clientAt, textOf } from '@circlet/cluster/testing/client.ts';
import { freePorts } from '@circlet/cluster/free-ports.ts';
import { findNatsServer } from '@circlet/cluster/nats-server.ts';
import { until, untilSucceeds } from '@circlet/cluster/testing/until.ts';
import { exportTo, startReceiver } from '@circlet/cluster/testing/trace-receiver.ts';
import { ReceivedTraces } from '@circlet/cluster/testing/received-traces.ts';
import { must } from '@circlet/shared/assert.ts';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { manifestsIn, workloadsOf } from '../testing/manifests.ts';
import { expectConsoleAt } from '../../console/testing/served.ts';
import { createFiles } from '../../cli/src/kubernetes/files.ts';
import { newSecretFiles } from '../../cli/src/kubernetes/secrets.ts';
import { renderedFile } from '../kustomize/render.ts';
import { baseOfThisMachine, buildImage, ROLES } from '../testing/images.ts';
import { networkNamespace } from '../testing/network-namespace.ts';
import { NewUser } from '../../tools/testing/new-user.ts';

/** The most that an image may add to its base, in MB. */
const OWN_MB_MAX = 70;
const IMAGES = [...ROLES, 'dev'];
/** Podman's default limits may exceed what this machine allows. Kubernetes sets neither limit. */
const LIMITS = ['--ulimit', 'nofile=4096:4096', '--ulimit', 'nproc=4096:4096'];
const MEMBERS = ['storage-0', 'storage-1', 'storage-2'];

const TOOLS = ['buildah', 'podman', 'runc'];
const missing = TOOLS.filter((tool) => spawnSync(tool, ['--version']).status !== 0);
const why =
  missing.length > 0
    ? `as these are not installed: ${missing.join(', ')}`
    : process.getuid?.() === 0
      ? ''
      : 'as the tests do not run as root';
if (why !== '') process.stderr.write(`SKIPPED: the images are neither built nor run here, ${why}\n`);

/** The base image is built from this machine's files, so the tests need npm's registry but no image registry. */
describe.skipIf(why !== '')('the images', () => {
  const scratch = mkdtempSync(join(tmpdir(), 'circlet-images-'));
  const storeBy = (driver: string) => [
    `--storage-driver=${driver}`,
    `--root=${join(scratch, driver)}`,
    `--runroot=${join(scratch, `${driver}-run`)}`,
  ];
  // Without overlayfs, every layer and container is a full copy, which takes a minute longer.
  const store = storeBy(
    spawnSync('buildah', [...storeBy('overlay'), 'info']).status === 0 ? 'overlay' : 'vfs',
  );
  const run = (tool: string, ...args: readonly string[]) =>
    execFileSync(tool, [...store, ...args], { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] }).trim();
  const sizes = new Map<string, number>();
  const running = new Map<string, ChildProcess>();
  const others: ChildProcess[] = [];

  beforeAll(() => {
    const buildah = (...args: readonly string[]) => run('buildah', ...args);
    const base = baseOfThisMachine(join(scratch, 'base'), buildah);
    const checkout = join(import.meta.dirname, '../..');
    for (const role of IMAGES) buildImage(buildah, { checkout, base, role, name: role });
    for (const image of [base, ...IMAGES])
      sizes.set(image, Number(run('podman', 'image', 'inspect', '--format', '{{.Size}}', image)) / 1e6);
    process.stdout.write(
      `images: ${[...sizes].map(([name, mb]) => `${name} ${mb.toFixed(0)} MB`).join(', ')}\n`,
    );
  }, 400_000);

  afterAll(async () => {
    for (const child of [...running.values(), ...others]) {
      child.kill('SIGTERM');
      if (child.exitCode === null) await once(child, 'exit');
    }
    // Containers hold mounts in the scratch directory, so remove them first.
    run('podman', 'rm', '--all', '--force');
    rmSync(scratch, { recursive: true, force: true });
  }, 300_000);

  it.each(ROLES)('%s is small, labelled, and starts without a shell or root', (role) => {
    const [base = 0] = sizes.values();
    expect((sizes.get(role) ?? 0) - base).toBeLessThan(OWN_MB_MAX);
    const [{ Config: config }] = JSON.parse(run('podman', 'image', 'inspect', role)) as [
      { Config: { User: string; Entrypoint: readonly string[]; Labels: Readonly<Record<string, string>> } },
    ];
    expect(config.User).toBe('10001:10001');
    expect([config.Entrypoint[0], ...config.Entrypoint.slice(-3)]).toEqual([
      'node',
      '--import',
      '/app/otel/register.mjs',
      `/app/${role}/bin/${role}.mjs`,
    ]);
    expect(config.Labels).toMatchObject({ 'org.opencontainers.image.title': `Circlet ${role}` });
  });

  it('the dev image serves on a published port without a network, and keeps its data in a volume', async () => {
    using network = await networkNamespace();
    const user = new NewUser();
    const podman = `${network.enter} podman ${store.join(' ')} --cgroup-manager cgroupfs --runtime runc`;
    const sh = async (command: string) => (await user.run(command, scratch)).stdout.trim();
    const curl = (args: string) =>
      sh(`${network.enter} curl -fsS --noproxy '*' ${args} http://127.0.0.1:8080/v1/kv/demo/hello`);
    const options = `--rm --name dev --read-only ${LIMITS.join(' ')} -p 127.0.0.1:8080:8080 -v circlet:/data`;
    const start = (args = '') => user.start(`exec ${podman} run ${options} dev ${args}`, scratch, /Ctrl-C/);
    try {
      const first = await start();
      expect(first.output()).toContain('open to whoever reaches it');
      await curl('-X PUT -d hi');
      expect(await curl("-H 'Host: circlet:8080'")).toBe('hi');
      await expect(curl("-H 'Host: other.test'")).rejects.toThrow('403');
      await first.interrupt();

      const second = await start();
      expect(await sh(`${podman} exec dev circlet get demo hello`)).toBe('hi');
      await second.interrupt();

      await start('--memory');
      await expect(curl('')).rejects.toThrow('404');
    } finally {
      await user.leave();
    }
  });

  it('the storage image starts a node on rocksdb, and has the notices of that library', async () => {
    using network = await networkNamespace();
    const user = new NewUser();
    const volume = join(scratch, 'rocksdb');
    mkdirSync(volume);
    chownSync(volume, 10_001, 10_001);
    writeFileSync(join(volume, 'secrets'), newSecrets());
    const podman = `${network.enter} podman ${store.join(' ')} --cgroup-manager cgroupfs --runtime runc`;
    const options = `--rm --read-only --network host ${LIMITS.join(' ')} -v ${volume}:/data`;
    const node = '--engine rocksdb --name r0 --initial-members r0,r1,r2 --data-dir /data/r0';
    try {
      await user.start(`exec ${network.enter} ${findNatsServer()} --addr 127.0.0.1`, scratch, /ready/);
      await user.start(
        `exec ${podman} run ${options} storage ${node} --secrets-file /data/secrets --insecure-dev`,
        scratch,
        /"started"/,
      );
      expect(existsSync(join(volume, 'r0/store.rocksdb/CURRENT'))).toBe(true);
      const read = `-p "fs.readFileSync('THIRD-PARTY-NOTICES.txt', 'utf8')"`;
      const { stdout } = await user.run(
        `${podman} run ${options} --entrypoint node storage ${read}`,
        scratch,
      );
      expect(stdout).toMatch(/^commander .*^@harperfast\/rocksdb-js .*^Zstandard$/ms);
    } finally {
      await user.leave();
    }
  });

  it('run a cluster with the settings of the dev overlay', async () => {
    const manifests = manifestsIn(readFileSync(renderedFile('dev'), 'utf8'));
    const [nats = 0, monitor = 0, route = 0, http = 0, admin = 0, api = 0, ...metrics] = await freePorts(11);
    const data = (key: string) =>
      must(manifests.find((each) => each.kind === 'ConfigMap' && each.data?.[key])?.data, key);
    const secrets = join(scratch, 'secrets');
    createFiles(secrets, newSecretFiles([]), () => true);
    const grants = [{ buckets: ['*'], may: ['read', 'write', 'admin'] }];
    writeFileSync(
      join(secrets, 'access.json'),
      JSON.stringify({ tokens: [{ name: 'test', sha256: hash('sha256', 'token', 'hex'), grants }] }),
    );
    // Kubernetes makes Secrets readable by the pod's user.
    for (const name of ['cluster', 'access.json', 'storage.seed', 'coordinator.seed'])
      chmodSync(join(secrets, name), 0o444);

    // One NATS server, with the container's directory layout so that nats.conf finds keys.conf.
    const etc = join(scratch, 'etc/nats');
    for (const each of [etc, join(scratch, 'secrets/nats')]) mkdirSync(each, { recursive: true });
    copyFileSync(join(secrets, 'nats-keys.conf'), join(scratch, 'secrets/nats/keys.conf'));
    const config = must(data('nats.conf')['nats.conf'], 'nats.conf')
      .replace('0.0.0.0:4222', `127.0.0.1:${nats}`)
      .replace('0.0.0.0:8222', `127.0.0.1:${monitor}`)
      .replace('0.0.0.0:6222', `127.0.0.1:${route}`)
      .replace(/^pid_file.*$/m, '');
    const files = { ...data('tls.conf'), ...data('routes.conf'), 'nats.conf': config };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(etc, name), text);
    others.push(
      spawn(must(findNatsServer(), 'nats-server'), ['-c', join(etc, 'nats.conf')], {
        env: { SERVER_NAME: 'nats-0@zone-a' },
        stdio: 'ignore',
      }),
    );

    // A mock of the Kubernetes API, which lets the preStop hook read only its StatefulSet.
    const account = join(scratch, 'account');
    mkdirSync(account);
    for (const name of ['token', 'namespace']) writeFileSync(join(account, name), name);
    const kubernetes = createServer(selfSigned(account), ({ url }, response) =>
      response.writeHead(url?.includes('/statefulsets/') ? 200 : 403).end('{"spec": {"replicas": 3}}'),
    );
    kubernetes.listen(api, '127.0.0.1');
    onTestFinished(() => void kubernetes.close());
    const preStop = (name: string) => {
      const [storage] = workloadsOf(manifests).filter(({ manifest }) => manifest.metadata.name === 'storage');
      const command = must(storage?.pod.containers[0]?.lifecycle?.preStop?.exec?.command, 'a hook');
      return once(
        spawn('podman', [...store, '--cgroup-manager', 'cgroupfs', 'exec', name, ...command], {
          stdio: 'ignore',
        }),
        'exit',
      );
    };

    const traces = new ReceivedTraces();
    const receiver = await startReceiver(traces);
    const start = (
      role: (typeof ROLES)[number],
      name: string,
      more: Readonly<Record<string, number | string>>,
    ) => {
      const { pod } = must(
        workloadsOf(manifests).find(({ manifest }) => manifest.metadata.name === role),
        role,
      );
      const [container] = pod.containers;
      const own = (container?.env ?? []).map(
        ({ name: variable, value, valueFrom }) =>
          `${variable}=${value ?? (valueFrom?.fieldRef?.fieldPath === 'metadata.name' ? name : '')}`,
      );
      const changed = {
        CIRCLET_NATS_SERVERS: `nats://127.0.0.1:${nats}`,
        KUBERNETES_SERVICE_HOST: '127.0.0.1',
        KUBERNETES_SERVICE_PORT: api,
        ...exportTo(receiver),
        ...more,
      };
      const env = [
        ...Object.entries(data('CIRCLET_CLUSTER')).map((pair) => pair.join('=')),
        ...own,
        ...Object.entries(changed).map((pair) => pair.join('=')),
      ];
      const volume = join(scratch, name);
      mkdirSync(volume, { recursive: true });
      chownSync(volume, 10_001, 10_001);
      const mounts = [
        // Hides the base image's shell, to prove that nothing needs it.
        '/dev/null:/bin/sh:ro',
        `${account}:/var/run/secrets/kubernetes.io/serviceaccount:ro`,
        `${volume}:/data`,
        `${join(secrets, 'cluster')}:/secrets/cluster/secrets:ro`,
        `${join(secrets, 'access.json')}:/secrets/access/access.json:ro`,
        `${join(secrets, `${role}.seed`)}:/secrets/nats/seed:ro`,
      ];
      const restricted = [
        '--read-only',
        '--cap-drop',
        'all',
        '--security-opt',
        'no-new-privileges',
        '--tmpfs',
        '/tmp',
      ];
      const child = spawn(
        'podman',
        [
          ...store,
          '--cgroup-manager',
          'cgroupfs',
          '--runtime',
          'runc',
          'run',
          '--rm',
          '--name',
          name,
          '--network',
          'host',
          ...LIMITS,
          ...restricted,
          ...env.flatMap((pair) => ['--env', pair]),
          ...mounts.flatMap((mount) => ['--volume', mount]),
          role,
        ],
        { stdio: ['ignore', 'ignore', 'inherit'] },
      );
      running.set(name, child);
    };
    for (const [i, name] of MEMBERS.entries())
      start('storage', name, { CIRCLET_METRICS_PORT: metrics[i] ?? 0 });
    start('coordinator', 'coordinator-0', {
      CIRCLET_PORT: http,
      CIRCLET_ADMIN_LISTEN: `127.0.0.1:${admin}`,
      CIRCLET_METRICS_PORT: metrics[3] ?? 0,
    });

    const url = `http://127.0.0.1:${http}`;
    const client = clientAt(url, 'token');
    await untilSucceeds('a write is accepted', () => client.put('b', 'k', 'v'));
    await expect(clientAt(url).get('b', 'k')).rejects.toMatchObject({ code: 'unauthorized' });
    await expectConsoleAt(url);

    // The trace runs from the client's request to a commit, through both images.
    await until('the trace has arrived', () =>
      Promise.resolve(traces.all().some((spans) => spans.some(({ name }) => name === 'commit'))),
    );
    receiver.close();

    // A pod is evicted and restarted.
    const first = must(running.get('storage-0'), 'storage-0');
    expect(await preStop('storage-0')).toEqual([0, null]);
    execFileSync('podman', [...store, 'kill', '--signal', 'TERM', 'storage-0']);
    if (first.exitCode === null) await once(first, 'exit');
    expect(first.exitCode).toBe(0);
    start('storage', 'storage-0', { CIRCLET_METRICS_PORT: metrics[0] ?? 0 });
    const readAll = async () => textOf(await client.get('b', 'k', { r: 3 }));
    await untilSucceeds('all three replicas have the value', readAll);

    // A pod is added by a scale-up and removed by a scale-down.
    start('storage', 'storage-3', { CIRCLET_METRICS_PORT: metrics[4] ?? 0 });
    const isMember = async () => (await client.nodes()).some(({ name }) => name === 'storage-3');
    await until('storage-3 has joined', isMember, 60_000);
    const ended = once(must(running.get('storage-3'), 'storage-3'), 'exit');
    await preStop('storage-3');
    expect(await ended).toEqual([0, null]);
    await until('storage-3 has left', async () => !(await isMember()));
    expect(await readAll()).toBe('v');
  }, 180_000);
});
