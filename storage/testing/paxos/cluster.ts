import { must } from '@circlet/shared/assert.ts';
import { Prng } from '@circlet/shared/prng.ts';
import type { Topology } from '@circlet/shared/ring/topology.ts';
import { VirtualNetwork } from '@circlet/shared/testing/virtual-network.ts';
import { type Disk, PaxosPod, podOf, type PodEvent, type PodMessage } from './pod.ts';

const TICK_MS = 100;

/** Simulated Paxos nodes on a network with delays of 1 to 20 ms. Each node ticks ten times a second. */
export class PaxosCluster extends VirtualNetwork<PaxosPod, PodEvent, PodMessage> {
  private readonly disks = new Map<string, Disk>();
  private readonly prng: Prng;

  constructor(topology: Topology, seed: number) {
    super();
    this.prng = new Prng(seed);
    for (const { name } of topology.members) {
      this.disks.set(name, podOf(name, topology).store);
      this.start(name);
    }
  }

  get alive(): readonly PaxosPod[] {
    return [...this.pods.values()];
  }

  start(name: string): void {
    const disk = must(this.disks.get(name), `${name} has a disk`);
    const pod = new PaxosPod(name, disk, this.prng.next, this.nowMs);
    this.pods.set(name, pod);
    this.schedule(this.prng.next() * TICK_MS, pod, { kind: 'tick' });
  }

  propose(name: string, document: Topology): void {
    this.handle(this.pod(name), { kind: 'propose', document });
  }

  handle(pod: PaxosPod, event: PodEvent): void {
    for (const { to, message } of pod.handle(event, this.nowMs).sent)
      this.transmit(pod.name, to, message, { kind: 'message', from: pod.name, message });
    if (event.kind === 'tick') this.schedule(TICK_MS, pod, event);
  }

  protected delayMs(): number {
    return 1 + this.prng.next() * 19;
  }
}
