import { must } from '@circlet/shared/assert.ts';
import { TimerQueue } from '@circlet/shared/host/timer-queue.ts';
import { Prng } from '@circlet/shared/prng.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { type Disk, PaxosPod, podOf, type PodEvent, type PodMessage, type StepResult } from './pod.ts';

interface Delivery {
  readonly to: PaxosPod;
  readonly event: PodEvent;
}

/** Simulated Paxos nodes on a network with delays of 1 to 20 ms. Each node ticks ten times a second. */
export class PaxosCluster {
  static readonly TICK_MS = 100;
  nowMs = 0;
  sent = 0;
  /** Selects the messages to drop. */
  loses: (from: string, to: string, message: PodMessage) => boolean = () => false;
  private readonly pods = new Map<string, PaxosPod>();
  private readonly disks = new Map<string, Disk>();
  private readonly queue = new TimerQueue<Delivery>();
  private readonly prng: Prng;

  constructor(topology: Topology, seed: number) {
    this.prng = new Prng(seed);
    for (const { name } of topology.members) {
      this.disks.set(name, podOf(name, topology).store);
      this.start(name);
    }
  }

  get alive(): readonly PaxosPod[] {
    return [...this.pods.values()];
  }

  pod(name: string): PaxosPod {
    return must(this.pods.get(name), `${name} runs`);
  }

  start(name: string): void {
    const disk = must(this.disks.get(name), `${name} has a disk`);
    const pod = new PaxosPod(name, disk, this.prng.next, this.nowMs);
    this.pods.set(name, pod);
    this.queue.push(this.nowMs + this.prng.next() * PaxosCluster.TICK_MS, {
      to: pod,
      event: { kind: 'tick' },
    });
  }

  crash(name: string): void {
    this.pods.delete(name);
  }

  propose(name: string, document: Topology): StepResult {
    return this.handle(this.pod(name), { kind: 'propose', document });
  }

  /** Runs until `holds` is true and returns that time, or returns undefined after `atMostMs`. */
  runUntil(holds: () => boolean, atMostMs: number): number | undefined {
    const endMs = this.nowMs + atMostMs;
    while (!holds()) {
      const dueMs = this.queue.nextMs;
      if (dueMs === undefined || dueMs > endMs) return undefined;
      this.nowMs = dueMs;
      const { to, event } = must(this.queue.pop(dueMs), 'an event is due');
      if (this.pods.get(to.name) !== to) continue;
      this.handle(to, event);
      if (event.kind === 'tick') this.queue.push(this.nowMs + PaxosCluster.TICK_MS, { to, event });
    }
    return this.nowMs;
  }

  private handle(pod: PaxosPod, event: PodEvent): StepResult {
    const step = pod.handle(event, this.nowMs);
    for (const { to, message } of step.sent) {
      this.sent++;
      const receiver = this.pods.get(to);
      if (receiver === undefined || this.loses(pod.name, to, message)) continue;
      const atMs = this.nowMs + 1 + this.prng.next() * 19;
      this.queue.push(atMs, { to: receiver, event: { kind: 'message', from: pod.name, message } });
    }
    return step;
  }
}
