import { unreachable } from '../assert.ts';
import { Awareness } from './awareness.ts';
import { type SwimConfig, swimConfig } from './config.ts';
import type { SwimEffect, SwimMessage, SwimViolation, SwimTimer } from './contract.ts';
import { Dissemination, transmitLimit } from './dissemination.ts';
import {
  INCARNATION_JUMP_MAX,
  isIncarnation,
  type Liveness,
  type MemberUpdate,
  refutation,
} from './member.ts';
import { GossipPeer } from './peer.ts';
import { Probe } from './probe.ts';
import { type Relay, Relays } from './relays.ts';
import { sample, Rotation } from './rotation.ts';
import { suspicionTimeoutMs } from './suspicion.ts';

export interface SwimOptions {
  readonly self: string;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  readonly config?: Partial<SwimConfig>;
}

type DistributiveOmit<T, K extends PropertyKey> = T extends unknown ? Omit<T, K> : never;

/** A message without the common envelope. */
type Body = DistributiveOmit<SwimMessage, 'incarnation' | 'updates'>;

/**
 * SWIM with suspicion (Das, Gupta, Motivala 2002, 4.2) and Lifeguard (Dadgar et al. 2018), for a given
 * roster.
 *
 *                     own probe failed, or hearsay of suspect | down
 *           alive  --------------------------------------------------->  suspect
 *             ^  ^______________ higher incarnation ____________________/   |
 *             |                                                             | own probe failed, and no
 *             |                                                             v response for the timeout
 *             +----------------- higher incarnation ---------------------  down
 *
 * Three rules make lying and faulty nodes harmless:
 * - a member is `down` only if our own probe of it failed, directly and through helpers, and then neither an
 *   ack nor a refutation arrived for the suspicion timeout;
 * - an accusation is never relayed: a node accuses only members that its own probe missed, so accusers are
 *   independent;
 * - every node that believes an accusation includes it in each message to the accused, which can then refute
 *   it.
 *
 * Members that are down stay in the rotation, so the two sides of a healed partition find each other. Every
 * pair of members talks directly from time to time and exchanges its views of each other, so lost gossip only
 * delays agreement. `nowMs` is monotonic. Methods return effects in the order they are to be performed, and
 * never throw.
 */
export class Swim {
  private readonly self: string;
  private readonly random: () => number;
  private readonly config: SwimConfig;
  private readonly awareness: Awareness;
  private readonly rotation: Rotation;
  private readonly news = new Dissemination();
  private readonly relays = new Relays();
  /** The roster without ourselves, sorted by name. */
  private peers: ReadonlyMap<string, GossipPeer> = new Map();
  private isMember = false;
  private incarnation = 0;
  /**
   * Numbers probes, relays and timers. It starts at random, so that acks meant for an earlier boot match
   * nothing.
   */
  private lastNumber: number;
  /** The probe in progress. */
  private probe: Probe | undefined;
  private period: number | undefined;
  private periodIsEarly = false;
  private effects: SwimEffect[] = [];

  constructor(options: SwimOptions) {
    this.self = options.self;
    this.random = options.random;
    this.config = swimConfig(options.config);
    this.awareness = new Awareness(this.config.awarenessMax);
    this.rotation = new Rotation(options.random);
    this.lastNumber = Math.floor(options.random() * 2 ** 32);
  }

  /**
   * Replaces the roster. New names count as alive until a probe says otherwise; those that left are forgotten, their
   * incarnation too. A node outside its own roster neither probes nor is probed.
   */
  setRoster(names: readonly string[]): void {
    const sorted = [...new Set(names)].toSorted();
    const others = sorted.filter((name) => name !== this.self);
    this.isMember = others.length < sorted.length;
    for (const name of this.peers.keys()) if (!others.includes(name)) this.forget(name);
    this.peers = new Map(others.map((name) => [name, this.peers.get(name) ?? this.newPeer(name)]));
    this.rotation.reset(this.isMember ? others : []);
  }

