import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { crc32 } from '@circlet/shared/hash/crc32.ts';
import { assert, must } from '@circlet/shared/assert.ts';
import { makeActor } from '@circlet/shared/causality/dot.ts';
import { historyOf } from '@circlet/shared/causality/history.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { encodeState } from '@circlet/shared/causality/state-codec.ts';
import { md5 } from '@circlet/shared/hash/md5.ts';
import { fullHash } from '@circlet/shared/merkle/hash.ts';
import type { Message, MessageKind } from '@circlet/shared/protocol/message.ts';
import { Ring } from '@circlet/shared/ring/topology.ts';
import type { StorageEvent } from '@circlet/storage/core/effects.ts';
import { decodeRow, stateFields } from '@circlet/storage/core/store/row.ts';
import { SqliteStore } from '@circlet/storage/sqlite/sqlite-store.ts';
import { World } from '../../../simulator/src/world/world.ts';
import { ownCpuUs } from '../runner/cpu.ts';
import { fillStores, locate, scratchFolder } from '../runner/filled-store.ts';

export const KINDS: readonly MessageKind[] = [
  'treeRoots',
  'treeNodes',
  'treeRows',
  'rowsRequest',
  'rowsResponse',
];
export const IDS = { ahead: 'n1', behind: 'n2' } as const;
export const ROUND_MS = 5_000;
const VNODES = 256;
const VALUE = randomBytes(256);

/** Key number `n` after `version` successive overwrites. */
export interface Write {
  readonly n: number;
  readonly version: number;
}

const writeIdOf = (version: number) => fullHash(md5(Buffer.from(`write ${version}`)));

/**
 * Like nearly every real key, it has one sibling with one dot, from an earlier boot of a node. A node that saw
 * dots of its current boot that it did not mint would conclude that it has a clone.
 */
export function stateOf({ n, version }: Write): KeyState {
  // An overwrite must supersede the dot that every filled key has.
  const actor = makeActor('storage-0', 'earlierboot', 500_000);
  const dots = Array.from({ length: version }, (_, i) => ({ actor, counter: i + 1 }));
  const sibling = {
    writeId: writeIdOf(version),
    dots: dots.slice(-1),
    deleted: false,
    writtenAtMs: 1_700_000_000_000 + n,
    check: crc32(VALUE),
    body: VALUE,
  };
  return { siblings: [sibling], history: historyOf(dots), supersededIds: [] };
}

/** Two simulated nodes on SQLite files, which both own every key. A frame travels for a millisecond. */
export class Owners {
  readonly world: World;
  /** Each owner's CPU time, over all threads, in transactions with anti-entropy events. */
  readonly cpuUs = { ahead: 0, behind: 0 };
  private readonly folder = scratchFolder();

  constructor() {
    this.world = new World({
      seed: 1,
      storage: 2,
      coordinators: 0,
      replicas: 2,
      vnodes: VNODES,
      // A pod's defaults, except that the scrub is almost off: it reads rows whether or not the owners differ.
      repair: { everyMs: ROUND_MS, bytesPerSecond: 8 * 1024 * 1024, scrubRowsPerSecond: 1 },
      disks: (id) => {
        const path = join(this.folder.path, id, 'store.sqlite');
        return {
          open: () => new SqliteStore({ path, cacheKiB: 64 * 1024, newDisk: () => Buffer.from(id, 'hex') }),
        };
      },
    });
    this.world.bus.hopMs = () => 0.5;
  }

  /** Stops both owners, and gives them the same keys. */
  async fill(keys: number): Promise<void> {
    const { world } = this;
    this.until(
      'the owners are ready',
      () => world.logCount('trees_built') === 2 && world.node(IDS.ahead).readiness.ready,
    );
    const first = { n: 0, version: 1 };
    this.write([first]);
    this.until('both owners have the row to copy', () => this.has(IDS.behind, first));
    const dataDirs = world.storage.map((id) => join(this.folder.path, world.store(id).disk));
    for (const id of world.storage) {
      world.stop(id);
      world.store(id).close();
    }
    await fillStores(dataDirs, keys);
    for (const id of world.storage) world.changeDisk(id, () => undefined);
  }

