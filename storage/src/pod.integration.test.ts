import { execFileSync, spawnSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { coordinatorHeartbeat } from '@circlet/shared/protocol/last-release.ts';
import { Telemetry } from '@circlet/otel/metrics/telemetry.ts';
import { identityOf } from '@circlet/shared/io/identity.ts';
import { MemoryBus } from '@circlet/shared/io/memory-bus.ts';
import { newSecrets, parseSecrets } from '@circlet/shared/io/secrets.ts';
import { must } from '@circlet/shared/assert.ts';
import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import { Outbox } from '@circlet/shared/host/outbox.ts';
import { Traffic } from '@circlet/shared/host/traffic.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import { decodeFrame, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
import { temporaryFolder } from '@circlet/shared/testing/temporary-folder.ts';
import { afterAll, afterEach, describe, expect, it, vi } from 'vitest';
import { copyOf, KEY, leadOf, writes } from '../testing/one-key.ts';
import { configOf } from '../testing/pods.ts';
import { StoreMissing } from './engines/errors.ts';
import { sqliteEngine } from './sqlite/sqlite-engine.ts';
import { StoragePod, type StoragePodOptions } from './pod.ts';
import { fill, keysOf } from '../testing/rows.ts';
import { SqliteStore } from './sqlite/sqlite-store.ts';
import { SqliteCommitPath } from './sqlite/commit-path.ts';
import { STORE_FILE } from './sqlite/store-file.ts';
import { works } from '../testing/durable/programs.ts';

const SECRETS = parseSecrets(newSecrets(), 'test');
const directory = temporaryFolder();
let running: StoragePod[] = [];

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  for (const pod of running) pod.stop();
  running = [];
});

interface StartedPod {
  readonly pod: StoragePod;
  readonly logged: LogEvent[];
  readonly fatal: unknown[];
  readonly coordinator: FakeCoordinator;
}

/**
 * Starts a single-node cluster on its own bus, waits until it is ready, and returns it with a fake
 * coordinator.
 */
async function startPod(dataDir: string, options: Partial<StoragePodOptions> = {}): Promise<StartedPod> {
  const bus = new MemoryBus();
  const logged: LogEvent[] = [];
  const fatal: unknown[] = [];
  const pod = new StoragePod({
    name: 'a',
    cluster: 'test',
    secrets: SECRETS,
    founding: configOf('a'),
    engine: sqliteEngine({ dataDir, cacheKiB: 1024 }),
    hintKeysMax: 10,
    hintBytesMax: 1024 * 1024,
    joins: { zone: 'default', weight: 1 },
    repair: undefined,
    version: '1.0.0',
    transport: bus.connect('test', 'storage', 'a'),
    log: (entry) => logged.push(entry),
    fatal: (error) => fatal.push(error),
    ...options,
  });
  running.push(pod);
  await vi.waitUntil(() => pod.readiness.ready, { timeout: 5000, interval: 5 });
  return { pod, logged, fatal, coordinator: new FakeCoordinator(bus) };
}

function stop({ pod }: StartedPod): void {
  pod.stop();
  running = running.filter((other) => other !== pod);
}

/**
 * The minimum of a coordinator needed to send requests to a pod: a bus connection, the pod's boot id and its
 * topology.
 */
class FakeCoordinator {
  private readonly outbox: Outbox;
  private readonly received: { readonly header: FrameHeader; readonly message: Message }[] = [];
  private lastId = 0;
  private pod: FrameHeader | undefined;

  constructor(bus: MemoryBus) {
    const transport = bus.connect('test', 'coordinator', 'p');
    transport.listen({
      frame: (bytes) => {
        const { header, messages } = decodeFrame(bytes);
        // An early dot is no response (rule 57).
        for (const message of messages)
          if (message.kind !== 'earlyDot') this.received.push({ header, message });
      },
      undelivered: () => undefined,
      connected: () => undefined,
    });
    this.outbox = new Outbox(
      identityOf('test', SECRETS.clusterKey, 'coordinator', 'p'),
      transport,
      new Traffic(),
    );
  }

  /** Learns the pod's current boot and epoch. Needed again after each restart. */
  async handshake(): Promise<Extract<Message, { kind: 'heartbeatAck' }>> {
    this.pod = undefined;
    const heartbeatAck = await this.request({ ...coordinatorHeartbeat(0), id: ++this.lastId });
    return must(
      heartbeatAck.kind === 'heartbeatAck' ? heartbeatAck : undefined,
      'a heartbeat is acknowledged',
    );
  }