  /** Starts the probe loop, at a random point of the first period so that nodes do not probe in step. */
  start(nowMs: number): SwimEffect[] {
    this.probe = undefined;
    this.period = this.nextNumber();
    const afterMs = this.random() * this.config.probeIntervalMs;
    this.schedule({ kind: 'period', generation: this.period, dueMs: nowMs + afterMs }, nowMs);
    return this.flush();
  }

  receive(from: string, message: SwimMessage, nowMs: number): SwimEffect[] {
    const peer = this.peers.get(from);
    if (peer === undefined) this.notice('outside roster', from, from);
    else if (!isIncarnation(message.incarnation) || !Number.isSafeInteger(message.seq))
      this.notice('malformed', from, from);
    else {
      this.hearItself(peer, message.incarnation);
      this.hearUpdates(from, message.updates, nowMs);
      this.handle(from, message, nowMs);
      this.probeEarly(nowMs);
    }
    return this.flush();
  }

  timer(timer: SwimTimer, nowMs: number): SwimEffect[] {
    if (!this.isCurrent(timer)) return [];
    // A timer this late means that this process was paused, so missed responses say nothing about its peers.
    if (nowMs - timer.dueMs > this.config.probeIntervalMs) this.onResume();
    switch (timer.kind) {
      case 'period':
        if (this.probe !== undefined) this.onProbeFailed(this.probe, nowMs);
        this.beginPeriod(nowMs, false);
        break;
      case 'ackTimeout':
        if (this.probe !== undefined) this.askHelpers(this.probe);
        break;
      case 'relayTimeout':
        this.report(this.relays.onTimeout(timer.origin, timer.generation), false);
        break;
      case 'suspicion':
        this.markDown(timer.name);
        break;
    }
    return this.flush();
  }

  /**
   * Handles the bus's report that `name` has no subscriber. It triggers a probe but is never a verdict,
   * because a subscription made a moment ago looks the same. Names outside the roster and members that are
   * down are ignored.
   */
  unreachable(name: string, nowMs: number): SwimEffect[] {
    const peer = this.peers.get(name);
    if (peer === undefined || peer.status === 'down') return [];
    if (this.probe?.target === name) this.askHelpers(this.probe);
    else this.rotation.prioritise(name);
    this.probeEarly(nowMs);
    return this.flush();
  }

  /** Undefined for a name outside the roster. */
  status(name: string): Liveness | undefined {
    if (name === this.self) return this.isMember ? 'alive' : undefined;
    return this.peers.get(name)?.status;
  }

  /** The whole roster sorted by name; ourselves, if we are in it, as alive. */
  members(): readonly MemberUpdate[] {
    const all = [...this.peers.values()].map((peer) => peer.claim);
    if (this.isMember) all.push({ name: this.self, status: 'alive', incarnation: this.incarnation });
    return all.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  }

  // Probing.

  private beginPeriod(nowMs: number, isEarly: boolean): void {
    this.periodIsEarly = isEarly;
    this.probe = undefined;
    this.period = this.nextNumber();
    const periodMs = this.awareness.scale(this.config.probeIntervalMs);
    this.schedule({ kind: 'period', generation: this.period, dueMs: nowMs + periodMs }, nowMs);
    const target = this.rotation.next();
    if (target === undefined) return;
    const seq = this.nextNumber();
    const timeoutMs = this.awareness.scale(this.config.probeTimeoutMs);
    this.probe = new Probe(target, seq);
    this.send(target, { kind: 'ping', seq });
    this.schedule({ kind: 'ackTimeout', generation: seq, dueMs: nowMs + timeoutMs }, nowMs);
  }

  /**
   * Starts the next period early for an urgent member, if the current probe is finished. At most every second
   * period starts early, so alarms, true or false, at most double the probing.
   */
  private probeEarly(nowMs: number): void {
    const isIdle = this.period !== undefined && this.probe === undefined && !this.periodIsEarly;
    if (isIdle && this.rotation.hasUrgent) this.beginPeriod(nowMs, true);
  }

