import { must } from '@circlet/shared/assert.ts';
import type { Machines } from './machines.ts';
import { COORDINATORS, NATS, type Pods, STORAGE } from './pods.ts';

/** An injected fault and the function that reverts it. */
interface Fault {
  readonly description: string;
  readonly undo: () => void;
}

/** The kinds are injected in rotation, so that even a short run covers them all. */
export const KINDS = [
  ...(['kill', 'freeze', 'partition', 'breakLink', 'partitionOneWay', 'fillDisk'] as const),
  // The simulator flips bits in SQLite's files, but does not run RocksDB.
  ...(process.env['CIRCLET_ENGINE'] === 'rocksdb' ? (['flipBit'] as const) : []),
];

/**
 * Injects one fault at a time. Two at once can exceed what a write with two copies survives, so a loss would
 * prove nothing.
 */
export class Faults {
  injected = 0;
  readonly counts = new Map<string, number>();
  private readonly machines: Machines;
  private readonly pods: Pods;
  private readonly random: () => number;

  constructor(machines: Machines, pods: Pods, random: () => number) {
    this.machines = machines;
    this.pods = pods;
    this.random = random;
  }

  /** Injects the next fault. */
  async inject(): Promise<Fault> {
    const fault = await this[must(KINDS[this.injected++ % KINDS.length], 'a kind')]();
    const [kind = ''] = fault.description.split(':');
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    return fault;
  }

  private kill(): Fault {
    const pod = this.victim();
    this.pods.signal(pod, 'SIGKILL');
    return { description: `killed: ${pod}`, undo: () => this.pods.start(pod) };
  }

  private freeze(): Fault {
    const pod = this.victim();
    this.pods.signal(pod, 'SIGSTOP');
    return { description: `frozen: ${pod}`, undo: () => this.pods.signal(pod, 'SIGCONT') };
  }

  /** Partitions the machines into two random groups, regardless of their roles. */
  private partition(): Fault {
    const left = this.machines.names.filter(() => this.random() < 0.5);
    const right = this.machines.names.filter((name) => !left.includes(name));
    for (const a of left) for (const b of right) this.blockBothWays(a, b);
    return {
      description: `partitioned: ${left.join(' ')} | ${right.join(' ')}`,
      undo: () => this.machines.heal(),
    };
  }

  /** Partitions a NATS server from one other machine. All other links keep working. */
  private breakLink(): Fault {
    const a = this.pick(NATS);
    const b = this.pick(
      this.random() < 0.5 ? NATS.filter((name) => name !== a) : [...STORAGE, ...COORDINATORS],
    );
    this.blockBothWays(a, b);
    return { description: `link broken: ${a} ${b}`, undo: () => this.machines.heal() };
  }

  /** Partitions one machine in one direction: it can send but not receive, or the reverse. */
  private partitionOneWay(): Fault {
    const target = this.pick(this.machines.names);
    const isInbound = this.random() < 0.5;
    for (const other of this.machines.names)
      if (other !== target) this.machines.block(isInbound ? other : target, isInbound ? target : other);
    return {
      description: `${isInbound ? 'inbound blocked' : 'outbound blocked'}: ${target}`,
      undo: () => this.machines.heal(),
    };
  }

  private fillDisk(): Fault {
    const pod = this.pick(STORAGE);
    this.pods.fill(pod);
    return { description: `disk full: ${pod}`, undo: () => this.pods.empty(pod) };
  }

  /** The node finds the damage at some later time, when other faults may be going on. */
  private async flipBit(): Promise<Fault> {
    const pod = this.pick(STORAGE);
    const where = await this.pods.flipBit(pod, this.random);
    return { description: `bit flipped: ${pod} ${where}`, undo: () => undefined };
  }

  /**
   * Picks a storage node in the first rotation, because a short run has no second one. Later it picks any
   * machine.
   */
  private victim(): string {
    return this.pick(this.injected <= KINDS.length ? STORAGE : this.machines.names);
  }

  private blockBothWays(a: string, b: string): void {
    this.machines.block(a, b);
    this.machines.block(b, a);
  }

  private pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.random() * items.length)] as T;
  }
}
