import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import type { Machine, Now } from '@circlet/shared/host/machine.ts';
import { Prng } from '@circlet/shared/prng.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { NO_BACKUPS } from '@circlet/shared/protocol/backup.ts';
import type { HeartbeatAck } from '@circlet/shared/protocol/heartbeat.ts';
import type { EpochMessage } from '@circlet/shared/protocol/paxos.ts';
import { logNameOf } from '@circlet/shared/protocol/log-names.ts';
import {
  isReplicaRequest,
  type Message,
  type MessageOf,
  type MessageKind,
} from '@circlet/shared/protocol/message.ts';
import { hasLeft } from '@circlet/shared/placement/change.ts';
import { decodeTopology, NO_TOPOLOGY, Ring, type Topology } from '@circlet/shared/ring/topology.ts';
import { AntiEntropy, type AntiEntropyOptions, isAntiEntropyMessage } from './anti-entropy/anti-entropy.ts';
import {
  after,
  log,
  send,
  type StorageEffect,
  type StorageEvent,
  type StorageTimer,
  type Step,
} from './effects.ts';
import type { Backups } from './backup/backups.ts';
import { Bootstrap, type BootstrapOptions } from './cluster/bootstrap.ts';
import { Coordinators } from './cluster/coordinators.ts';
import { Gossip } from './cluster/gossip.ts';
import { HintExchange, isHintMessage } from './hints/hint-exchange.ts';
import { HintLedger } from './hints/hint-ledger.ts';
import { Drain } from './reconfiguration/drain.ts';
import { HintDiscard } from './hints/hint-discard.ts';
import { isEpochMessage, isSuccessionMessage, Reconfiguration } from './reconfiguration/reconfiguration.ts';
import { Readiness } from './cluster/readiness.ts';
import { Pruner } from './reaping/pruner.ts';
import { type ReapCondition, isReapMessage, Reaper } from './reaping/reaper.ts';
import { ReplicaRequests } from './replica/replica-requests.ts';
import { Replicas, type ReplicasOptions } from './replica/replicas.ts';
import { SplitBrainGuard } from './cluster/split-brain-guard.ts';
import type { Store } from './store/store.ts';
import { TopologyExchange } from './cluster/topology-exchange.ts';

/**
 * The storage pod's machine: replicas, hints, gossip and the way into a cluster.
 *
 *     empty store --all have signed, or somebody has a topology--> member --echo through the bus--> ready
 *
 * Only a ready node answers reads and writes. What must survive a crash is in the store before the effects of a turn
 * are performed; everything else here can be lost and is found again (protocol.md, rule 20).
 */
export interface NodeOptions extends ReplicasOptions, AntiEntropyOptions, BootstrapOptions {
  readonly cluster: string;
  /** Seeds gossip's choices. */
  readonly seed: number;
  readonly version: string;
  /** Where this pod stands and how much it is to have, when it is to join. */
  readonly joins: { readonly zone: string; readonly weight: number; readonly isEager?: boolean };
  /** Undefined where there is no place for them. */
  readonly backups?: Backups | undefined;
  /** How long the pod waits to hear a peer before it is ready anyway; see {@link Readiness}. */
  readonly peerWaitMs?: number | undefined;
}

/** What a node says of itself, whoever asks. */
export type NodeReport = Omit<HeartbeatAck, 'id' | 'sentMs'>;

const FOUNDING_RETRY_MS = 200;
const HINT_OFFER_MS = 1_000;

export interface Figures {
  /** Rows that were compared with those of other owners, and those that had something new; since the process began. */
  readonly compared: number;
  readonly repaired: number;
  /** Members with hints for this node. */
  readonly hintHolders: number;
}

export class StorageNode implements Machine<StorageEvent, StorageEffect>, Step {
  /** Of the event being handled; see `Turn`. */
  now: Now = { monoMs: 0, wallMs: 0 };
  effects: StorageEffect[] = [];
  /** For the health endpoint too. */
  readonly readiness: Readiness;
  private changes = 0;
  private readonly options: NodeOptions;
  private readonly store: Store;
  private readonly coordinators = new Coordinators();
  private readonly gossip: Gossip;
  private readonly replicas: Replicas;
  private readonly requests: ReplicaRequests;
  private readonly exchange: HintExchange;
  private readonly loss: HintDiscard;
  private readonly antiEntropy: AntiEntropy;
  private readonly reconfiguration: Reconfiguration;
  private readonly folds: Pruner;
  private readonly reaper: Reaper;
  private readonly standing: SplitBrainGuard;
  private readonly bootstrap: Bootstrap;
  private readonly topologies: TopologyExchange;
  private readonly drain: Drain;
  private ring: Ring | undefined;
  private hints: HintLedger | undefined;

