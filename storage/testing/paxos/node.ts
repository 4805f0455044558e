import { must } from '@circlet/shared/assert.ts';
import type {
  Acceptance,
  TopologyBallot,
  PaxosMessage,
  PaxosInstance,
} from '@circlet/shared/protocol/node-node/paxos.ts';
import { encodeTopology, Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { MemoryStore } from '../../src/core/store/memory-store.ts';
import { DIGEST_KEY } from '../one-key.ts';
import { diskOf, topologyOf } from '../ring.ts';
import { readVote, type AcceptorState } from '../../src/core/paxos/acceptor.ts';
import { TopologyPaxos } from '../../src/core/paxos/topology-paxos.ts';
import type { PaxosOutcome } from '../../src/core/paxos/contract.ts';

export const NAMES = ['a', 'b', 'c'];
export const BASE = topologyOf(NAMES);
export const ringOf = (topology: Topology) => new Ring(topology, DIGEST_KEY);
export const instanceOf = (topology: Topology): PaxosInstance => ({
  epoch: topology.epoch,
  topology: ringOf(topology).digest,
});
export const BASE_INSTANCE = instanceOf(BASE);
/** Returns a successor of `BASE` that is unique to the proposer `by`. */
export const next = (by: string): Topology => topologyOf([...NAMES, `by-${by}`], 2);
export const documentOf = (by: string): Uint8Array => encodeTopology(next(by));
export const ballot = (round: number, node: string): TopologyBallot => ({ round, node });

export const prepare = (inBallot: TopologyBallot): PaxosMessage => ({
  kind: 'epochPrepare',
  instance: BASE_INSTANCE,
  ballot: inBallot,
});
export const promise = (inBallot: TopologyBallot, accepted?: Acceptance): PaxosMessage => ({
  kind: 'epochPromise',
  instance: BASE_INSTANCE,
  ballot: inBallot,
  accepted,
});
export const accept = (inBallot: TopologyBallot, document: Uint8Array): PaxosMessage => ({
  kind: 'epochAccept',
  instance: BASE_INSTANCE,
  ballot: inBallot,
  document,
});
export const accepted = (inBallot: TopologyBallot): PaxosMessage => ({
  kind: 'epochAccepted',
  instance: BASE_INSTANCE,
  ballot: inBallot,
});
export const refused = (inBallot: TopologyBallot, promised: TopologyBallot): PaxosMessage => ({
  kind: 'epochRefused',
  instance: BASE_INSTANCE,
  ballot: inBallot,
  promised,
});

/** One `TopologyPaxos` with a store that counts its writes. */
export class Node {
  readonly store: CountingStore;
  paxos: TopologyPaxos;
  readonly name: string;

  constructor(name: string, topology: Topology = BASE, disk = diskOf(name)) {
    this.name = name;
    this.store = new CountingStore(disk);
    this.paxos = this.start(topology);
  }

  restart(topology: Topology = BASE): void {
    this.paxos = this.start(topology);
  }

  receive(from: string, message: PaxosMessage, nowMs = 0): ReturnType<TopologyPaxos['receive']> {
    return this.paxos.receive(from, message, nowMs);
  }

  vote(topology: Topology = BASE): AcceptorState {
    return readVote(this.store, instanceOf(topology));
  }

  private start(topology: Topology): TopologyPaxos {
    const paxos = new TopologyPaxos({ store: this.store, self: this.name, random: () => 0 });
    paxos.adopt(ringOf(topology), 0);
    return paxos;
  }
}

class CountingStore extends MemoryStore {
  writes = 0;

  override writeMeta(name: string, value: Uint8Array): void {
    this.writes++;
    super.writeMeta(name, value);
  }
}

export const sentMessages = ({ outbound }: PaxosOutcome) =>
  outbound.map(({ to, message }) => ({ to, ...message }));
export const kinds = ({ outbound }: PaxosOutcome) =>
  outbound.map(({ to, message }) => `${message.kind} to ${to}`);
export const ballotIn = ({ outbound }: PaxosOutcome): TopologyBallot => {
  const message = must(outbound[0], 'a message was sent').message;
  return must('ballot' in message ? message.ballot : undefined, 'the message has a ballot');
};
