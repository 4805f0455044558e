import { must } from '@circlet/shared/assert.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { EVERY_STORAGE } from '@circlet/shared/host/machine.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import { TopologySightings } from '@circlet/shared/ring/topology-sightings.ts';
import { type PreferenceList, PreferenceLists } from '@circlet/shared/ring/preference-list.ts';
import { decodeTopology, type Member, Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { NodeView } from './node-view.ts';
import { Settling } from './settling.ts';
import type { Step } from '../step.ts';

/**
 * What this coordinator knows of the cluster: the topology, which it learns from storage pods and never decides, and each
 * of them by its pulse.
 */
export class Membership {
  /** Once a topology was learnt. */
  ring: Ring | undefined;
  isConnected = false;
  readonly cluster: string;
  private readonly step: Step;
  private readonly smallBytesMax: number;
  private readonly clusterKey: SipKey;
  private readonly nodes = new Map<string, NodeView>();
  private lists: PreferenceLists | undefined;
  /** When any member was last heard. */
  private readonly bus = { heardMs: Number.NEGATIVE_INFINITY };
  private settling = new Settling();
  private connectedMs = Number.NEGATIVE_INFINITY;
  private readonly census = new TopologySightings();
  /** When all storage pods were last asked for their topology. */
  private askedAllMs = Number.NEGATIVE_INFINITY;
  private adoptedMs = Number.NEGATIVE_INFINITY;
  /** Members that the topology before did not have. */
  private newcomers: readonly string[] = [];

  constructor(step: Step, cluster: string, clusterKey: SipKey, smallBytesMax = SMALL_BYTES_MAX) {
    this.step = step;
    this.smallBytesMax = smallBytesMax;
    this.cluster = cluster;
    this.clusterKey = clusterKey;
  }

  node(name: string): NodeView {
    let view = this.nodes.get(name);
    if (view === undefined) {
      view = new NodeView(name, this.bus);
      this.nodes.set(name, view);
    }
    return view;
  }

  /** For operators, who may ask of anybody. */
  seen(name: string): Pick<NodeView, 'pulse' | 'wallClock'> & { readonly reachable: boolean } {
    const view = this.nodes.get(name);
    return {
      reachable: view?.isReachable(this.step.nowMs) ?? false,
      pulse: view?.pulse,
      wallClock: view?.wallClock,
    };
  }

  preferences(vnode: number): PreferenceList {
    return must(this.lists, 'operations begin when there is a topology').of(vnode);
  }

  /** A member that came with this topology is not ready, and may be in a moment. */
  get awaitsMembers(): boolean {
    const { nowMs } = this.step;
    if (nowMs - this.adoptedMs > NEWCOMERS_MS) return false;
    return this.newcomers.some((name) => !this.node(name).isUsable(nowMs));
  }

  isUsable(name: string): boolean {
    return this.isConnected && this.node(name).isUsable(this.step.nowMs);
  }

  /** Active members that can propose a change, in name order: one whose disk is full can propose nothing. */
  get proposers(): readonly string[] | undefined {
    const canPropose = ({ name, state }: Member) =>
      this.isConnected && state === 'active' && this.node(name).isWritable(this.step.nowMs);
    return this.ring?.topology.members.filter(canPropose).map(({ name }) => name);
  }

  /** See {@link Settling}. */
  get isSettled(): boolean {
    return this.settling.isSettled;
  }

  // ---- pulse ----

  connected(isUp: boolean): void {
    this.isConnected = isUp;
    this.connectedMs = this.step.nowMs;
    this.settling = new Settling();
    if (isUp) this.echoAll();
  }

  /** Of every message from a storage pod. Undefined when that is no member. */
  heard({ name, boot }: FrameHeader, isEcho: boolean): NodeView | undefined {
    if (this.ring?.member(name) === undefined) return undefined;
    const view = this.node(name);
    const isRestarted = view.boot !== undefined && view.boot !== boot;
    this.bus.heardMs = this.step.nowMs;
    view.heard(boot, this.step.nowMs);
    // It is of no use until its new process has answered an echo.
    if (isRestarted && !isEcho) this.heartbeat(view);
    return view;
  }

  echoAll(): void {
    const { step, ring } = this;
    if (ring === undefined || this.isForsaken(ring)) {
      this.askedAllMs = step.nowMs;
      step.send(EVERY_STORAGE, { kind: 'topologyRequest' });
    }
    if (ring === undefined) return;
    const views = ring.topology.members.map(({ name }) => this.node(name));
    // The answer of any other pod ends the doubt.
    const isInDoubt = views.some((view) => view.isInDoubt);
    for (const view of views) if (isInDoubt || view.echoDue(step.nowMs)) this.heartbeat(view);
    this.settle();
  }

  private heartbeat(view: NodeView): void {
    const { step } = this;
    const { name } = view;
    view.echoSentMs = step.nowMs;
    // A pod is asked to read only after it has answered an echo, so it knows the allowance by then.
    step.send({ role: 'storage', name }, { kind: 'allowance', readId: undefined, bytes: this.smallBytesMax });
    step.send({ role: 'storage', name }, { kind: 'heartbeat', id: 0, sentMs: Math.floor(step.nowMs) });
  }

  private settle(): void {
    if (this.isSettled || this.ring === undefined) return;
    const { members, replicas } = this.ring.topology;
    const met = members.filter(
      ({ name }) => this.isUsable(name) && this.node(name).heardMs >= this.connectedMs,
    );
    this.settling.observe(met.length, members.length, replicas, this.step.nowMs);
  }

  heartbeatAck(from: FrameHeader, view: NodeView, message: MessageOf<'heartbeatAck'>): void {
    const { ring: ours, step } = this;
    if (message.sentMs > step.nowMs) return;
    if (view.heartbeatAck(message, step.nowMs)) step.log('alarm', 'clock_jump', { node: from.name });
    this.settle();
    if (from.topology === ours?.digest) {
      // Only a disk that its topology names is ready.
      if (message.ready) this.census.record(from.name, ours.topology.generation, ours.digest, step.nowMs);
    } else if (
      from.epoch > 0 &&
      this.census.generationOf(from.name, from.topology, step.nowMs - TOLD_AGAIN_MS) === undefined
    ) {
      step.send(addressOf(from), { kind: 'topologyRequest' });
    }
  }

  // ---- topology ----

  tell(to: FrameHeader): void {
    if (this.ring !== undefined)
      this.step.send(addressOf(to), { kind: 'topologyResponse', document: this.ring.bytes });
  }

  /** True when it is the one to follow from now on. */
  told(from: FrameHeader, document: Uint8Array): boolean {
    const topology = decodeTopology(document);
    if (topology.cluster !== this.cluster) return false;
    this.census.record(from.name, topology.generation, from.topology, this.step.nowMs);
    const before = this.ring;
    if (before !== undefined && !this.isToFollow(before.topology, topology)) return false;
    this.adopt(new Ring(topology, this.clusterKey), before);
    return true;
  }

  private adopt(ring: Ring, before: Ring | undefined): void {
    const { step } = this;
    const { epoch, generation, members } = ring.topology;
    if (before !== undefined && before.topology.generation !== generation)
      step.log('alarm', 'topology_replaced', { epoch });
    const isNew = ({ name, disk }: Member) => before !== undefined && before.member(name)?.disk !== disk;
    this.newcomers = members.filter(isNew).map(({ name }) => name);
    this.adoptedMs = step.nowMs;
    this.ring = ring;
    this.lists = new PreferenceLists(ring);
    step.effects.push({ kind: 'epoch', epoch, topology: ring.digest });
    step.log('info', 'topology_adopted', { epoch, members: members.length });
    for (const name of this.nodes.keys()) if (ring.member(name) === undefined) this.nodes.delete(name);
  }

  /**
   * Epochs never go back, though pods that have not heard of ours tell of the one before. They say nothing of another
   * incarnation: a cluster of our name was wiped then, and one was founded since. We are with the one on which more pods act,
   * a majority of its own, so that neither an old disk nor a cut drives us to and fro. Either way a quorum is one of pods that
   * act on one document: each refuses what is asked under another, and an operation that starts again counts nobody twice.
   */
  private isToFollow(ours: Topology, other: Topology): boolean {
    if (other.generation === ours.generation) return other.epoch > ours.epoch;
    return this.census.isOutnumbered(ours, other, this.step.nowMs - LATELY_MS);
  }

  /** No majority acts on our topology: there may be another cluster, whose pods have names that we do not know. */
  private isForsaken({ topology }: Ring): boolean {
    const sinceMs = this.step.nowMs - LATELY_MS;
    return this.askedAllMs < sinceMs && this.adoptedMs < sinceMs && !this.census.isAlive(topology, sinceMs);
  }
}

/** Pods answer echoes each second. */
const LATELY_MS = 5_000;
/** What a pod told is known for so long, if it still acts on that. */
const TOLD_AGAIN_MS = 2_000;
/** Within a second a pod has learnt that it is a member, and been reached by another. */
const NEWCOMERS_MS = 3_000;
