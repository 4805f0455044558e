import { type Fault, Machines } from './machines.ts';
import { KINDS, MixedLoad } from './mixed-load.ts';

/** The share of the healthy cluster's peak rate at which requests arrive. */
const LOAD = 0.4;
const KEYS_PER_NODE = 40;
/**
 * Creating the keys saturates the disks. A coordinator takes up to 256 of a node's last replies for its usual speed, so the
 * fault begins only when that many have followed.
 */
const STEADY_MS = 4_000;

/** Compares a cluster that has one slow node with one that is healthy or has lost that node. */
export class Table {
  readonly peakRate: number;
  readonly usual: readonly MixedLoad[];
  private readonly options: { readonly storage: number; readonly seed: number };

  constructor(storage: number, seed = 1) {
    this.options = { storage, seed };
    const story = new Machines(this.options);
    const load = new MixedLoad(story, KEYS_PER_NODE * storage).loop(16 * storage);
    story.world.run(500);
    load.samples = [];
    story.world.run(1_500);
    this.peakRate = load.samples.length / 1.5;
    this.usual = [this.measure(() => undefined), this.measure(({ world }, node) => world.crash(node))];
  }

  /** Returns the requests that are sent from the moment at which the fault begins. */
  measure(fault: Fault): MixedLoad {
    const { storage } = this.options;
    const story = new Machines(this.options);
    const rate = LOAD * this.peakRate;
    const load = new MixedLoad(story, KEYS_PER_NODE * storage).arrive(rate);
    const process = story.processOf('n1');
    const { cpuMs } = process;
    story.world.run(STEADY_MS);
    load.samples = [];
    fault(story, 'n1', (process.cpuMs - cpuMs) / STEADY_MS);
    story.world.run(1_000 * Math.ceil((3_600 + 400 * storage) / rate));
    return load.end();
  }

  /** Describes each figure that is over its bound. With fewer than 1,000 requests of a kind, the p99.9 is the slowest. */
  excesses(load: MixedLoad): readonly string[] {
    return KINDS.flatMap((kind) => {
      const usualMs = (share: number): number =>
        Math.max(...this.usual.map((each) => each.quantileMs(kind, share)));
      const bounds = [
        [0.5, 2 * usualMs(0.5) + 1],
        [0.99, 3 * usualMs(0.99)],
        [0.999, 250],
      ] as const;
      return bounds.flatMap(([share, boundMs]) => {
        const ms = load.quantileMs(kind, share);
        return ms > boundMs
          ? `${kind}: the p${100 * share} is ${ms.toFixed(1)} ms, over ${boundMs.toFixed(1)}`
          : [];
      });
    });
  }
}
