import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { HealthReport } from '@circlet/otel/health-server.ts';
import { newSecrets } from '@circlet/shared/adapters/secrets.ts';
import { NODE_NAME } from '@circlet/shared/causality/dot.ts';
import type { Role } from '@circlet/shared/host/machine.ts';
import { Child, type ChildSpec } from './child.ts';
import { type Founded, foundedAt, jsonAt } from './founded.ts';
import { freePorts } from './free-ports.ts';
import {
  type CoordinatorPlan,
  initialMembers,
  type Layout,
  natsUrls,
  type StoragePlan,
  storagePlan,
  writeAdded,
} from './layout.ts';
import { natsConfig } from './nats-server.ts';

/**
 * Starts and stops the processes of a local cluster, and keeps `cluster.json` true. It restarts nothing: a pod that
 * dies stays dead until somebody says `start`, because what the tests want to see is the cluster without it.
 */
const ROOT = resolve(dirname(fileURLToPath(import.meta.url)), '../..');
const CLUSTER_ID = 'local';
const STOP_WITHIN_MS = 15_000;
const READY_WITHIN_MS = 60_000;
/** Coordinators ask a missing pod five times a second. One that is frozen or cut off does not hold up a start for longer. */
const USABLE_WITHIN_MS = 2_000;
const POLL_MS = 25;

/** A command named a pod that is not there, or that is in the wrong state for it. */
export class CommandRefused extends Error {
  override name = 'CommandRefused';
}

export class Supervisor {
  /** As it was when it came up. Undefined before, and where the coordinators want a token. */
  founded: Founded | undefined;
  private readonly layout: Layout;
  private readonly specs: Map<string, ChildSpec>;
  private readonly added: StoragePlan[];
  private readonly children = new Map<string, Child>();

  constructor(layout: Layout, natsServer: string) {
    this.layout = layout;
    this.added = [...layout.added];
    this.specs = new Map(specsOf(layout, natsServer).map((spec) => [spec.name, spec]));
  }

  get clusterFile(): string {
    return join(this.layout.shape.dataDir, 'cluster.json');
  }

  /** Starts everything and waits until every pod is ready. Throws with the end of a log when one gives up. */
  async up(): Promise<void> {
    const { dataDir } = this.layout.shape;
    mkdirSync(join(dataDir, 'logs'), { recursive: true });
    writeIfMissing(this.layout.secretsFile, newSecrets());
    this.configureNats(false);
    for (const name of this.specs.keys()) this.launch(name);
    await Promise.all([...this.specs.keys()].map((name) => this.ready(name)));
    if (!(await this.usable(this.storageNames, READY_WITHIN_MS)))
      throw new Error(`the coordinators did not reach every storage pod in ${READY_WITHIN_MS / 1000} s`);
    this.founded = await this.askCoordinators();
    this.writeClusterFile();
  }

  /** Starts a pod that is dead on its old data; settles when it is ready again. */
  async start(name: string): Promise<void> {
    this.known(name);
    if (this.isRunning(name)) throw new CommandRefused(`${name} is running already`);
    this.launch(name);
    await this.ready(name);
    await this.usable(this.storageNames.includes(name) ? [name] : [], USABLE_WITHIN_MS);
    this.writeClusterFile();
  }

  async stop(name: string): Promise<void> {
    await this.running(name).stop(STOP_WITHIN_MS);
  }

  async kill(name: string): Promise<void> {
    const child = this.running(name);
    child.signal('SIGKILL');
    await child.exited;
  }

  /** The pod leaves the cluster and ends by itself. */
  async drain(name: string): Promise<void> {
    if (![...this.layout.storage, ...this.added].some((of) => of.name === name))
      throw new CommandRefused(`${name} is no storage pod, and only those hold what others need`);
    const child = this.running(name);
    child.signal('SIGUSR2');
    await child.exited;
    if (child.exitCode !== 0) throw new CommandRefused(`${name} ended before it had left: start it again`);
  }

