import type { PaxosMessage } from '@circlet/shared/protocol/node-node/paxos.ts';
import type { Ring, Topology } from '@circlet/shared/ring/topology.ts';
import { log, type Step, toPeer } from '../effects.ts';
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

  adopt(step: Step, ring: Ring): void {
    this.paxos.adopt(ring, step.now.monoMs);
  }

  /** Whether a proposal of this node is in progress. */
  get isBusy(): boolean {
    return this.paxos.proposal === 'running';
  }

  /** Proposes the next topology. Does nothing while another proposal of this node is in progress. */
  propose(step: Step, next: Topology): Topology | undefined {
    if (this.isBusy) return undefined;
    const { refused, ...outcome } = this.paxos.propose(next, step.now.monoMs);
    if (refused !== undefined) {
      const reason = typeof refused === 'string' ? refused : refused.unsound;
      step.effects.push(log('warn', 'proposal_refused', { reason }));
    }
    return this.send(step, outcome);
  }

  /** Runs once a second, to retry. */
  tick(step: Step): Topology | undefined {
    return this.send(step, this.paxos.tick(step.now.monoMs));
  }

  /** Handles a message, and reports how the sender's topology compares with ours. */
  receive(step: Step, from: string, message: PaxosMessage) {
    const { verdict, ...outcome } = this.paxos.receive(from, message, step.now.monoMs);
    return { verdict, chosen: this.send(step, outcome) };
  }

  private send(step: Step, { outbound, chosen }: PaxosOutcome): Topology | undefined {
    for (const { to, message } of outbound) step.effects.push(toPeer(to, message));
    // A full disk cannot store the topology. Peers send it again later.
    return this.store.readOnly ? undefined : chosen;
  }
}