  private askHelpers(probe: Probe): void {
    // A member that is down needs no indirect probes; one ping per round detects its return.
    if (probe.isIndirect || this.peers.get(probe.target)?.status === 'down') return;
    const candidates = [...this.peers.values()].filter(
      ({ name, status }) => status !== 'down' && name !== probe.target,
    );
    const helpers = sample(candidates, this.random, this.config.indirectProbes);
    probe.setHelpers(helpers.map(({ name }) => name));
    const request = { kind: 'pingRequest', seq: probe.seq, target: probe.target } as const;
    for (const helper of helpers) this.send(helper.name, request, probe.target);
  }

  private onProbeAcked(probe: Probe): void {
    this.probe = undefined;
    this.awareness.add(-1);
    const peer = this.peers.get(probe.target);
    if (peer?.suspicion !== undefined) this.withdraw(peer);
  }

  /** Stops accusing the peer. It stays suspect until it refutes. */
  private withdraw(peer: GossipPeer): void {
    peer.resetSuspicion();
    this.news.forget(peer.name);
  }

  private onProbeFailed(probe: Probe, nowMs: number): void {
    const peer = this.peers.get(probe.target);
    if (peer === undefined || peer.status === 'down') return;
    if (probe.isUnheard) this.awareness.add(1);
    if (peer.status === 'alive') peer.adopt('suspect', peer.incarnation);
    if (peer.suspicion === undefined || peer.suspicion.failedAtMs !== undefined) return;
    peer.suspicion.failedAtMs = nowMs;
    this.news.enqueue(peer.claim);
    this.armSuspicion(peer, nowMs);
  }

  /**
   * Starts a suspect's timer, or shortens it after a confirmation. Without a failed probe of our own there is
   * no timer.
   */
  private armSuspicion(peer: GossipPeer, nowMs: number): void {
    const { suspicion } = peer;
    if (suspicion?.failedAtMs === undefined) return;
    const timeoutMs = suspicionTimeoutMs(this.peers.size + 1, suspicion.accusers.size, this.config);
    const generation = this.nextNumber();
    const dueMs = Math.max(nowMs, suspicion.failedAtMs + timeoutMs);
    suspicion.generation = generation;
    this.schedule({ kind: 'suspicion', name: peer.name, generation, dueMs }, nowMs);
  }

  private markDown(name: string): void {
    const peer = this.peers.get(name);
    if (peer?.suspicion?.failedAtMs === undefined) return;
    peer.adopt('down', peer.incarnation);
    this.news.enqueue(peer.claim);
  }

  private onResume(): void {
    this.awareness.add(1);
    this.probe = undefined;
    for (const peer of this.peers.values()) {
      if (peer.suspicion === undefined) continue;
      this.withdraw(peer);
      this.rotation.prioritise(peer.name);
    }
  }

  // Receiving claims.

  private hearItself(peer: GossipPeer, incarnation: number): void {
    const before = peer.incarnation;
    if (!peer.hearItself(incarnation)) this.notice('version jump refused', peer.name, peer.name);
    if (peer.incarnation > before) this.news.enqueue(peer.claim);
    // It is sending, yet we consider it suspect or down. Our ping will carry that claim, and its ack will
    // refute it.
    else if (peer.status !== 'alive') this.rotation.prioritise(peer.name);
  }

  private hearUpdates(from: string, updates: readonly MemberUpdate[], nowMs: number): void {
    const max = this.config.updatesPerMessageMax;
    if (updates.length > max) this.notice('too many updates', from, from);
    for (const update of updates.slice(0, max)) {
      const peer = this.peers.get(update.name);
      if (update.name === this.self) this.hearAboutSelf(from, update);
      else if (peer === undefined) this.notice('outside roster', from, update.name);
      else this.hearAbout(peer, from, update, nowMs);
    }
  }

  private hearAbout(peer: GossipPeer, from: string, update: MemberUpdate, nowMs: number): void {
    const before = peer.status;
    const outcome = peer.hear(from, update);
    switch (outcome) {
      case 'adopted':
        if (peer.status === 'alive') this.news.enqueue(peer.claim);
        // Accept the hearsay but verify it: a member whose status changed is probed next.
        if (peer.status !== before) this.rotation.prioritise(peer.name);
        break;
      case 'confirmed':
        this.armSuspicion(peer, nowMs);
        break;
      case 'outdated':
        // The sender missed the refutation. It goes first in what we send next.
        this.news.enqueue(peer.claim);
        break;
      case 'known':
        break;
      default:
        this.notice(outcome, from, peer.name);
    }
  }