  constructor(options: NodeOptions) {
    this.options = options;
    this.store = options.store;
    const prng = new Prng(options.seed);
    this.gossip = new Gossip(options.name, prng.next, (name) => this.exchange.offer(this, name));
    this.folds = new Pruner(this.store);
    this.replicas = new Replicas(options, this.folds);
    this.exchange = new HintExchange(this.store, this.replicas, Math.floor(prng.next() * 2 ** 40));
    // Draws of its own, as every other one of a seed stays what it was.
    this.loss = new HintDiscard(this.store, Math.floor(new Prng(options.seed ^ 0x1055).next() * 2 ** 40));
    this.antiEntropy = new AntiEntropy(options, this.replicas, this.folds, prng.next);
    this.reconfiguration = new Reconfiguration(options, this.replicas, this.folds);
    this.standing = new SplitBrainGuard(options.name);
    this.readiness = new Readiness(this, options.name, this.standing, options.peerWaitMs);
    this.bootstrap = new Bootstrap(options);
    const { standing, reconfiguration, readiness } = this;
    const adopt = (topology: Topology) => {
      // It is told again when there is room.
      if (!this.store.readOnly) this.adopt(topology);
    };
    this.topologies = new TopologyExchange(options, standing, reconfiguration, readiness, adopt);
    this.requests = new ReplicaRequests(options, this.replicas, this.exchange, this.topologies, readiness);
    this.drain = new Drain(options.name);
    this.reaper = new Reaper({ ...options, pruner: this.folds, everyMs: options.repair?.reapEveryMs });
  }

  handle(event: StorageEvent, now: Now): readonly StorageEffect[] {
    this.now = now;
    this.effects = [];
    switch (event.kind) {
      case 'start':
        this.start();
        break;
      case 'message':
        this.receive(event.from, event.message);
        break;
      case 'timer':
        this.timer(event.timer);
        break;
      case 'undelivered':
        this.changes++;
        if (event.to.role === 'storage') {
          this.gossip.unreachable(this, event.to.name);
          this.antiEntropy.onUnreachable(event.to.name);
        }
        break;
      case 'bus':
        this.bus(event.up);
        break;
      case 'rerouted':
        this.coordinators.announceReroute(this);
        break;
      case 'drain':
        this.changes++;
        this.go();
        break;
      case 'stop':
        this.changes++;
        this.antiEntropy.save();
        break;
    }
    return this.effects;
  }

  get mutations(): number {
    return this.changes + this.replicas.mutations;
  }

  /** What a pod that is to go for good does or waits for; undefined for any other. */
  get draining(): string | undefined {
    return this.drain.status;
  }

  private get isMember(): boolean {
    return this.ring?.member(this.options.name)?.disk === this.store.disk;
  }

  // ---- coming up ----

  private start(): void {
    this.changes++;
    if (this.replicas.mayHaveLostCommits) this.effects.push(log('alarm', 'log_cut_short'));
    const stored = this.store.readMeta('topology');
    if (stored === undefined) {
      this.effects.push({ kind: 'epoch', epoch: 0, topology: NO_TOPOLOGY });
      this.bootstrap.begin(this);
      this.effects.push(after(FOUNDING_RETRY_MS, { kind: 'founding' }));
    } else {
      const ring = new Ring(decodeTopology(stored), this.options.clusterKey);
      if (this.replicas.mayHaveLostCommits) this.reaper.checkAfterWalLoss(ring);
      this.actOn(ring, 'known');
    }
    this.effects.push(after(HINT_OFFER_MS, { kind: 'hints' }));
  }