  /** Starts the owners half a second apart, since the timers of real pods do not fire at the same instant. */
  start(): void {
    for (const owner of ['ahead', 'behind'] as const) {
      this.world.start(IDS[owner]);
      this.meter(owner);
      this.world.run(500);
    }
    this.until('all trees are built', () => this.world.logCount('trees_built') === 4);
  }

  /** Makes the owners diverge as they do in production: a coordinator's merge request reaches only one of them. */
  write(writes: readonly Write[]): void {
    const { world } = this;
    const id = IDS.ahead;
    const { topology, digest } = new Ring(must(world.newest, 'a topology'), world.clusterKey);
    const sender = { cluster: 'cluster!', role: 'coordinator', name: 'p', boot: 'coordinator' } as const;
    const from = { ...sender, toBoot: world.bootOf(id), number: 0, epoch: topology.epoch, topology: digest };
    const now = { monoMs: world.monoMs(id), wallMs: world.wallMs(id) };
    world.store(id).begin();
    for (const write of writes) {
      const { n, version } = write;
      const message: Message = {
        kind: 'merge',
        id: 1,
        deadlineMs: Math.floor(now.monoMs) + 5_000,
        key: locate(n).key,
        hintSlots: 0,
        singleAttempt: [writeIdOf(version), ...(version === 1 ? [] : [writeIdOf(version - 1)])],
        clearsSuspect: false,
        requires: [],
        state: encodeState(stateOf(write)),
      };
      world.node(id).handle({ kind: 'message', from, message }, now);
      assert(this.has(id, write), `key ${n} is merged`);
    }
    world.store(id).commit();
  }

  /** Whether the owner holds exactly this write, with no other version or sibling. */
  has(id: string, write: Write): boolean {
    const found = this.world.store(id).get('rows', locate(write.n));
    const { digest } = stateFields(
      this.world.clusterKey,
      stateOf(write),
      new Set([writeIdOf(write.version)]),
    );
    return found.kind === 'found' && decodeRow(found.value).digest === digest;
  }

  assertEqual(): void {
    for (let vnode = 0; vnode < VNODES; vnode++)
      assert(
        this.world.rootOf(IDS.ahead, vnode) === this.world.rootOf(IDS.behind, vnode),
        `vnode ${vnode} is equal`,
      );
    assert(this.world.alarms.length === 0, 'no owner has raised an alarm');
  }

  /** Returns the virtual milliseconds that it took. */
  until(condition: string, holds: () => boolean): number {
    return must(this.world.until(holds, 3_600_000), `within a virtual hour, ${condition}`);
  }

  [Symbol.dispose](): void {
    for (const id of this.world.storage) this.world.store(id).close();
    this.folder.remove();
  }

  /** Wraps the running node and its store, to keep `cpuUs`. */
  private meter(owner: keyof typeof IDS): void {
    const [node, store] = [this.world.node(IDS[owner]), this.world.store(IDS[owner])];
    const [handle, commit] = [node.handle.bind(node), store.commit.bind(store)];
    let beganUs: number | undefined;
    node.handle = (event, now) => {
      if (isRepair(event)) beganUs ??= ownCpuUs();
      return handle(event, now);
    };
    store.commit = () => {
      commit();
      if (beganUs !== undefined) this.cpuUs[owner] += ownCpuUs() - beganUs;
      beganUs = undefined;
    };
  }
}

/** `tick` counts because rounds start on that timer, which hinted handoff shares. */
function isRepair(event: StorageEvent): boolean {
  if (event.kind === 'message') return KINDS.includes(event.message.kind);
  return event.kind === 'timer' && (event.timer.kind === 'job' || event.timer.kind === 'tick');
}
