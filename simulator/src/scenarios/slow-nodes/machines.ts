import { must } from '@circlet/shared/assert.ts';
import type { HardwareOptions } from '../../world/disks/hardware.ts';
import type { Process } from '../../world/process.ts';
import type { WorldOptions } from '../../world/world-options.ts';
import { Story } from '../story.ts';

type Hardware = { -readonly [Name in keyof HardwareOptions]: HardwareOptions[Name] };

/** A cluster in three zones. Each pod has a core, and each node a volume with 1,000 IOPS and syncs of 1.5 ms. */
export class Machines extends Story {
  /** The further delay of a frame. */
  delayMs: (from: string, to: string) => number = () => 0;
  private readonly hardware: ReadonlyMap<string, Hardware>;

  constructor(options: Partial<WorldOptions> = {}, each: Partial<HardwareOptions> = {}) {
    const hardware = new Map<string, Hardware>();
    const usual = { iops: 1_000, syncMs: 1.5, readMs: 0, core: 1, keys: 10_000_000, ...each };
    super({
      seed: 1,
      storage: 3,
      zones: 3,
      vnodes: 64,
      requestsMax: 2_000,
      hardware: (pod) => {
        return hardware.getOrInsertComputed(pod, () => ({ ...usual }));
      },
      ...options,
    });
    this.hardware = hardware;
    const { world } = this;
    world.trace.add = () => undefined;
    world.bus.hopMs = () => 0.05 + 0.1 * world.random.next();
    world.bus.distanceMs = (a, b) => (world.zoneOf(a) === world.zoneOf(b) ? 0 : 0.3) + this.delayMs(a, b);
    world.run(2_000);
  }

  /** Changes to it take effect at once. */
  diskOf(node: string): Hardware {
    return must(this.hardware.get(node), `${node} has started`);
  }

  processOf(pod: string): Process {
    return must(this.world['pods'].get(pod)?.process, `${pod} has started`);
  }

  /** The nodes that a coordinator takes for slow. */
  slowNodes(via = 'p'): readonly string[] {
    return this.world.storage.filter((name) => this.world.coordinator(via).node(name).isSlow);
  }

  /** The nodes that a coordinator calls slow to operators. */
  namedNodes(via = 'p'): readonly string[] {
    return this.world.storage.filter((name) => this.world.coordinator(via).statusOf(name).slow !== undefined);
  }
}

/** Begins at once, and lasts. `cpuShare` is the part of a core that the node has needed so far. */
export type Fault = (story: Machines, node: string, cpuShare: number) => unknown;

const syncsSlower =
  (times: number): Fault =>
  (story, node) =>
    (story.diskOf(node).syncMs *= times);
const hasFewerIops =
  (times: number): Fault =>
  (story, node) =>
    (story.diskOf(node).iops /= times);

/** The ways in which one node can be slow. */
export const SLOW: Readonly<Record<string, Fault>> = {
  'is frozen': ({ world }, node) => world.freeze(node),
  'syncs 3 times slower': syncsSlower(3),
  'syncs 10 times slower': syncsSlower(10),
  'syncs 100 times slower': syncsSlower(100),
  'has a disk that hangs': syncsSlower(1e9),
  'has a third of its IOPS': hasFewerIops(3),
  'has a tenth of its IOPS': hasFewerIops(10),
  'has half the CPU that it needs': (story, node, share) => (story.processOf(node).cpuLimit = share / 2),
  'pauses for 200 ms': function pause(story, node) {
    const { world } = story;
    world.freeze(node);
    world.time.after(200, () => world.thaw(node));
    world.time.after(3_000, () => pause(story, node));
  },
  'is 50 ms away': (story, node) => (story.delayMs = (a, b) => (a === node || b === node ? 25 : 0)),
  'loses 5% of its packets': (story, node) => {
    const [outgoing, incoming] = [lossyStream(story), lossyStream(story)];
    story.delayMs = (a, b) => (a === node ? outgoing() : b === node ? incoming() : 0);
  },
  // The server of the third zone, which has no coordinator, stands still for 80 ms in every 100.
  'has a slow NATS server': (story) => {
    const { world } = story;
    const isOnIt = (pod: string): boolean => world.zoneOf(pod) === world.zoneOf('n3');
    story.delayMs = (a, b) => (isOnIt(a) || isOnIt(b) ? Math.max(0, 80 - (world.nowMs % 100)) : 0);
  },
};

/** A lost segment holds a TCP stream up for 5 ms, and one in twenty for the 200 ms of a retransmission timeout. */
function lossyStream({ world }: Story): () => number {
  const { random } = world;
  let stalledMs = 0;
  return () => {
    if (world.nowMs >= stalledMs && random.next() < 0.05)
      stalledMs = world.nowMs + (random.next() < 0.05 ? 200 : 5);
    return Math.max(0, stalledMs - world.nowMs);
  };
}