  /** Takes a topology for good: in the store with this turn's commit, in frames from then on. */
  private adopt(topology: Topology): void {
    const { options } = this;
    // A disk that was fenced has handed nothing over when another one of its name leaves.
    const before = this.isMember ? this.ring?.topology : undefined;
    const ring = new Ring(topology, options.clusterKey);
    this.reaper.check(ring);
    this.store.writeMeta('topology', ring.bytes);
    this.actOn(ring, 'new');
    // Whoever asked for it, an operator or a life of this pod that is forgotten: others have all that is on this disk, and with it
    // the pod could not come back.
    if (before !== undefined && hasLeft(options.name, before, topology)) this.go();
  }

  private go(): void {
    this.reconfiguration.isGoing = true;
    this.drain.begin();
  }

  /** Writes nothing: a pod whose disk has no room at all is rebuilt from it and goes on being read (rule 20). */
  private actOn(ring: Ring, origin: 'new' | 'known'): void {
    this.changes++;
    const { topology } = ring;
    this.ring = ring;
    if (this.hints === undefined) this.hints = new HintLedger(this.store, ring);
    else this.hints.adopt(ring);
    const trees = this.antiEntropy.adopt(ring);
    this.reaper.adopt(ring, origin === 'new' ? trees : undefined, this.now.monoMs);
    this.folds.adopt(ring, this.isMember);
    this.replicas.adopt(ring, this.hints, {
      changed: (at, was, is) => trees.changed(at, was, is),
      replaced: (at) => {
        trees.replaced(at);
        this.antiEntropy.onCorruptRowReplaced(at.prefix);
      },
      suspect: (at, { monoMs }) => this.antiEntropy.onCorruptRow(at.prefix, monoMs),
    });
    this.exchange.adopt(this.hints);
    this.loss.adopt(this.hints);
    this.reconfiguration.adopt(ring, trees, this);
    this.readiness.setOpen(!this.reconfiguration.isClosed);
    this.standing.adopt(ring, this.isMember, this);
    this.topologies.adopt(ring, this.isMember);
    this.effects.push({ kind: 'epoch', epoch: topology.epoch, topology: ring.digest });
    const { name } = this.options;
    this.effects.push(
      log('info', 'topology_adopted', { epoch: topology.epoch, members: topology.members.length }),
    );
    const lost = topology.lost.filter((epoch) => epoch === topology.epoch).length;
    if (lost > 0) this.effects.push(log('alarm', 'all_copies_lost', { vnodes: lost, restore: 'backups' }));
    if (!this.isMember) {
      // Another disk has our name; or we wait until somebody has us join, or have left.
      const isKnown = ring.member(name) !== undefined;
      const event = isKnown ? 'disk_not_in_topology' : 'not_a_member';
      this.effects.push(log(isKnown ? 'alarm' : 'warn', event, { epoch: topology.epoch }));
    }
    // Another disk under our name is not us: whoever had it must be seen to be gone.
    const names = topology.members.map((member) => member.name).filter((of) => of !== name || this.isMember);
    this.gossip.adopt(this, names);
    this.readiness.adopt(ring, this.isMember);
  }

  private bus(up: boolean): void {
    this.changes++;
    this.readiness.bus(up);
    this.callForTopology();
    this.readiness.probeSelf();
  }

  private callForTopology(): void {
    if (this.ring === undefined && this.readiness.isConnected) this.follow(this.bootstrap.poll(this));
  }

  private timer(timer: StorageTimer): void {
    this.changes++;
    switch (timer.kind) {
      case 'swim':
        this.gossip.timer(this, timer.timer);
        break;
      case 'founding':
        if (this.ring !== undefined) break;
        this.callForTopology();
        this.effects.push(after(FOUNDING_RETRY_MS, { kind: 'founding' }));
        break;
      case 'readiness':
        this.readiness.check();
        break;
      case 'hints':
        if (this.readiness.ready) {
          const { isAlive } = this.gossip;
          this.exchange.offerAll(this, isAlive);
          this.antiEntropy.tick(this, isAlive);
        }
        if (!this.standing.isConflicted) this.followSuccession();
        if (this.options.backups?.isDue === true) this.backUp();
        this.effects.push(after(HINT_OFFER_MS, { kind: 'hints' }));
        break;
      case 'refill':
        this.reconfiguration.step(this, timer.dueMs);
        break;
      case 'repair':
        this.antiEntropy.runSlice(this, timer.dueMs);
        break;
    }
  }

