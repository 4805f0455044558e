import type { MessageKind } from '@circlet/shared/protocol/message.ts';
import { SLICE_ROWS } from '@circlet/storage/core/hints/hint-ledger.ts';
import type { World } from '../../world/world.ts';
import type { WorldOptions } from '../../world/world-options.ts';
import { Story } from '../story.ts';

/** The defaults of a node, which a simulated one lacks. */
export const DEFAULT_REPAIR = { everyMs: 5_000, bytesPerSecond: 8 * 2 ** 20, scrubRowsPerSecond: 500 };
const ZONE_DISTANCE_MS = 1;
const HOP_MS = 0.01;

/** What the bus has delivered. A frame counts under the kind of its first message. */
export type Traffic = Record<'frames' | 'bytes' | 'crossings' | 'crossBytes', number>;

/** Returns a cluster in three zones that are a millisecond apart. Each process uses the NATS server of its zone. */
export function inThreeZones(storage: number, options: Partial<WorldOptions> = {}): Story {
  const story = new Story({ seed: 1, storage, zones: 3, vnodes: 256, ...options });
  const { world } = story;
  world.bus.hopMs = () => HOP_MS;
  world.bus.distanceMs = (from, to) => (world.zoneOf(from) === world.zoneOf(to) ? 0 : ZONE_DISTANCE_MS);
  // Every node has then heard from all others.
  world.run(5_000);
  return story;
}

export function nodesIn(world: World, zone: string): readonly string[] {
  return world.storage.filter((name) => world.zoneOf(name) === zone);
}

const REQUESTS = /^(lead|merge|read|refused|propose|vote|list|browse|change[sd]$|usage)/;
export const isRequest = (kind: MessageKind): boolean => REQUESTS.test(kind);

/** Counts the frames of the wanted kinds that are delivered during `work`, and divides by `per`. */
export function trafficOf(
  world: World,
  isWanted: (kind: MessageKind) => boolean,
  per: number,
  work: () => void,
): Traffic {
  const sum = { frames: 0, bytes: 0, crossings: 0, crossBytes: 0 };
  const { onDelivery } = world.bus;
  world.bus.onDelivery = (frame) => {
    const [first] = frame.messages;
    if (first !== undefined && isWanted(first.kind)) {
      const crossings = Number(world.zoneOf(frame.from) !== world.zoneOf(frame.to));
      sum.frames++;
      sum.bytes += frame.bytes.length;
      sum.crossings += crossings;
      sum.crossBytes += crossings * frame.bytes.length;
    }
    onDelivery(frame);
  };
  work();
  world.bus.onDelivery = onDelivery;
  const { frames, bytes, crossings, crossBytes } = sum;
  return {
    frames: frames / per,
    bytes: bytes / per,
    crossings: crossings / per,
    crossBytes: crossBytes / per,
  };
}

/** Sends requests one at a time, so that no two share a frame. Returns the traffic and the latency of one. */
export function costOf(
  { world }: Story,
  count: number,
  request: (n: number) => unknown,
): Traffic & { readonly ms: number } {
  let ms = 0;
  const traffic = trafficOf(world, isRequest, count, () => {
    for (let n = 0; n < count; n++) {
      const beganMs = world.nowMs;
      request(n);
      ms += (world.nowMs - beganMs) / count;
      // The copies that the client did not wait for.
      world.run(3);
    }
    world.run(50);
  });
  return { ...traffic, ms };
}

/** Counts the entries that the running nodes read during `work`: rows by key, and hints in the scans for a pull. */
export function readsDuring(world: World, work: () => void): Readonly<Record<'rows' | 'hints', number>> {
  const reads = { rows: 0, hints: 0 };
  using restore = new DisposableStack();
  for (const name of world.storage) {
    const store = world.store(name);
    const [get, scanWithin] = [store.get.bind(store), store.scanWithin.bind(store)];
    restore.defer(() => void Object.assign(store, { get, scanWithin }));
    store.get = (table, at) => {
      if (table === 'rows') reads.rows++;
      return get(table, at);
    };
    store.scanWithin = (table, after, limits) => {
      const found = scanWithin(table, after, limits);
      // The scan that ages the hints runs once a second, whether or not anyone pulls.
      if (table === 'hints' && limits.entries !== SLICE_ROWS) reads.hints += found.entries.length;
      return found;
    };
  }
  work();
  return reads;
}
