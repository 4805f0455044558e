import { must } from '../src/assert.ts';
import { Prng } from '../src/prng.ts';
import type { SwimEffect, SwimMessage, SwimViolation, SwimTimer } from '../src/swim/contract.ts';
import type { Liveness } from '../src/swim/member.ts';
import { Swim } from '../src/swim/swim.ts';
import { VirtualNetwork } from './virtual-network.ts';

interface SwimClusterOptions {
  readonly size: number;
  readonly seed: number;
  /** Makes the bus report a missing subscriber to the sender at once. */
  readonly busHints?: boolean;
}

interface Node {
  readonly name: string;
  /** Clocks are monotonic but not comparable. */
  readonly clockOffsetMs: number;
  readonly swim: Swim;
  /** The events that wait while the node is paused. */
  backlog: Event[] | undefined;
}

type Event =
  | { readonly kind: 'message'; readonly from: string; readonly message: SwimMessage }
  | { readonly kind: 'timer'; readonly timer: SwimTimer }
  | { readonly kind: 'unreachable'; readonly name: string };

/** SWIM machines on a network with delays of 1 to 20 ms, loss, partitions and pauses. */
export class SwimCluster extends VirtualNetwork<Node, Event, SwimMessage> {
  readonly names: readonly string[];
  /** Probability that a message vanishes. */
  loss = 0;
  /** One-way partitions, as `from>to`. */
  readonly partitions = new Set<string>();
  readonly changes: { observer: string; name: string; status: Liveness }[] = [];
  readonly violations: SwimViolation[] = [];
  largestMessage = 0;
  private readonly prng: Prng;
  private readonly busHints: boolean;

  constructor({ size, seed, busHints = false }: SwimClusterOptions) {
    super();
    this.prng = new Prng(seed);
    this.busHints = busHints;
    this.loses = (from, to) => this.partitions.has(`${from}>${to}`) || this.prng.next() < this.loss;
    this.names = Array.from({ length: size }, (_, i) => `node-${String(i).padStart(2, '0')}`);
    for (const name of this.names) this.start(name);
  }

  get size(): number {
    return this.names.length;
  }

  swim(name: string): Swim {
    return this.pod(name).swim;
  }

  name(index: number): string {
    return must(this.names[index], `no node ${index}`);
  }

  /** Starts a process with no memory. */
  start(name: string): void {
    const swim = new Swim({ self: name, random: new Prng(this.prng.u32()).next });
    const node = { name, clockOffsetMs: Math.floor(this.prng.next() * 1e6), swim, backlog: undefined };
    this.pods.set(name, node);
    swim.setRoster(this.names);
    this.perform(node, swim.start(this.nowMs + node.clockOffsetMs));
  }

  pause(name: string): void {
    this.pod(name).backlog = [];
  }

  /** Handles the backlog. With `lost`, the bus has dropped the messages and only the late timers remain. */
  resume(name: string, mail: 'kept' | 'lost'): void {
    const node = this.pod(name);
    const backlog = must(node.backlog, `${name} is paused`);
    node.backlog = undefined;
    for (const event of backlog) if (mail === 'kept' || event.kind === 'timer') this.handle(node, event);
  }

  partition(a: string, b: string): void {
    this.partitions.add(`${a}>${b}`).add(`${b}>${a}`);
  }

  /** Delivers a hand-made message. */
  forge(from: string, to: string, message: SwimMessage): void {
    this.handle(this.pod(to), { kind: 'message', from, message });
  }

  /** Whether every running node sees all of `names` as `status`. */
  agree(names: readonly string[], status: Liveness): boolean {
    return [...this.pods.values()].every(({ swim }) => names.every((name) => swim.status(name) === status));
  }

  handle(node: Node, event: Event): void {
    const { swim, backlog } = node;
    const localMs = this.nowMs + node.clockOffsetMs;
    if (backlog !== undefined) backlog.push(event);
    else if (event.kind === 'message') this.perform(node, swim.receive(event.from, event.message, localMs));
    else if (event.kind === 'timer') this.perform(node, swim.timer(event.timer, localMs));
    else this.perform(node, swim.unreachable(event.name, localMs));
  }

  protected delayMs(): number {
    return 1 + this.prng.next() * 19;
  }

  private perform(node: Node, effects: readonly SwimEffect[]): void {
    for (const effect of effects) {
      if (effect.kind === 'send') this.send(node, effect.to, effect.message);
      else if (effect.kind === 'schedule')
        this.schedule(effect.afterMs, node, { kind: 'timer', timer: effect.timer });
      else if (effect.kind === 'changed')
        this.changes.push({ observer: node.name, name: effect.name, status: effect.status });
      else this.violations.push(effect.notice);
    }
  }

  private send(node: Node, to: string, message: SwimMessage): void {
    this.largestMessage = Math.max(this.largestMessage, message.updates.length);
    if (this.busHints && !this.pods.has(to)) this.schedule(2, node, { kind: 'unreachable', name: to });
    this.transmit(node.name, to, message, { kind: 'message', from: node.name, message });
  }
}
