import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { must } from '@circlet/shared/assert.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { NATS_SERVERS } from '../../cli/src/kubernetes/secrets.ts';
import { savedSecrets } from '../../cli/testing/overlay.ts';
import { Child } from '../../cluster/src/child.ts';
import { freePorts } from '../../cluster/src/free-ports.ts';
import { findNatsServer } from '../../cluster/src/nats-server.ts';
import { until } from '../../cluster/testing/until.ts';

/** Runs a command in a mount namespace with its own hosts file, so that the names in the certificates mean loopback. */
const WITH_HOSTS = ['-rm', 'sh', '-c', 'mount --bind "$0" /etc/hosts && exec "$@"'];
export const CAN_RUN = spawnSync('unshare', [...WITH_HOSTS, '/dev/null', 'true']).status === 0;
const ROOT = join(import.meta.dirname, '../..');

export interface Pod {
  readonly name: string;
  readonly role: 'nats' | 'storage' | 'coordinator';
  readonly port: number;
  readonly routePort: number;
  readonly monitorPort: number;
  child?: Child;
  /** The files whose change makes Kubernetes replace the pod, as they were at its start. */
  hashed?: string;
}

/** The pods of an overlay as processes on loopback. Each has its own copy of the files, as if it had mounted them. */
export class OverlayProcesses implements AsyncDisposable {
  readonly pods: Pod[] = [];
  private readonly overlay: string;
  private readonly home: string;
  /** Ctrl-C does not reach the pods, which have their own process groups. */
  private readonly cancelKill = atExit(() => {
    for (const { child } of this.pods) child?.signal('SIGKILL');
  });

  constructor(overlay: string, home: string) {
    this.overlay = overlay;
    this.home = home;
    writeFileSync(join(home, 'hosts'), `127.0.0.1 localhost ${NATS_SERVERS.join(' ')}\n`);
  }

  async start(): Promise<void> {
    const ports = [...(await freePorts(24))];
    for (const [role, count] of [
      ['nats', 3],
      ['storage', 3],
      ['coordinator', 2],
    ] as const)
      for (let i = 0; i < count; i++) {
        const [port = 0, routePort = 0, monitorPort = 0] = ports.splice(0, 3);
        this.pods.push({ name: `${role}-${i}`, role, port, routePort, monitorPort });
      }
    await Promise.all(this.of('nats').map((pod) => this.update(pod)));
    await Promise.all(this.pods.slice(3).map((pod) => this.update(pod)));
  }

  of(role: Pod['role']): Pod[] {
    return this.pods.filter((pod) => pod.role === role);
  }

  log({ name }: Pod): string {
    return readFileSync(join(this.home, `${name}.log`), 'utf8');
  }

  async monitor({ monitorPort }: Pod, path: string): Promise<string> {
    const response = await fetch(`http://127.0.0.1:${monitorPort}/${path}`);
    if (!response.ok) throw new Error(await response.text());
    return await response.text();
  }

