import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { must } from '@circlet/shared/assert.ts';
import { atExit } from '@circlet/shared/testing/at-exit.ts';
import { Child } from '../../cluster/src/child.ts';
import { findNatsServer } from '../../cluster/src/nats-server.ts';
import { until } from '../../cluster/testing/until.ts';
import { type Container, type Manifest, type Workload, workloadsOf } from './manifests.ts';

const ROOT = join(import.meta.dirname, '../..');
const TRIAL =
  'ip link add br0 type bridge && ip link add v0 type veth && ip -6 address add fd00::1/64 dev br0';
export const CAN_RUN = spawnSync('unshare', ['-rnm', 'sh', '-c', TRIAL]).status === 0;

export interface Family {
  readonly addressOf: (host: number) => string;
  /** Follows an address in `ip address add`. */
  readonly prefix: string;
  /** A command that runs each container's. */
  readonly wrapper: readonly string[];
}

export const ONLY_IPV6: Family = { addressOf: (host) => `fd00::${host}`, prefix: '/64 nodad', wrapper: [] };
export const NO_IPV6: Family = {
  addressOf: (host) => `10.0.0.${host}`,
  prefix: '/24',
  wrapper: ['python3', join(import.meta.dirname, 'without-ipv6.py')],
};

export interface NetworkPod {
  readonly name: string;
  readonly address: string;
  readonly container: Container;
  readonly child: Child;
}

/**
 * Runs the first container of each pod in some manifests as a process, with a network namespace and one address of its
 * own. Only the paths of volumes are changed. A hosts file stands in for DNS, and nothing enforces network policies.
 */
export class PodNetwork implements AsyncDisposable {
  readonly pods: NetworkPod[] = [];
  private readonly manifests: readonly Manifest[];
  private readonly home: string;
  private readonly family: Family;
  private readonly children: Child[] = [];
  /** The command that enters the machine's namespaces, in which the bridge is. */
  private machine: readonly string[] = [];
  private readonly cancelKill = atExit(() => {
    for (const child of this.children) child.signal('SIGKILL');
  });

  constructor(manifests: readonly Manifest[], home: string, family: Family) {
    this.manifests = manifests;
    this.home = home;
    this.family = family;
  }

  /** Starts as many pods of each workload as `replicas` says. */
  async start(replicas: Readonly<Record<string, number>>): Promise<void> {
    const { addressOf, prefix } = this.family;
    const hosts = join(this.home, 'hosts');
    writeFileSync(hosts, '127.0.0.1 localhost\n');
    this.machine = enter(await this.holdNamespaces('machine', ['unshare', '-rnm']));
    shell(this.machine, `mount --bind ${hosts} /etc/hosts && ip link add br0 up type bridge`);
    shell(this.machine, `ip address add ${addressOf(1)}${prefix} dev br0`);
    for (const workload of workloadsOf(this.manifests)) {
      const set = workload.manifest.metadata.name;
      for (let i = 0; i < (replicas[set] ?? 0); i++) {
        const name = `${set}-${i}`;
        const address = addressOf(2 + this.pods.length);
        const names = set === 'coordinator' ? 'circlet circlet-admin' : `${name}.${set}`;
        appendFileSync(hosts, `${address} ${names}\n`);
        const pid = await this.holdNamespaces(`${name}-network`, [...this.machine, 'unshare', '-n']);
        shell(this.machine, `ip link add ${name} up master br0 type veth peer name eth0 netns ${pid}`);
        shell(
          enter(pid),
          `ip link set lo up && ip link set eth0 up && ip address add ${address}${prefix} dev eth0`,
        );
        this.pods.push({ name, address, ...this.startContainer(name, workload, enter(pid)) });
      }
    }
  }

  /** Runs a command on the machine, as the kubelet does its probes. Returns the output. */
  async run(command: readonly string[], env = {}): Promise<string> {
    const [program = '', ...args] = [...this.machine, ...command];
    return (await promisify(execFile)(program, args, { env: { PATH: process.env['PATH'], ...env } })).stdout;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const child of this.children) child.signal('SIGKILL');
    await Promise.all(this.children.map(({ exited }) => exited));
    this.cancelKill();
  }

  /** Returns the pid of a process that keeps new namespaces alive. */
  private async holdNamespaces(name: string, unshare: readonly string[]): Promise<number> {
    const { pid } = this.spawn(name, [...unshare, 'sleep', 'infinity']);
    await until(
      `${name} has its namespaces`,
      async () => readFileSync(`/proc/${pid}/comm`, 'utf8') === 'sleep\n',
    );
    return must(pid, 'the process has started');
  }

  private startContainer(
    name: string,
    { pod }: Workload,
    inside: readonly string[],
  ): Pick<NetworkPod, 'container' | 'child'> {
    const container = must(pod.containers[0], 'a pod has a container');
    const root = join(this.home, name);
    const rooted = (text: string) =>
      text.replaceAll(/(?<![\w./])\/(?:secrets|data|etc\/nats|run\/nats)\b/g, `${root}$&`);
    for (const { name: volume, mountPath } of container.volumeMounts ?? []) {
      const { secret, configMap } = pod.volumes?.find((each) => each.name === volume) ?? {};
      mkdirSync(root + mountPath, { recursive: true });
      for (const [file, text] of Object.entries(this.dataOf('ConfigMap', configMap?.name)))
        writeFileSync(join(root, mountPath, file), rooted(text));
      for (const [file, base64] of Object.entries(this.dataOf('Secret', secret?.secretName)))
        writeFileSync(join(root, mountPath, file), Buffer.from(base64, 'base64'));
    }
    const fields: Readonly<Record<string, string>> = { 'metadata.name': name };
    const settings = [
      ...(container.envFrom ?? []).flatMap(({ configMapRef }) =>
        Object.entries(this.dataOf('ConfigMap', configMapRef?.name)),
      ),
      ...(container.env ?? []).map(
        (each) => [each.name, each.value ?? fields[each.valueFrom?.fieldRef?.fieldPath ?? ''] ?? ''] as const,
      ),
    ];
    const role = container.name;
    const program =
      role === 'nats'
        ? [must(findNatsServer(), 'nats-server')]
        : [process.execPath, join(ROOT, role, `bin/${role}.mjs`)];
    const command = [...inside, ...this.family.wrapper, ...program, ...(container.args ?? []).map(rooted)];
    const env: Record<string, string> = {};
    // As in Kubernetes, a value can refer to an earlier variable.
    for (const [variable, value] of settings)
      env[variable] = rooted(value).replaceAll(
        /\$\((\w+)\)/g,
        (text, earlier: string) => env[earlier] ?? text,
      );
    return { container, child: this.spawn(name, command, env) };
  }

  private dataOf(kind: string, name: string | undefined): Readonly<Record<string, string>> {
    return this.manifests.find((each) => each.kind === kind && each.metadata.name === name)?.data ?? {};
  }

  private spawn(name: string, [command = '', ...args]: readonly string[], env = {}): Child {
    const child = new Child(
      { name, command, args, env, logFile: join(this.home, `${name}.log`) },
      () => undefined,
    );
    this.children.push(child);
    return child;
  }
}

const enter = (pid: number): string[] => [
  'nsenter',
  '-t',
  `${pid}`,
  '-U',
  '-n',
  '-m',
  '--preserve-credentials',
];

function shell([program = '', ...args]: readonly string[], script: string): void {
  execFileSync(program, [...args, 'sh', '-c', script]);
}