  private followSuccession(): void {
    const holdsUpMove = this.hints?.blocksMove(this.options.name) ?? false;
    const held = { held: this.hintsHeld, holdsUpMove };
    const { needsPreviousOwner } = this.antiEntropy;
    this.follow(this.reconfiguration.tick(this, { ...held, lacksRows: needsPreviousOwner }, this.gossip));
    this.readiness.setOpen(!this.reconfiguration.isClosed);
    const { ring } = this;
    const { status } = this.gossip;
    if (ring === undefined) return;
    this.follow(this.drain.tick(this, { ring, hintsHeld: this.hintsHeld, status }, this.reconfiguration));
    if (!this.readiness.ready) return;
    const round = this.reaper.tick(this, this.condition, this.gossip.status);
    if (round !== undefined) this.follow(this.reconfiguration.propose(this, round));
  }

  private get condition(): ReapCondition {
    const { hintsHeld, antiEntropy, folds, readiness } = this;
    const isSettled = readiness.ready && antiEntropy.areTreesBuilt && folds.isDone;
    return { isSettled, hints: hintsHeld, dead: antiEntropy.reapableRows };
  }

  private get hintsHeld(): number {
    return this.hints?.held ?? 0;
  }

  /** Not of a disk that is being filled: its backup would lack most, and take the place of an older one that has it. */
  private backUp(): void {
    if (this.ring === undefined || !this.readiness.ready || !this.reconfiguration.isWhole) return;
    this.options.backups?.begin(this.ring.topology.epoch);
  }

  // ---- messages ----

  private receive(from: FrameHeader, message: Message): void {
    if (isReplicaRequest(message)) this.requests.handle(this, from, message);
    else if (message.kind === 'heartbeat') this.heartbeat(from, message);
    else if (message.kind === 'topologyRequest') this.topologies.sendTopology(this, from);
    else if (from.role === 'storage') this.fromStorage(from, message);
    else this.fromCoordinator(from, message);
  }

  /** What operators ask for comes this way too. */
  private fromCoordinator(from: FrameHeader, message: Message): void {
    switch (message.kind) {
      case 'topologyResponse':
        this.changes++;
        this.decoding(from, message.kind, () =>
          this.topologies.onTopologyResponse(this, from, message.document),
        );
        break;
      case 'changeRequest':
        this.changes++;
        if (this.topologies.isShared(this, from) && !this.standing.isConflicted)
          this.follow(this.reconfiguration.asked(this, from, message, this.gossip.confirmedStatus));
        break;
      case 'discardRequest':
        this.changes++;
        if (this.topologies.isShared(this, from) && this.isMember && !this.standing.isConflicted)
          this.effects.push(
            send(addressOf(from), { kind: 'discardResponse', ...this.loss.onRequest(this, message) }),
          );
        break;
      case 'allowance':
        this.requests.allowances.add(from.boot, message);
        break;
      case 'backupRequest':
        this.backUp();
        break;
      default:
        this.effects.push(
          log('warn', 'unexpected_message', { kind: logNameOf(message.kind), from: from.name }),
        );
    }
  }

  private fromStorage(from: FrameHeader, message: Message): void {
    this.changes++;
    if (from.name === this.options.name) {
      // Somebody else answered what this life asked; an answer to an earlier life only comes late.
      const isClone = from.boot !== this.options.boot && from.toBoot === this.options.boot;
      if (isClone) this.effects.push(log('alarm', 'identity_clone', { name: from.name }));
      if (message.kind !== 'heartbeatAck') return;
    }
    this.decoding(from, message.kind, () => this.peerMessage(from, message));
  }

  /** Every handler decodes before it changes anything. */
  private decoding(from: FrameHeader, kind: MessageKind, handle: () => void): void {
    try {
      handle();
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      this.effects.push(
        log('warn', 'bad_message', { kind: logNameOf(kind), from: from.name, reason: error.message }),
      );
    }
  }

