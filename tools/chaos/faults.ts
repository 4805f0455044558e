import { must } from '@circlet/shared/assert.ts';
import type { Machines } from './machines.ts';
import { COORDINATORS, NATS, type Pods, STORAGE } from './pods.ts';

/** What happens, and how it is made good. */
interface Fault {
  readonly what: string;
  readonly undo: () => void;
}

/** In turn, so that a short run has them all. */
export const KINDS = ['kill', 'freeze', 'part', 'split', 'deafen', 'fill'] as const;

/** One fault at a time befalls the machines: two of them can be more than two copies survive, and nothing would be learnt from it. */
export class Faults {
  begun = 0;
  readonly counts = new Map<string, number>();
  private readonly machines: Machines;
  private readonly pods: Pods;
  private readonly random: () => number;

  constructor(machines: Machines, pods: Pods, random: () => number) {
    this.machines = machines;
    this.pods = pods;
    this.random = random;
  }

  /** Returns what undoes it. */
  begin(): Fault {
    const fault = this[must(KINDS[this.begun++ % KINDS.length], 'a kind')]();
    const [kind = ''] = fault.what.split(':');
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1);
    return fault;
  }

  private kill(): Fault {
    const pod = this.victim();
    this.pods.signal(pod, 'SIGKILL');
    return { what: `killed: ${pod}`, undo: () => this.pods.start(pod) };
  }

  private freeze(): Fault {
    const pod = this.victim();
    this.pods.signal(pod, 'SIGSTOP');
    return { what: `frozen: ${pod}`, undo: () => this.pods.signal(pod, 'SIGCONT') };
  }

  /** Some machines on either side, of every kind. */
  private part(): Fault {
    const left = this.machines.names.filter(() => this.random() < 0.5);
    const right = this.machines.names.filter((name) => !left.includes(name));
    for (const a of left) for (const b of right) this.cutBoth(a, b);
    return { what: `parted: ${left.join(' ')} | ${right.join(' ')}`, undo: () => this.machines.heal() };
  }

  /** Two machines do not hear each other, and everybody else hears both. */
  private split(): Fault {
    const a = this.pick(NATS);
    const b = this.pick(
      this.random() < 0.5 ? NATS.filter((name) => name !== a) : [...STORAGE, ...COORDINATORS],
    );
    this.cutBoth(a, b);
    return { what: `split: ${a} ${b}`, undo: () => this.machines.heal() };
  }

  /** One is heard and hears nothing, or the other way round. */
  private deafen(): Fault {
    const one = this.pick(this.machines.names);
    const isDeaf = this.random() < 0.5;
    for (const other of this.machines.names)
      if (other !== one) this.machines.cut(isDeaf ? other : one, isDeaf ? one : other);
    return { what: `${isDeaf ? 'deaf' : 'mute'}: ${one}`, undo: () => this.machines.heal() };
  }

  private fill(): Fault {
    const pod = this.pick(STORAGE);
    this.pods.fill(pod);
    return { what: `full: ${pod}`, undo: () => this.pods.empty(pod) };
  }

  /** At first one with a disk: a short run has no second. */
  private victim(): string {
    return this.pick(this.begun <= KINDS.length ? STORAGE : this.machines.names);
  }

  private cutBoth(a: string, b: string): void {
    this.machines.cut(a, b);
    this.machines.cut(b, a);
  }

  private pick<T>(of: readonly T[]): T {
    return of[Math.floor(this.random() * of.length)] as T;
  }
}
