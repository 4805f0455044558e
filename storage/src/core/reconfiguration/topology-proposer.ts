import type { PaxosMessage } from '@circlet/shared/protocol/node-node/paxos.ts';
import type { Ring, Topology } from '@circlet/shared/ring/topology.ts';
import { log, type Cycle, toPeer } from '../effects.ts';
import type { PaxosOutcome } from '../paxos/contract.ts';
import { TopologyPaxos } from '../paxos/topology-paxos.ts';
import type { Store } from '../store/store.ts';

/** Runs {@link TopologyPaxos} inside a node. A topology that a method returns was chosen and must be adopted. */
export class TopologyProposer {
  private readonly store: Store;
  private readonly paxos: TopologyPaxos;

  constructor(name: string, store: Store, random: () => number) {
    this.store = store;
    this.paxos = new TopologyPaxos({ store, self: name, random });
  }

  adopt(cycle: Cycle, ring: Ring): void {
    this.paxos.adopt(ring, cycle.now.monoMs);
  }

  /** Whether a proposal of this node is in progress. */
  get isBusy(): boolean {
    return this.paxos.proposal === 'running';
  }

  /** Proposes the next topology. Does nothing while another proposal of this node is in progress. */
  propose(cycle: Cycle, next: Topology): Topology | undefined {
    if (this.isBusy) return undefined;
    const { refused, ...outcome } = this.paxos.propose(next, cycle.now.monoMs);
    if (refused !== undefined) {
      const reason = typeof refused === 'string' ? refused : refused.unsound;
      cycle.effects.push(log('warn', 'proposal_refused', { reason }));
    }
    return this.send(cycle, outcome);
  }

  /** Runs once a second, to retry. */
  tick(cycle: Cycle): Topology | undefined {
    return this.send(cycle, this.paxos.tick(cycle.now.monoMs));
  }

  /** Handles a message, and reports how the sender's topology compares with ours. */
  receive(cycle: Cycle, from: string, message: PaxosMessage) {
    const { verdict, ...outcome } = this.paxos.receive(from, message, cycle.now.monoMs);
    return { verdict, chosen: this.send(cycle, outcome) };
  }

  private send(cycle: Cycle, { outbound, chosen }: PaxosOutcome): Topology | undefined {
    for (const { to, message } of outbound) cycle.effects.push(toPeer(to, message));
    // A full disk cannot store the topology. Peers send it again later.
    return this.store.readOnly ? undefined : chosen;
  }
}