  /** The newest backup of a dead pod becomes its disk, where it has none. It is there when the pod is started. */
  async restore(name: string): Promise<void> {
    const { command, args, env } = this.known(name);
    if (this.isRunning(name))
      throw new CommandRefused(`${name} is running: a backup is restored to a dead pod`);
    if (env['CIRCLET_BACKUP_DIR'] === undefined) throw new CommandRefused(`${name} is no storage pod`);
    const restored = promisify(execFile)(command, [...args, 'restore', env['CIRCLET_BACKUP_DIR']], {
      env: { ...process.env, ...env },
    });
    await restored.catch((error: unknown) => {
      const { stderr } = error as { readonly stderr?: string };
      throw new CommandRefused(stderr?.trim() || String(error));
    });
  }

  /** A pod with an empty disk, in the zone of the first one. Settles when it runs: it serves when it is asked to join. */
  async addStorage(name: string): Promise<void> {
    if (!NODE_NAME.test(name))
      throw new CommandRefused(`a name has lower-case letters, digits and dashes, 63 at most, not "${name}"`);
    const { shape, storage } = this.layout;
    // A folder of that name is a disk that is not empty, or none of a pod.
    if (this.specs.has(name) || existsSync(join(shape.dataDir, name)))
      throw new CommandRefused(`there is a ${name} already`);
    const [metricsPort = 0] = await freePorts(1);
    const plan = storagePlan(shape.dataDir, { name, zone: storage[0]?.zone ?? 'zone-0' }, metricsPort);
    this.specs.set(name, addedSpec(this.layout, plan));
    this.added.push(plan);
    writeAdded(shape.dataDir, this.added);
    await this.start(name);
  }

  /** A partition: NATS servers lose each other, and with them the pods of different sides. */
  part(): void {
    this.configureNats(true);
  }

  /** The sides find each other again. */
  heal(): void {
    this.configureNats(false);
  }

  /** Coordinators first, so that no request loses its replicas; the bus last. */
  async down(): Promise<void> {
    const { coordinators, storage, nats } = this.layout;
    for (const group of [coordinators, [...storage, ...this.added], nats]) {
      await Promise.all(group.map(async ({ name }) => this.children.get(name)?.stop(STOP_WITHIN_MS)));
    }
  }

  /** For the last resort: nothing that we started survives us. */
  killAll(): void {
    for (const child of this.children.values()) child.signal('SIGKILL');
  }

  /** Throws when it is not running. */
  pidOf(name: string): number {
    const { pid } = this.running(name);
    if (pid === undefined) throw new CommandRefused(`${name} did not start`);
    return pid;
  }

  /** Of everything that is running. */
  pids(): readonly number[] {
    return [...this.children.values()].flatMap(({ hasExited, pid }) =>
      hasExited || pid === undefined ? [] : [pid],
    );
  }

  /** One that is running reads it at once. */
  private configureNats(isParted: boolean): void {
    const { nats } = this.layout;
    const ports = nats.map((each) => each.ports);
    for (const { name, configFile, ports: own } of nats) {
      writeFileSync(configFile, natsConfig(name, own, ports, isParted, this.layout.shape.natsAuthorization));
      this.children.get(name)?.signal('SIGHUP');
    }
  }

  private launch(name: string): void {
    const child = new Child(this.known(name), () => {
      if (this.children.get(name) === child) this.writeClusterFile();
    });
    this.children.set(name, child);
  }

  private async ready(name: string): Promise<void> {
    const child = this.running(name);
    const deadline = Date.now() + READY_WITHIN_MS;
    while (!(await this.serves(name))) {
      if (child.hasExited) throw new Error(`${name} ended before it was ready:\n${tail(child.spec.logFile)}`);
      if (Date.now() > deadline)
        throw new Error(`${name} was not ready in ${READY_WITHIN_MS / 1000} s:\n${tail(child.spec.logFile)}`);
      await new Promise((wake) => setTimeout(wake, POLL_MS));
    }
  }