  async lead(n: number, bytes = 100): Promise<Message> {
    const deadlineMs = must(this.clockMs, 'a heartbeat was exchanged') + 5000;
    const copy = copyOf(n, { body: new Uint8Array(bytes).fill(n) });
    return this.request({ kind: 'lead', ...leadOf(copy, undefined, { id: ++this.lastId, deadlineMs }) });
  }

  async writes(): Promise<readonly number[]> {
    const deadlineMs = must(this.clockMs, 'a heartbeat was exchanged') + 5000;
    const found = await this.request({
      kind: 'read',
      id: ++this.lastId,
      deadlineMs,
      key: KEY,
      want: 'state',
    });
    return found.kind === 'readReply' && found.content === 'state' ? writes(decodeState(found.state)) : [];
  }

  /** Sends a write, and returns whether the pod has responded to it by the time that `signal` resolves. */
  async respondsToLeadBefore(n: number, signal: Promise<unknown>): Promise<boolean> {
    const id = ++this.lastId;
    const deadlineMs = must(this.clockMs, 'a heartbeat was exchanged') + 5000;
    this.send({ kind: 'lead', ...leadOf(copyOf(n), undefined, { id, deadlineMs }) });
    await signal;
    await this.handshake();
    return this.received.some(({ message }) => 'id' in message && message.id === id);
  }

  private clockMs: number | undefined;

  private send(message: Message): void {
    if (this.pod !== undefined) this.outbox.setEpoch(this.pod.epoch, this.pod.topology);
    this.outbox.add({ role: 'storage', name: 'a', boot: this.pod?.boot }, message);
    this.outbox.flush();
  }

  private async request(message: Message & { readonly id: number }): Promise<Message> {
    this.send(message);
    const reply = () => this.received.find((each) => 'id' in each.message && each.message.id === message.id);
    await vi.waitUntil(() => reply() !== undefined, { timeout: 5000, interval: 1 });
    const { header, message: response } = must(reply(), 'waited for');
    this.pod = header;
    if (response.kind === 'heartbeatAck' || response.kind === 'refused') this.clockMs = response.monoMs;
    return response;
  }
}

describe('a storage node', () => {
  it('a storage node keeps acknowledged writes across a graceful stop, which leaves no WAL', async () => {
    const dataDir = join(directory, 'stop');
    const first = await startPod(dataDir);
    await first.coordinator.handshake();
    for (const n of [1, 2])
      expect(await first.coordinator.lead(n)).toMatchObject({ kind: 'leadReply', outcome: 'minted' });
    stop(first);
    expect(existsSync(join(dataDir, 'store.sqlite'))).toBe(true);
    expect(existsSync(join(dataDir, 'store.sqlite-wal'))).toBe(false);
    const second = await startPod(dataDir);
    expect(await second.coordinator.handshake()).toMatchObject({ ready: true, writable: true, keys: 1 });
    expect(await second.coordinator.lead(3)).toMatchObject({ outcome: 'minted' });
    expect(await second.coordinator.writes()).toEqual([1, 2, 3]);
    expect(second.logged.filter(({ level }) => level === 'alarm')).toEqual([]);
  });

  it('a stopping storage node responds to the requests it has already received', async () => {
    const node = await startPod(join(directory, 'queued'));
    await node.coordinator.handshake();
    const reply = node.coordinator.lead(1);
    await sleep(0);
    stop(node);
    expect(await reply).toMatchObject({ kind: 'leadReply' });
  });

  it('a stopping storage node can send its last responses before it closes its store', async () => {
    const dataDir = join(directory, 'last');
    const node = await startPod(dataDir);
    await node.coordinator.handshake();
    const reply = node.coordinator.lead(1);
    await nextTurn();
    node.pod.stopServing();
    expect(await reply).toMatchObject({ kind: 'leadReply' });
    const hasWal = () => existsSync(join(dataDir, 'store.sqlite-wal'));
    expect(hasWal()).toBe(true);
    stop(node);
    expect(hasWal()).toBe(false);
  });

  it('a storage node exports metrics about itself and its cluster', async () => {
    const { pod } = await startPod(join(directory, 'metrics'));
    const telemetry = new Telemetry();
    telemetry.observe(() => pod.metrics);
    const text = await telemetry.prometheus();
    expect(text).toContain('\ncirclet_member_count{circlet_member_state="active"} 1\n');
    expect(text).toContain('\ncirclet_member_count{circlet_member_state="down"} 0\n');
    expect(text).toMatch(/^circlet_disk_available \d{5,}$/m);
    expect(text).toContain('\ncirclet_hint_count 0\n');
    expect(text).toContain('\ncirclet_bus_connected 1\n');
  });

  it('a storage node refuses to start on the data directory of a running one', async () => {
    const dataDir = join(directory, 'twice');
    await startPod(dataDir);
    await expect(startPod(dataDir)).rejects.toThrow('another process has this store open');
  });
});