  /** Gives one pod the overlay's files, by a restart or a reload. Resolves once it serves with them. */
  async update(pod: Pod, mustRestart = false): Promise<void> {
    const hashed =
      pod.role === 'nats' ? JSON.stringify(this.natsFiles(pod)) : this.secret(`${pod.role}.seed`);
    if (mustRestart || hashed !== pod.hashed) {
      await pod.child?.stop(20_000);
      this.mount(pod);
      pod.hashed = hashed;
      pod.child = this.spawn(pod);
    } else await this.reload(pod);
    await until(`${pod.name} serves`, async () => {
      if (pod.role !== 'nats') return await this.monitor(pod, 'healthz/ready').then(() => true);
      return new Set((await this.monitor(pod, 'routez')).match(/"remote_id": *"\w+"/g)).size === 2;
    }).catch((cause: unknown) => {
      throw new Error(this.log(pod).slice(-2_000), { cause });
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.pods.map(async ({ child }) => await child?.stop(0)));
    this.cancelKill();
  }

  private async reload(pod: Pod): Promise<void> {
    const from = this.log(pod).length;
    const changed = this.mount(pod);
    const logs = (text: string) =>
      until(`${pod.name} logs ${text}`, async () => this.log(pod).includes(text, from));
    if (pod.role === 'nats' && changed.length > 0) {
      pod.child?.signal('SIGHUP');
      await logs('Reloaded server configuration');
    }
    if (changed.includes('access.json')) await logs('access_changed');
    if (changed.includes('circlet-https.crt')) await logs('certificate_changed');
  }

  private secret(name: string): string {
    return must(savedSecrets(this.overlay)[name], name);
  }

  /** The overlay's configuration, with only its addresses and paths changed. */
  private natsFiles({ name, port, routePort, monitorPort }: Pod): Record<string, string> {
    const files: Record<string, string> = {
      'secrets/nats/keys.conf': this.secret('nats-keys.conf').replaceAll(
        /(?<=nats-(\d)\.nats:)6222/g,
        (_, i) => `${this.pods[i]?.routePort}`,
      ),
    };
    for (const file of [
      'base/nats/nats.conf',
      'components/nats-tls/tls.conf',
      'components/nats-tls/routes.conf',
    ]) {
      const path = join(this.overlay, 'upstream/kustomize', file);
      if (!existsSync(path)) continue;
      files[`etc/nats/${file.split('/').at(-1)}`] = readFileSync(path, 'utf8')
        .replace('0.0.0.0:4222', `127.0.0.1:${port}`)
        .replace('0.0.0.0:6222', `127.0.0.1:${routePort}`)
        .replace('0.0.0.0:8222', `127.0.0.1:${monitorPort}`)
        .replace('/run/nats', join(this.home, name))
        .replaceAll('/secrets/tls/tls', '/secrets/tls/circlet-nats-tls')
        .replaceAll('/secrets/tls', join(this.home, name));
    }
    return files;
  }

  /** Returns the files that changed. */
  private mount(pod: Pod): string[] {
    const isNats = pod.role === 'nats';
    const names = isNats
      ? ['ca.crt', 'circlet-nats-tls.crt', 'circlet-nats-tls.key']
      : Object.values(filesOf(pod));
    const files = {
      ...Object.fromEntries(names.map((name) => [name, this.secret(name)])),
      ...(isNats && this.natsFiles(pod)),
    };
    return Object.entries(files).flatMap(([name, text]) => {
      const path = join(this.home, pod.name, name);
      if (existsSync(path) && readFileSync(path, 'utf8') === text) return [];
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(`${path}.new`, text);
      renameSync(`${path}.new`, path);
      return [name];
    });
  }

  private spawn(pod: Pod): Child {
    const { name, role } = pod;
    const own = (path: string) => join(this.home, name, path);
    const node = [process.execPath, join(ROOT, role, `bin/${role}.mjs`)];
    const command = {
      nats: [must(findNatsServer(), 'nats-server'), '-c', own('etc/nats/nats.conf')],
      storage: [
        ...node,
        '--data-dir',
        own('data'),
        '--vnodes',
        '16',
        '--initial-members',
        'storage-0,storage-1,storage-2',
      ],
      coordinator: [...node, '--port', `${pod.port}`, '--admin-listen', `127.0.0.1:${pod.routePort}`],
    }[role];
    const env = {
      ...Object.fromEntries(
        Object.entries(filesOf(pod)).map(([option, file]) => [`CIRCLET_${option}_FILE`, own(file)]),
      ),
      POD_NAME: name,
      SERVER_NAME: `${name}@`,
      CIRCLET_NAME: name,
      CIRCLET_METRICS_PORT: `${pod.monitorPort}`,
      CIRCLET_NATS_SERVERS: this.of('nats')
        .map((each) => `nats://${each.name}.nats:${each.port}`)
        .join(),
    };
    const args = [...WITH_HOSTS, join(this.home, 'hosts'), ...command];
    return new Child(
      { name, command: 'unshare', args, env, logFile: join(this.home, `${name}.log`) },
      () => undefined,
    );
  }
}

function filesOf({ role }: Pod): Record<string, string> {
  return {
    SECRETS: 'cluster',
    NATS_NKEY: `${role}.seed`,
    NATS_CA: 'ca.crt',
    NATS_CERT: 'circlet-nats-client-tls.crt',
    NATS_KEY: 'circlet-nats-client-tls.key',
    ...(role === 'coordinator' && {
      ACCESS: 'access.json',
      TLS_CERT: 'circlet-https.crt',
      TLS_KEY: 'circlet-https.key',
    }),
  };
}