  private get storageNames(): readonly string[] {
    return [...this.layout.storage, ...this.added].map(({ name }) => name);
  }

  /** A storage pod is ready a moment before the coordinators know. False when they do not all know of these in time. */
  private async usable(names: readonly string[], withinMs: number): Promise<boolean> {
    const deadline = Date.now() + withinMs;
    const uses = async ({ name, metricsPort }: CoordinatorPlan) => {
      if (!this.isRunning(name)) return true;
      const url = `http://127.0.0.1:${metricsPort}/healthz/ready`;
      const report = await jsonAt<HealthReport>(url, 'any');
      return (
        report !== undefined && !names.some((pod) => this.isRunning(pod) && report.unusable?.includes(pod))
      );
    };
    while (names.length > 0 && !(await Promise.all(this.layout.coordinators.map(uses))).every(Boolean)) {
      if (Date.now() > deadline) return false;
      await new Promise((wake) => setTimeout(wake, POLL_MS));
    }
    return true;
  }

  /** A storage pod that is no member is never ready, and need only be alive. */
  private async serves(name: string): Promise<boolean> {
    const { storage, coordinators } = this.layout;
    const pod = [...storage, ...this.added, ...coordinators].find((each) => each.name === name);
    if (pod === undefined) return true;
    const health = `http://127.0.0.1:${pod.metricsPort}/healthz`;
    if (await answersOk(`${health}/ready`)) return true;
    const mayBeNone = this.added.some((each) => each.name === name) || (await this.hasLeft(name));
    return mayBeNone && (await answersOk(`${health}/live`));
  }

  /** Whether the cluster has gone on without one of its founders. One whose disk is lost is named all the same. */
  private async hasLeft(name: string): Promise<boolean> {
    if (!this.layout.storage.some((each) => each.name === name)) return false;
    const founded = await this.askCoordinators();
    return founded !== undefined && !founded.members.some((member) => member.name === name);
  }

  private async askCoordinators(): Promise<Founded | undefined> {
    const told = await Promise.all(this.layout.coordinators.map(({ port }) => foundedAt(port)));
    return told.find((each) => each !== undefined);
  }

  private known(name: string): ChildSpec {
    const spec = this.specs.get(name);
    if (spec !== undefined) return spec;
    throw new CommandRefused(`there is no ${name}; there are ${[...this.specs.keys()].join(', ')}`);
  }

  private isRunning(name: string): boolean {
    return this.children.get(name)?.hasExited === false;
  }

  private running(name: string): Child {
    this.known(name);
    const child = this.children.get(name);
    if (child === undefined || child.hasExited) throw new CommandRefused(`${name} is not running`);
    return child;
  }

  private pid(name: string): number | null {
    return this.isRunning(name) ? (this.children.get(name)?.pid ?? null) : null;
  }

  /** Written whole and renamed: a reader never sees half of it. A dead pod's pid is null. */
  private writeClusterFile(): void {
    const { shape, coordinators, storage, nats } = this.layout;
    const content = {
      coordinators: coordinators.map(({ name, port, adminPort, metricsPort }) => ({
        name,
        url: `http://127.0.0.1:${port}`,
        adminUrl: `http://127.0.0.1:${adminPort}`,
        metricsUrl: `http://127.0.0.1:${metricsPort}/metrics`,
        pid: this.pid(name),
      })),
      storage: [...storage, ...this.added].map(({ name, dataDir, metricsPort }) => ({
        name,
        pid: this.pid(name),
        dataDir,
        metricsUrl: `http://127.0.0.1:${metricsPort}/metrics`,
      })),
      nats: nats.map(({ name, ports }) => ({
        name,
        url: `nats://127.0.0.1:${ports.client}`,
        pid: this.pid(name),
      })),
      replicas: (this.founded ?? shape).replicas,
      partitions: (this.founded ?? shape).vnodes,
    };
    const temporary = `${this.clusterFile}.new`;
    writeFileSync(temporary, `${JSON.stringify(content, null, 2)}\n`);
    renameSync(temporary, this.clusterFile);
  }
}