it('a storage node counts its rows and shrinks a sparse file in the background', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const dataDir = join(directory, 'sparse');
  stop(await startPod(dataDir));
  const store = new SqliteStore({ path: join(dataDir, STORE_FILE), cacheKiB: 1024 });
  fill(store, keysOf(2_500));
  for (const bytes of [4_400_000, 0]) store.writeMeta('ballast', new Uint8Array(bytes));
  store.commit();
  store.close();
  const fileBytes = () => statSync(join(dataDir, STORE_FILE)).size;
  const before = fileBytes();
  const node = await startPod(dataDir);
  await vi.waitFor(async () => {
    vi.advanceTimersByTime(1_000);
    expect(await node.coordinator.handshake()).toMatchObject({ keys: 2_500 });
    expect(fileBytes()).toBeLessThan(before);
  }, 10_000);
});

const small = join(directory, 'small');
mkdirSync(small);
const canMount = works('a pod’s disk is not filled', 'mount', '-t', 'tmpfs', '-o', 'size=8m', 'tmpfs', small);
afterAll(() => {
  if (canMount) spawnSync('umount', [small]);
});

describe.skipIf(!canMount)('a storage node whose disk is full', () => {
  // @rule 20
  it('a storage node with a full disk serves reads, refuses writes, and resumes writing without a restart once there is space', async () => {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    const node = await startPod(join(small, 'data'));
    await node.coordinator.handshake();
    writeFileSync(join(small, 'ballast'), new Uint8Array(4_700_000));
    const acked: number[] = [];
    let reply: Message | undefined;
    for (let n = 1; reply === undefined; n++) {
      const leadReply = await Promise.race([
        node.coordinator.lead(n, 50_000).catch(() => undefined),
        discarded(node),
      ]);
      if (leadReply !== undefined && leadReply.kind === 'leadReply') acked.push(n);
      else reply = await node.coordinator.handshake();
    }
    expect(acked.length).toBeGreaterThan(3);
    expect(node.logged.filter(({ level }) => level === 'alarm')).toMatchObject([{ event: 'disk_full' }]);
    expect(node.fatal).toEqual([]);

    await vi.waitUntil(() => node.pod.readiness.ready, { timeout: 5000, interval: 5 });
    expect(await node.coordinator.handshake()).toMatchObject({ ready: true, writable: false });
    expect(await node.coordinator.writes()).toEqual(acked);
    expect(await node.coordinator.lead(200)).toMatchObject({ kind: 'refused', reason: 'read_only' });
    vi.advanceTimersByTime(60_000);
    expect(await node.coordinator.lead(201)).toMatchObject({ kind: 'refused', reason: 'read_only' });

    rmSync(join(small, 'ballast'));
    vi.advanceTimersByTime(5_000);
    expect(node.logged.at(-1)).toMatchObject({ event: 'disk_has_room' });
    expect(await node.coordinator.lead(202)).toMatchObject({ kind: 'leadReply', outcome: 'minted' });
    expect(await node.coordinator.writes()).toEqual([...acked, 202]);
  });
});

