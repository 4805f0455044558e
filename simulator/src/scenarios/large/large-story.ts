import { assert, must } from '@circlet/shared/assert.ts';
import type { Context } from '@circlet/shared/causality/context.ts';
import { LEAVES } from '@circlet/shared/merkle/tree.ts';
import type { FullKey } from '@circlet/shared/ring/key.ts';
import type { RepairOptions } from '@circlet/storage/core/anti-entropy/anti-entropy.ts';
import { locate } from '@circlet/storage/core/hints/hint-ledger.ts';
import { encodeRow } from '@circlet/storage/core/store/row.ts';
import { writeTrees } from '@circlet/storage/core/store/trees-record.ts';
import type { ClientCall } from '../../world/call.ts';
import { Filler } from '../../world/disks/filler.ts';
import type { HardwareOptions } from '../../world/disks/hardware.ts';
import type { WorldOptions } from '../../world/world-options.ts';
import { keyNamed, Story } from '../story.ts';
import { Measurement } from './measurement.ts';

export interface LargeOptions extends Partial<Omit<HardwareOptions, 'keys'>> {
  readonly seed?: number;
  /** The founding members, and the nodes that may join later. Default 3 and 0. */
  readonly nodes?: number;
  readonly spares?: number;
  /** Default 4, which keeps a pass over a store short. */
  readonly vnodes?: number;
  /** The stored keys `k0`, `k1`, ..., which clients read and overwrite. Default 2,000. */
  readonly keys?: number;
  /** Makes the stored keys tombstones, or lets them expire. */
  readonly areDeleted?: boolean;
  readonly ttlSeconds?: number;
  /**
   * The {@link Filler} in each leaf. Default 1,000, as with 65 million keys in 256 vnodes. Filler cannot move, so a
   * story with a move or a lost disk needs 0.
   */
  readonly rowsPerLeaf?: number;
  readonly repair?: Partial<RepairOptions>;
  readonly world?: Partial<WorldOptions>;
}

const VALUE = new Uint8Array(256).fill(7);
const REPAIR: RepairOptions = {
  everyMs: 5_000,
  bytesPerSecond: 8 * 2 ** 20,
  refillBytesPerSecond: Number.POSITIVE_INFINITY,
  scrubRowsPerSecond: 1,
};
const zoneOf = (pod: string): string => `z${Number(pod.slice(1)) % 3}`;

/**
 * A cluster in three zones whose stores have outgrown their caches, with the coordinator `p`. By default a volume has
 * 3,000 IOPS, and a sync or an uncached read takes 1 ms.
 */
export class LargeStory extends Story {
  private readonly keys: number;
  private readonly current: { measurement: Measurement };
  /** The context of every stored key, and the newer ones of those that were overwritten. */
  private readonly firstContext: Context;
  private readonly contexts = new Map<number, Context>();
  private newKeys = 0;

  constructor(options: LargeOptions = {}) {
    const { seed = 1, nodes = 3, spares = 0, vnodes = 4, keys = 2_000, rowsPerLeaf = 1_000 } = options;
    const { iops = 3_000, syncMs = 1, readMs = 1, core = 1, ttlSeconds } = options;
    const current = { measurement: new Measurement() };
    const fillers = new Map<string, Filler>();
    super(
      {
        seed,
        storage: nodes + spares,
        spares,
        coordinators: 1,
        vnodes,
        zoneOf,
        joins: (name) => ({ zone: zoneOf(name), weight: 1 }),
        requestsMax: 4_096,
        repair: { ...REPAIR, ...options.repair },
        hardware: () => ({ iops, syncMs, readMs, core, keys: keys + vnodes * LEAVES * rowsPerLeaf }),
        filler: (name) => fillers.get(name),
        costs: {
          handled: (node, event, use, coldReads) => current.measurement.addEvent(node, event, use, coldReads),
          committed: (_node, ms) =>
            (current.measurement.longestMs = Math.max(current.measurement.longestMs, ms)),
        },
        ...options.world,
      },
      'k0',
    );
    this.keys = keys;
    this.current = current;
    const { world } = this;
    world.bus.hopMs = () => 0.05 + 0.1 * world.random.next();
    world.bus.distanceMs = (a, b) => (zoneOf(a) === zoneOf(b) ? 0 : 0.7);

    let context = this.written(this.put('p', VALUE, { w: 3 }));
    const liveRow = this.firstRow();
    if (options.areDeleted === true) context = this.written(this.remove('p', { context, w: 3 }));
    if (ttlSeconds !== undefined) context = this.written(this.put('p', VALUE, { context, ttlSeconds, w: 3 }));
    this.firstContext = context;

    const members = world.storage.slice(0, nodes);
    const fill = (rows: number): void => {
      if (rowsPerLeaf === 0) return;
      for (const name of members) fillers.set(name, new Filler(liveRow, vnodes, this.leavesOf(name), rows));
    };
    // The trees are built from one row for each leaf, and the second stop saves them.
    fill(1);
    this.restart(members, () => this.storeKeys(members));
    this.restart(members, () => fill(rowsPerLeaf));
    world.run(8_000);
    this.take();
  }