  private peerMessage(from: FrameHeader, message: Message): void {
    switch (message.kind) {
      case 'heartbeatAck':
        this.drain.onHeartbeatAck(from.name, from.topology, this.ring);
        if (from.name === this.options.name && from.boot === this.options.boot)
          this.readiness.onSelfHeartbeatAck();
        return;
      case 'foundingRequest':
      case 'foundingResponse':
        if (this.ring === undefined) this.follow(this.bootstrap.onFoundingMessage(this, from, message));
        else if (message.kind === 'foundingRequest') this.topologies.sendTopology(this, from);
        return;
      case 'topologyResponse':
        this.topologies.onTopologyResponse(this, from, message.document);
        return;
    }
    if (this.standing.isOfOtherGeneration(from, this)) return;
    if (isEpochMessage(message)) {
      this.vote(from, message);
      return;
    }
    if (!this.topologies.isShared(this, from)) return;
    this.standing.onSameTopology(from.name, this);
    this.readiness.onPeerMessage();
    this.gossip.markSeen(from.name);
    if (this.reconfiguration.isClosed && isAboutRows(message)) return;
    if (message.kind === 'swim') {
      if (this.isMember) this.gossip.receive(this, from.name, message);
    } else if (isHintMessage(message)) {
      // What a disk outside the topology covers is worth nothing to the slot (rules 6 and 11).
      if (!this.isMember || (message.kind === 'hintOffer' && this.ring?.member(from.name) === undefined))
        return;
      this.exchange.receive(this, from.name, from.boot, message);
    } else if (isReapMessage(message)) {
      if (this.readiness.ready) this.reaper.receive(this, from, message, this.condition);
    } else if (isSuccessionMessage(message)) {
      if (!this.standing.isConflicted)
        this.follow(this.reconfiguration.receive(this, from, message, this.gossip.status));
    } else if (isAntiEntropyMessage(message)) {
      // What a disk outside the topology has is not what its owner has, nor does it count as told.
      if (this.isMember && this.ring?.member(from.name) !== undefined)
        this.antiEntropy.receive(this, from.name, message);
    } else {
      this.effects.push(
        log('warn', 'unexpected_message', { kind: logNameOf(message.kind), from: from.name }),
      );
    }
  }

  /** Which topology it is about is in the message: its sender may have gone on since. */
  private vote(from: FrameHeader, message: EpochMessage): void {
    if (this.standing.isConflicted) return;
    const { chosen, isBehind, isAhead } = this.reconfiguration.vote(this, from.name, message);
    if (isBehind) this.topologies.sendTopology(this, from);
    else if (isAhead) this.topologies.requestTopology(this, from);
    this.follow(chosen);
  }

  /** Adopts what was chosen to come next. */
  private follow(chosen: Topology | undefined): void {
    if (chosen !== undefined && chosen.epoch > (this.ring?.topology.epoch ?? 0)) this.adopt(chosen);
  }

  private heartbeat(from: FrameHeader, { id, sentMs }: MessageOf<'heartbeat'>): void {
    if (from.role === 'coordinator') this.coordinators.onHeartbeat(from.name, this.now.monoMs);
    this.effects.push(send(addressOf(from), { kind: 'heartbeatAck', id, sentMs, ...this.pulse }));
  }

  /** What operators ask about this node. */
  get pulse(): NodeReport {
    return {
      monoMs: Math.floor(this.now.monoMs),
      wallMs: Math.max(0, Math.floor(this.now.wallMs)),
      ready: this.readiness.ready,
      writable: !this.store.readOnly,
      version: this.options.version,
      keys: this.store.count('rows'),
      bytes: this.store.bytes(),
      hintsHeld: this.exchange.held(this),
      members: this.gossip.members,
      filling: this.reconfiguration.progress,
      backup: this.options.backups?.state ?? NO_BACKUPS,
      reaping: this.reaper.readiness(this.condition),
    };
  }

  /** What only whoever watches this pod wants to know. */
  get figures(): Figures {
    return { ...this.antiEntropy.stats, hintHolders: this.exchange.hintHolders(this).length };
  }

  get topology(): Topology | undefined {
    return this.ring?.topology;
  }
}

/** Between storage pods, and not about who they are. */
function isAboutRows(message: Message): boolean {
  return isHintMessage(message) || isAntiEntropyMessage(message) || message.kind.startsWith('refill');
}
