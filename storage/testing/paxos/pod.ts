import { must } from '@circlet/shared/assert.ts';
import type { Acceptance, PaxosMessage } from '@circlet/shared/protocol/node-node/paxos.ts';
import { decodeTopology, encodeTopology, Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { DIGEST_KEY } from '../one-key.ts';
import { diskOf } from '../ring.ts';
import { readVote, type AcceptorState, type VoteStore } from '../../src/core/paxos/acceptor.ts';
import { sameBallot } from '../../src/core/paxos/ballot.ts';
import { TopologyPaxos } from '../../src/core/paxos/topology-paxos.ts';
import type { PaxosOutcome, ProposalRefusal, PaxosVerdict } from '../../src/core/paxos/contract.ts';

/**
 * A store that holds only the topology and the vote. It is cheap to copy, so that a search can branch from
 * any state.
 */
export class Disk implements VoteStore {
  readonly disk: string;
  readOnly = false;
  protected meta: ReadonlyMap<string, Uint8Array>;

  constructor(disk: string, meta: ReadonlyMap<string, Uint8Array>) {
    this.disk = disk;
    this.meta = meta;
  }

  get content(): ReadonlyMap<string, Uint8Array> {
    return this.meta;
  }

  readMeta(name: string): Uint8Array | undefined {
    return this.meta.get(name);
  }

  writeMeta(name: string, value: Uint8Array): void {
    this.meta = new Map([...this.meta, [name, value]]);
  }

  copy(): Disk {
    const copy = new Disk(this.disk, this.meta);
    copy.readOnly = this.readOnly;
    return copy;
  }

  /** Returns the disk as the next process finds it after a crash. */
  afterCrash(): Disk {
    return this.copy();
  }
}

export function diskWith(topology: Topology, disk: string): Disk {
  return new Disk(disk, new Map([['topology', encodeTopology(topology)]]));
}

/** The Paxos messages, plus a minimal topology exchange for nodes that are behind. */
export type PodMessage =
  | PaxosMessage
  | { readonly kind: 'topologyRequest' }
  | { readonly kind: 'topologyResponse'; readonly document: Uint8Array };

export type PodEvent =
  | { readonly kind: 'propose'; readonly document: Topology }
  | { readonly kind: 'tick' }
  | { readonly kind: 'message'; readonly from: string; readonly message: PodMessage };

export interface StepResult {
  readonly sent: readonly { readonly to: string; readonly message: PodMessage }[];
  /** The document accepted in this step, if any. */
  readonly voted: Acceptance | undefined;
  readonly verdict: PaxosVerdict | undefined;
  readonly refused: ProposalRefusal | undefined;
}

/**
 * A `TopologyPaxos` with only the surrounding logic that the real node provides: storing and exchanging
 * topologies.
 */
export class PaxosPod {
  readonly name: string;
  readonly store: Disk;
  readonly machine: TopologyPaxos;
  ring: Ring;

  constructor(name: string, store: Disk, random: () => number = () => 0, nowMs = 0) {
    this.name = name;
    this.store = store;
    this.ring = ringOf(must(store.readMeta('topology'), 'a pod starts with a topology'));
    this.machine = new TopologyPaxos({ store, self: name, random });
    this.machine.adopt(this.ring, nowMs);
  }

  get epoch(): number {
    return this.ring.topology.epoch;
  }

  get vote(): AcceptorState {
    return readVote(this.store, { epoch: this.epoch, topology: this.ring.digest });
  }

  handle(event: PodEvent, nowMs = 0): StepResult {
    const { vote, ring } = this;
    const { outbound, chosen, verdict, refused } = this.step(event, nowMs);
    const sent: { to: string; message: PodMessage }[] = [...outbound];
    if (event.kind === 'message') {
      const { from: to, message } = event;
      const needsTopology = verdict === 'behind' || message.kind === 'topologyRequest';
      if (needsTopology) sent.push({ to, message: { kind: 'topologyResponse', document: ring.bytes } });
      if (verdict === 'ahead') sent.push({ to, message: { kind: 'topologyRequest' } });
    }
    const { accepted } = this.vote;
    const isNew = accepted !== undefined && !sameBallot(vote.accepted?.ballot, accepted.ballot);
    if (chosen !== undefined && chosen.epoch > this.epoch) this.adopt(encodeTopology(chosen), nowMs);
    return { sent, voted: isNew ? accepted : undefined, verdict, refused };
  }

  /** Returns an independent copy of the pod in the same state. */
  copy(): PaxosPod {
    const store = this.store.copy();
    // `TopologyPaxos` replaces its fields and never mutates them, so only its store needs a deep copy.
    const machine = Object.assign(Object.create(TopologyPaxos.prototype) as TopologyPaxos, this.machine, {
      store,
    });
    return Object.assign(Object.create(PaxosPod.prototype) as PaxosPod, this, { store, machine });
  }

  private step(
    event: PodEvent,
    nowMs: number,
  ): PaxosOutcome & Partial<Pick<StepResult, 'verdict' | 'refused'>> {
    if (event.kind === 'propose') return this.machine.propose(event.document, nowMs);
    if (event.kind === 'tick') return this.machine.tick(nowMs);
    const { from, message } = event;
    if (message.kind === 'topologyRequest') return { outbound: [], chosen: undefined };
    if (message.kind === 'topologyResponse')
      return { outbound: [], chosen: decodeTopology(message.document) };
    return this.machine.receive(from, message, nowMs);
  }

  private adopt(document: Uint8Array, nowMs: number): void {
    this.store.writeMeta('topology', document);
    this.ring = ringOf(document);
    this.machine.adopt(this.ring, nowMs);
  }
}

/** Returns a pod that has not voted yet, on the disk that belongs to its name. */
export function podOf(name: string, topology: Topology, random?: () => number): PaxosPod {
  return new PaxosPod(name, diskWith(topology, diskOf(name)), random);
}

export function ringOf(document: Uint8Array): Ring {
  return new Ring(decodeTopology(document), DIGEST_KEY);
}