function specsOf(layout: Layout, natsServer: string): readonly ChildSpec[] {
  return [
    ...layout.nats.map(({ name, configFile }) => ({
      name,
      command: natsServer,
      args: ['-c', configFile],
      // A core is more than this server needs. With several, the idle threads of Go's scheduler look for work that is not
      // there: 37 µs of CPU for a put instead of 26 (npm run bench).
      env: { GOMAXPROCS: '1' },
      logFile: logFileOf(layout, name),
    })),
    ...layout.storage.map((plan) => storageSpec(layout, plan, initialMembers(layout))),
    ...layout.added.map((plan) => addedSpec(layout, plan)),
    ...layout.coordinators.map(({ name, port, adminPort, metricsPort }) =>
      podSpec(layout, 'coordinator', name, {
        CIRCLET_PORT: String(port),
        CIRCLET_ADMIN_LISTEN: `127.0.0.1:${adminPort}`,
        CIRCLET_METRICS_PORT: String(metricsPort),
        ...(layout.shape.reconcilers === undefined ? {} : { CIRCLET_RECONCILERS: layout.shape.reconcilers }),
      }),
    ),
  ];
}

function addedSpec(layout: Layout, plan: StoragePlan): ChildSpec {
  return storageSpec(layout, plan, '');
}

/** One that is told no initial members founds nothing. */
function storageSpec(
  layout: Layout,
  { name, zone, dataDir, metricsPort }: StoragePlan,
  members: string,
): ChildSpec {
  return podSpec(layout, 'storage', name, {
    CIRCLET_DATA_DIR: dataDir,
    CIRCLET_ZONE: zone,
    CIRCLET_METRICS_PORT: String(metricsPort),
    CIRCLET_BACKUP_DIR: join(layout.shape.dataDir, 'backups'),
    // When somebody asks: nobody needs yesterday's copy of a cluster to play with.
    CIRCLET_BACKUP_EVERY_HOURS: '0',
    CIRCLET_INITIAL_MEMBERS: members,
    CIRCLET_VNODES: String(layout.shape.vnodes),
    CIRCLET_REPLICAS: String(layout.shape.replicas),
  });
}

function podSpec(layout: Layout, role: Role, name: string, env: Readonly<Record<string, string>>): ChildSpec {
  const entry = join(layout.shape.root ?? ROOT, `${role}/bin/${role}.mjs`);
  const common = {
    CIRCLET_CLUSTER: CLUSTER_ID,
    CIRCLET_SECRETS_FILE: layout.secretsFile,
    CIRCLET_NATS_SERVERS: natsUrls(layout, name).join(','),
    CIRCLET_INSECURE_DEV: 'true',
  };
  return {
    name,
    command: process.execPath,
    args: [...flagsOf(entry), '--import', join(ROOT, 'otel/register.mjs'), entry],
    env: { ...common, ...layout.shape.env, ...layout.shape.envOfRole?.[role], CIRCLET_NAME: name, ...env },
    logFile: logFileOf(layout, name),
  };
}

function logFileOf({ shape }: Layout, name: string): string {
  return join(shape.dataDir, 'logs', `${name}.log`);
}

function writeIfMissing(path: string, content: string): void {
  try {
    writeFileSync(path, content, { flag: 'wx', mode: 0o600 });
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'EEXIST')) throw error;
  }
}

async function answersOk(url: string): Promise<boolean> {
  return (await jsonAt(url)) !== undefined;
}

function tail(file: string): string {
  return readFileSync(file, 'utf8').split('\n').slice(-15).join('\n');
}

/** What an entry's first line gives Node: `#!/usr/bin/env -S node --flag ...`. We start the same Node that we run on. */
function flagsOf(entry: string): readonly string[] {
  const [line = ''] = readFileSync(entry, 'utf8').split('\n', 1);
  return line.split(' ').filter((word) => word.startsWith('--'));
}
