import { execFileSync, spawnSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { existsSync, globSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { Child, type ChildSpec } from '@circlet/cluster/child.ts';
import { findNatsServer, NATS_SERVER_MISSING, natsAuthorization } from '@circlet/cluster/nats-server.ts';
import { newSecrets } from '@circlet/shared/io/secrets.ts';
import { must } from '@circlet/shared/assert.ts';
import type { Role } from '@circlet/shared/host/machine.ts';
import { nkeys } from '@nats-io/transport-node';
import type { Machines } from './machines.ts';

export const NATS = ['nats-0', 'nats-1', 'nats-2'];
export const STORAGE = ['storage-0', 'storage-1', 'storage-2', 'storage-3', 'storage-4'];
export const COORDINATORS = ['coordinator-0', 'coordinator-1'];

const ROOT = join(import.meta.dirname, '../..');
/** The size of each disk, small enough to fill quickly. */
const DISK_MIB = 192;
const STOP_MS = 20_000;
/** A node has met the damage, or lacks the room to salvage its store. */
const EXITS_AFTER_DAMAGE: readonly (number | null)[] = [70, 78];
const BUG_LOG_LINE =
  /^.*"(?:event_dropped|http_handler_failed|message_unsendable|identity_clone|row_lost|hint_lost)".*$/gm;
export const TOKEN = 'chaos';

/**
 * A cluster configured as in production, including credentials. Each pod has its own machine, and each
 * storage node its own disk.
 */
export class Pods {
  private readonly machines: Machines;
  private readonly directory: string;
  private readonly children = new Map<string, Child>();
  private readonly killed = new Set<Child>();
  /** The nodes on which a bit was flipped. They exit when they find it, and may lose hints. */
  private readonly flipped = new Set<string>();
  private readonly died: string[] = [];
  private readonly specs: ReadonlyMap<string, ChildSpec>;

  constructor(machines: Machines, directory: string) {
    this.machines = machines;
    this.directory = directory;
    const users = { storage: nkeys.createUser(), coordinator: nkeys.createUser() };
    const grants = [{ buckets: ['*'], may: ['read', 'write', 'admin'] }];
    const sha256 = hash('sha256', TOKEN, 'hex');
    this.file('secrets', newSecrets());
    this.file('access.json', JSON.stringify({ tokens: [{ name: TOKEN, sha256, grants }] }));
    for (const [role, user] of Object.entries(users))
      this.file(`${role}.seed`, new TextDecoder().decode(user.getSeed()));
    const authorization = natsAuthorization('circlet', {
      storage: users.storage.getPublicKey(),
      coordinator: users.coordinator.getPublicKey(),
    });
    for (const name of STORAGE) {
      mkdirSync(this.disk(name), { recursive: true });
      execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_MIB}m`, 'tmpfs', this.disk(name)]);
    }
    const specs = [
      ...NATS.map((name) => this.nats(name, authorization)),
      ...STORAGE.map((name, i) =>
        this.pod('storage', name, {
          CIRCLET_DATA_DIR: join(this.disk(name), 'store'),
          CIRCLET_INITIAL_MEMBERS: STORAGE.map((peer, n) => `${peer}=zone-${n % 3}`).join(','),
          CIRCLET_ZONE: `zone-${i % 3}`,
          CIRCLET_VNODES: '64',
        }),
      ),
      ...COORDINATORS.map((name) =>
        this.pod('coordinator', name, {
          CIRCLET_HOST: '0.0.0.0',
          CIRCLET_ACCESS_FILE: join(directory, 'access.json'),
        }),
      ),
    ];
    this.specs = new Map(specs.map((spec) => [spec.name, spec]));
  }

  get names(): readonly string[] {
    return [...this.specs.keys()];
  }

  url(coordinator: string): string {
    return `http://${this.machines.address(coordinator)}:8080`;
  }

  /** Does nothing if the pod has been restarted meanwhile. */
  start(name: string): void {
    const before = this.children.get(name);
    if (before?.hasExited === false && !this.killed.has(before)) return;
    const child = new Child(must(this.specs.get(name), name), () => {
      if (this.killed.has(child)) return;
      if (this.flipped.has(name) && EXITS_AFTER_DAMAGE.includes(child.exitCode)) this.start(name);
      else this.died.push(name);
    });
    this.children.set(name, child);
  }

  /** Unexpected exits and logged bugs, which no injected fault can explain. */
  get violations(): readonly string[] {
    const bugs = [...this.specs.values()].flatMap(({ name, logFile }) =>
      (readFileSync(logFile, 'utf8').match(BUG_LOG_LINE) ?? []).filter(
        (line) => !(this.flipped.has(name) && line.includes('hint_lost')),
      ),
    );
    return [...this.died.map((name) => `${name} exited unexpectedly`), ...bugs];
  }

  /** Returns how often the pods have logged an event. */
  count(event: string): number {
    const logs = [...this.specs.values()].map(({ logFile }) => readFileSync(logFile, 'utf8'));
    return logs.join('').split(`"msg":"${event}"`).length - 1;
  }

  /** Stops a node on RocksDB, flips a random bit of its table files, and starts it. Returns where the bit is. */
  async flipBit(name: string, random: () => number): Promise<string> {
    const child = must(this.children.get(name), name);
    this.killed.add(child);
    await child.stop(STOP_MS);
    this.flipped.add(name);
    const files = globSync(join(this.disk(name), 'store/store.rocksdb/*.sst'));
    let at = Math.floor(random() * files.reduce((sum, file) => sum + statSync(file).size, 0));
    let where = 'nowhere';
    for (const file of files) {
      const bytes = readFileSync(file);
      if (at >= 0 && at < bytes.length) {
        writeFileSync(file, bytes.with(at, bytes.readUInt8(at) ^ (1 << Math.floor(random() * 8))));
        where = `${basename(file)} at ${at} of ${bytes.length}`;
      }
      at -= bytes.length;
    }
    this.start(name);
    return where;
  }

  signal(name: string, signal: NodeJS.Signals): void {
    const child = must(this.children.get(name), name);
    if (signal === 'SIGKILL') this.killed.add(child);
    child.signal(signal);
  }

  async isReady(name: string): Promise<boolean> {
    if (NATS.includes(name)) return this.children.get(name)?.hasExited === false;
    try {
      const url = `http://${this.machines.address(name)}:9464/healthz/ready`;
      return (await fetch(url, { signal: AbortSignal.timeout(2_000) })).ok;
    } catch {
      return false;
    }
  }

  /** Fills the pod's disk until {@link empty} is called. */
  fill(name: string): void {
    // `dd` fails when the disk is full, as intended.
    spawnSync('dd', ['if=/dev/zero', `of=${this.filler(name)}`, 'bs=1M'], { stdio: 'ignore' });
  }

  empty(name: string): void {
    if (existsSync(this.filler(name))) rmSync(this.filler(name));
  }

  async stop(): Promise<void> {
    for (const group of [COORDINATORS, STORAGE, NATS])
      await Promise.all(group.map(async (name) => await this.children.get(name)?.stop(STOP_MS)));
    for (const name of STORAGE) execFileSync('umount', [this.disk(name)]);
  }

  private disk(name: string): string {
    return join(this.directory, name);
  }

  private filler(name: string): string {
    return join(this.disk(name), 'filler');
  }

  private file(name: string, text: string): string {
    const path = join(this.directory, name);
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  }

  private nats(name: string, authorization: string): ChildSpec {
    const server = findNatsServer();
    if (server === undefined) throw new Error(NATS_SERVER_MISSING);
    const routes = NATS.filter((peer) => peer !== name).map(
      (peer) => `nats://${this.machines.address(peer)}:6222`,
    );
    const config = this.file(
      `${name}.conf`,
      `server_name: ${name}
listen: "0.0.0.0:4222"
max_payload: 1MB
ping_interval: "5s"
ping_max: 2
write_deadline: "5s"
cluster { name: circlet, listen: "0.0.0.0:6222", no_advertise: true, routes: ${JSON.stringify(routes)} }
${authorization}`,
    );
    return this.spec(name, server, ['-c', config], { GOMAXPROCS: '1' });
  }

  private pod(role: Role, name: string, env: Readonly<Record<string, string>>): ChildSpec {
    return this.spec(name, process.execPath, [join(ROOT, role, `bin/${role}.mjs`)], {
      CIRCLET_NAME: name,
      CIRCLET_NATS_SERVERS: NATS.map((peer) => `nats://${this.machines.address(peer)}:4222`).join(','),
      CIRCLET_NATS_NKEY_FILE: join(this.directory, `${role}.seed`),
      CIRCLET_SECRETS_FILE: join(this.directory, 'secrets'),
      CIRCLET_METRICS_HOST: '0.0.0.0',
      CIRCLET_METRICS_PORT: '9464',
      ...env,
    });
  }

  private spec(
    name: string,
    command: string,
    args: readonly string[],
    env: Readonly<Record<string, string>>,
  ): ChildSpec {
    return {
      name,
      ...this.machines.commandOn(name, command, args),
      env,
      logFile: join(this.directory, `${name}.log`),
    };
  }
}