  private hearAboutSelf(from: string, update: MemberUpdate): void {
    if (!isIncarnation(update.incarnation)) {
      this.notice('malformed', from, this.self);
      return;
    }
    if (update.incarnation > this.incarnation + INCARNATION_JUMP_MAX)
      this.notice('version jump refused', from, this.self);
    // This needs no gossip: every message we send carries the number, and its receivers relay it.
    this.incarnation = refutation(this.incarnation, update);
  }

  // Responding.

  private handle(from: string, message: SwimMessage, nowMs: number): void {
    switch (message.kind) {
      case 'ping':
        this.send(from, { kind: 'ack', seq: message.seq });
        break;
      case 'ack':
        if (this.probe?.target === from && this.probe.seq === message.seq) this.onProbeAcked(this.probe);
        else this.report(this.relays.onAck(from, message.seq), true);
        break;
      case 'pingRequest':
        this.relay(from, message.seq, message.target, nowMs);
        break;
      case 'pingReport':
        if (this.probe?.acceptReport(from, message.seq) && message.reached) this.onProbeAcked(this.probe);
        break;
    }
  }

  private relay(origin: string, originSeq: number, target: string, nowMs: number): void {
    if (!this.peers.has(target)) {
      this.notice('outside roster', origin, target);
      return;
    }
    const seq = this.nextNumber();
    this.relays.open({ origin, originSeq, target, seq });
    this.send(target, { kind: 'ping', seq });
    const dueMs = nowMs + this.config.probeTimeoutMs;
    this.schedule({ kind: 'relayTimeout', origin, generation: seq, dueMs }, nowMs);
  }

  private report(relay: Relay | undefined, reached: boolean): void {
    if (relay !== undefined) this.send(relay.origin, { kind: 'pingReport', seq: relay.originSeq, reached });
  }

  /**
   * Sends with piggybacked updates. Accusations against the receiver and `subject` are always included
   * (Lifeguard's buddy system).
   */
  private send(to: string, body: Body, subject: string = to): void {
    const accused: MemberUpdate[] = [];
    for (const name of new Set([to, subject])) {
      const peer = this.peers.get(name);
      if (peer !== undefined && peer.status !== 'alive') accused.push(peer.claim);
    }
    const room = this.config.updatesPerMessageMax - accused.length;
    const limit = transmitLimit(this.peers.size + 1, this.config.transmitMultiplier);
    const included = accused.map(({ name }) => name);
    const updates = [...accused, ...this.news.take(room, limit, included)];
    const message = { ...body, incarnation: this.incarnation, updates };
    this.effects.push({ kind: 'send', to, message });
  }

  // Bookkeeping.

  private newPeer(name: string): GossipPeer {
    return new GossipPeer(name, (changed, status) =>
      this.effects.push({ kind: 'changed', name: changed, status }),
    );
  }

  private forget(name: string): void {
    this.news.forget(name);
    this.relays.forget(name);
    if (this.probe?.target === name) this.probe = undefined;
  }

  private isCurrent(timer: SwimTimer): boolean {
    switch (timer.kind) {
      case 'period':
        return timer.generation === this.period;
      case 'ackTimeout':
        return timer.generation === this.probe?.seq;
      case 'relayTimeout':
        return this.relays.has(timer.origin, timer.generation);
      case 'suspicion':
        return timer.generation === this.peers.get(timer.name)?.suspicion?.generation;
      default:
        return unreachable(timer);
    }
  }

  private schedule(timer: SwimTimer, nowMs: number): void {
    this.effects.push({ kind: 'schedule', timer, afterMs: timer.dueMs - nowMs });
  }

  private notice(notice: SwimViolation, from: string, about: string): void {
    this.effects.push({ kind: 'notice', notice, from, about });
  }

  private nextNumber(): number {
    this.lastNumber += 1;
    return this.lastNumber;
  }

  private flush(): SwimEffect[] {
    const { effects } = this;
    this.effects = [];
    return effects;
  }
}