  /** The rows that anti-entropy has repaired on the running nodes since their boots. */
  get repaired(): number {
    const { world } = this;
    return world.storage.reduce(
      (sum, name) => sum + (world.isRunning(name) ? world.node(name).stats.repaired : 0),
      0,
    );
  }

  get measured(): Measurement {
    return this.current.measurement;
  }

  /** Returns what was measured, and begins a new measurement. */
  take(): Measurement {
    const { measurement } = this.current;
    this.current.measurement = new Measurement();
    return measurement;
  }

  /** Returns those of the keys that the node owns but has no row of. */
  lacking(node: string, keys: readonly FullKey[]): readonly FullKey[] {
    return keys.filter(
      (key) => this.ownersOf(key).includes(node) && this.row(node, 'rows', key) === undefined,
    );
  }

  /** Sends so many puts of new keys and gets a second, at random times. Returns the function that stops them. */
  load(puts: number, gets: number): () => void {
    const { random, time } = this.world;
    let isOn = puts + gets > 0;
    const next = (): void => {
      if (!isOn) return;
      const onResponse = this.recorder();
      if (random.next() * (puts + gets) < puts)
        this.put('p', VALUE, { key: keyNamed(`new${this.newKeys++}`), onResponse });
      else this.get('p', { key: keyNamed(`k${this.anyKey()}`), onResponse });
      time.after((-1000 * Math.log(1 - random.next())) / (puts + gets), next);
    };
    next();
    return () => (isOn = false);
  }

  /** Each client overwrites one key after another, and waits a second after a failure. Returns the function that stops them. */
  saturate(clients: number): () => void {
    assert(clients <= this.keys, 'each client finds a key that no other is writing');
    const { time } = this.world;
    const busy = new Set<number>();
    let isOn = true;
    const next = (): void => {
      if (!isOn) return;
      let n = this.anyKey();
      while (busy.has(n)) n = this.anyKey();
      busy.add(n);
      const record = this.recorder();
      this.put('p', VALUE, {
        key: keyNamed(`k${n}`),
        context: this.contexts.get(n) ?? this.firstContext,
        onResponse: (call) => {
          record(call);
          busy.delete(n);
          if (call.response?.kind === 'written') this.contexts.set(n, call.response.context);
          time.after(call.response?.kind === 'written' ? 0.1 : 1_000, next);
        },
      });
    };
    for (let client = 0; client < clients; client++) time.after(client, next);
    return () => (isOn = false);
  }

  private anyKey(): number {
    return Math.floor(this.world.random.next() * this.keys);
  }

  /** Returns the function that records the response to a request that is sent now. */
  private recorder(): (call: ClientCall) => void {
    const sentMs = this.world.nowMs;
    return ({ request, response }) => {
      const { measurement } = this.current;
      if (response?.kind === 'written') measurement.written.push(request.key);
      if (response?.kind !== 'failed') measurement.ms.push(this.world.nowMs - sentMs);
      else if (response.failure.code === 'overloaded') measurement.refused++;
      else measurement.failed++;
    };
  }

  private firstRow(): Uint8Array {
    return encodeRow(must(this.row(this.A), 'the first key is stored'));
  }

  private leavesOf(node: string): readonly number[] {
    const ring = must(this.world.coordinator('p').ring, 'coordinator p has a topology');
    const leaves = Array.from({ length: ring.vnodes * LEAVES }, (_, leaf) => leaf);
    return leaves.filter((leaf) => ring.isOwner(Math.floor(leaf / LEAVES), node));
  }

  /** Stores copies of the first key's row, as the benchmarks do. */
  private storeKeys(members: readonly string[]): void {
    const row = this.firstRow();
    const stores = members.map((name) => this.world.store(name));
    for (const store of stores) store.begin();
    for (let n = 1; n < this.keys; n++) {
      const key = keyNamed(`k${n}`);
      for (const name of this.ownersOf(key)) this.world.store(name).put('rows', locate(key), row);
    }
    for (const store of stores) {
      writeTrees(store, new Uint8Array(0));
      store.commit();
    }
  }

  private restart(members: readonly string[], whileStopped: () => void): void {
    const { world } = this;
    for (const name of members) world.stop(name);
    whileStopped();
    for (const name of members) world.start(name);
    const isCounted = (name: string): boolean => world.node(name).stats.liveKeys !== undefined;
    must(
      world.until(() => members.every(isCounted), 600_000),
      'the nodes read their rows',
    );
  }
}