describe('a storage node whose files are gone', () => {
  const storeIn = (dataDir: string) => join(dataDir, STORE_FILE);
  const alarmsOf = ({ logged }: StartedPod) => logged.filter(({ level }) => level === 'alarm');
  const removeAll = (dataDir: string) => rmSync(dataDir, { recursive: true });
  let pods = 0;

  /** Leaves one write in the WAL. The engine's timer is fake. */
  async function podWithOneWrite() {
    vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
    const dataDir = join(directory, `gone-${pods++}`);
    const node = await startPod(dataDir);
    await node.coordinator.handshake();
    expect(await node.coordinator.lead(1)).toMatchObject({ outcome: 'minted' });
    // Polling advances the fake timers too, so start it a whole interval before the next check of the files.
    vi.advanceTimersToNextTimer();
    return { node, dataDir };
  }

  it.each([
    { slip: 'its directory is deleted', make: removeAll },
    { slip: 'its directory is deleted on a slow disk', make: removeAll, isSlow: true },
    { slip: 'its store is deleted', make: (dataDir: string) => rmSync(storeIn(dataDir)) },
    { slip: 'its WAL is deleted', make: (dataDir: string) => rmSync(`${storeIn(dataDir)}-wal`) },
    {
      slip: 'its store is replaced',
      make: (dataDir: string) => {
        copyFileSync(storeIn(dataDir), join(dataDir, 'copy'));
        renameSync(join(dataDir, 'copy'), storeIn(dataDir));
      },
    },
  ])(
    'a node acknowledges no write after $slip, and the file that it names has all others',
    async ({ make, isSlow = false }) => {
      const { node, dataDir } = await podWithOneWrite();
      vi.spyOn(SqliteCommitPath.prototype, 'isDiskSlow', 'get').mockReturnValue(isSlow);
      make(dataDir);
      expect(await node.coordinator.respondsToLeadBefore(2, discarded(node))).toBe(false);
      await vi.waitUntil(() => node.pod.readiness.ready, { timeout: 5000, interval: 5 });
      vi.advanceTimersByTime(60_000);
      expect(await node.coordinator.handshake()).toMatchObject({ ready: true, writable: false });
      expect(await node.coordinator.lead(3)).toMatchObject({ kind: 'refused', reason: 'read_only' });
      expect(await node.coordinator.writes()).toContain(1);
      expect(node.pod.metrics).toContainEqual({ name: 'circlet.store.missing', value: 1 });
      expect(node.pod.health(true).checks['writable']).toBe('its files were deleted or replaced');
      expect(alarmsOf(node)).toMatchObject([{ event: 'store_missing' }]);
      expect(node.fatal).toEqual([]);

      const savedDir = `${dataDir}-saved`;
      mkdirSync(savedDir);
      copyFileSync(String(alarmsOf(node)[0]?.fields?.['copyFrom']), storeIn(savedDir));
      stop(node);
      const saved = await startPod(savedDir);
      await saved.coordinator.handshake();
      expect(await saved.coordinator.writes()).toContain(1);
      expect(alarmsOf(saved)).toEqual([]);
    },
  );

  it('a node that has written nothing since its start does not exit when its directory is deleted', async () => {
    const { node: first, dataDir } = await podWithOneWrite();
    stop(first);
    const engine = sqliteEngine({ dataDir, cacheKiB: 1024 })(() => undefined);
    removeAll(dataDir);
    engine.store.begin();
    engine.store.writeMeta('epoch_vote', Uint8Array.of(1));
    expect(() => engine.commit(false)).toThrow(StoreMissing);
    engine.close();
  });

  const moves = [
    {
      slip: 'moved',
      make: (dataDir: string) => renameSync(dataDir, `${dataDir}-moved`),
      undo: (dataDir: string) => renameSync(`${dataDir}-moved`, dataDir),
    },
    {
      slip: 'mounted over',
      make: (dataDir: string) => execFileSync('mount', ['-t', 'tmpfs', 'tmpfs', dataDir]),
      undo: (dataDir: string) => execFileSync('umount', [dataDir]),
    },
  ];

  it.each(canMount ? moves : moves.slice(0, 1))(
    'an idle node notices within a second that its directory was $slip, and takes writes again when that is undone',
    async ({ make, undo }) => {
      const { node, dataDir } = await podWithOneWrite();
      make(dataDir);
      try {
        vi.advanceTimersByTime(1_000);
        expect(alarmsOf(node)).toMatchObject([{ event: 'store_missing' }]);
        expect(await node.coordinator.lead(2)).toMatchObject({ kind: 'refused', reason: 'read_only' });
      } finally {
        undo(dataDir);
      }
      vi.advanceTimersByTime(1_000);
      expect(await node.coordinator.lead(3)).toMatchObject({ outcome: 'minted' });

      const crashedDir = `${dataDir}-crashed`;
      execFileSync('cp', ['-r', dataDir, crashedDir]);
      const crashed = await startPod(crashedDir);
      await crashed.coordinator.handshake();
      expect(await crashed.coordinator.writes()).toEqual([1, 3]);
      expect(alarmsOf(crashed)).toEqual([]);
    },
  );
});

/** Resolves when the pod has discarded its machine. The request that caused this gets no reply. */
async function discarded({ logged }: StartedPod): Promise<undefined> {
  await vi.waitUntil(() => logged.some(({ event }) => event === 'machine_discarded'), {
    timeout: 20_000,
    interval: 5,
  });
  return undefined;
}
