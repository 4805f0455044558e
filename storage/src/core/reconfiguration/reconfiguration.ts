import { unreachable } from '@circlet/shared/assert.ts';
import type { Liveness } from '@circlet/shared/swim/member.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { Prng } from '@circlet/shared/prng.ts';
import type { Filling } from '@circlet/shared/protocol/change.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import type { EpochMessage } from '@circlet/shared/protocol/paxos.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import type { RefillRequest } from '@circlet/shared/protocol/refill.ts';
import { beginChange, ChangeRefused, markRefilled, withDisk } from '@circlet/shared/placement/change.ts';
import type { Member, Ring, Topology } from '@circlet/shared/ring/topology.ts';
import type { Trees } from '../anti-entropy/trees.ts';
import { log, send, toPeer, type Step } from '../effects.ts';
import { TopologyPaxos } from '../paxos/topology-paxos.ts';
import type { PaxosOutcome } from '../paxos/contract.ts';
import type { Gossip } from '../cluster/gossip.ts';
import type { Pruner } from '../reaping/pruner.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { Store } from '../store/store.ts';
import { type Announcement, ANNOUNCEMENTS_PER_TICK, ChangePlanner, ZONE_UNKNOWN } from './change-planner.ts';
import { RangeCleanup } from '../refill/range-cleanup.ts';
import { MoveProgress } from './move-progress.ts';
import { OwnHints } from '../hints/own-hints.ts';
import { WalLossRecovery } from '../refill/wal-loss-recovery.ts';
import { Refill } from '../refill/refill.ts';
import { checkRefillAsk, tellForRefill } from '../refill/refill-server.ts';
import { RestoredRows } from '../refill/restored-rows.ts';
import { RefillScheduler } from '../refill/refill-scheduler.ts';

export type SuccessionMessage =
  | MessageOf<'replace'>
  | MessageOf<'refillRequest'>
  | MessageOf<'refillResponse'>
  | Announcement
  | MessageOf<'moved'>;

export function isEpochMessage(message: Message): message is EpochMessage {
  return message.kind.startsWith('epoch');
}

const KINDS: readonly Message['kind'][] = [
  'replace',
  'refillRequest',
  'refillResponse',
  'candidate',
  'volunteer',
  'moved',
];

export function isSuccessionMessage(message: Message): message is SuccessionMessage {
  return KINDS.includes(message.kind);
}

export interface SuccessionOptions {
  readonly name: string;
  readonly store: Store;
  readonly seed: number;
  readonly clusterKey: SipKey;
  /** Where this pod stands and how much it is to have, when it is to join. */
  readonly joins: { readonly zone: string; readonly weight: number; readonly isEager?: boolean };
  readonly repair: { readonly bytesPerSecond: number } | undefined;
}

/** Of the hints held here, and of rows that went bad, what a move has to wait for. */
export interface HintsHeld {
  readonly held: number;
  readonly holdsUpMove: boolean;
  /** Whoever is about to drop his may have the only copies that are left. */
  readonly lacksRows: boolean;
}

/**
 * This node's part in what comes after its topology: it votes (`epoch/`), has a member whose disk was lost replaced, plans what
 * operators want and takes it from step to step, and fetches what it is to have. What a pod with an empty disk goes through:
 *
 *     its name is known    calls until it is named --epoch--> refilling --everything is here, epoch--> active
 *     its name is not      calls until somebody has it join --epoch--> joining --everything is here, epoch--> active
 */
export class Reconfiguration {
  private readonly options: SuccessionOptions;
  private readonly replicas: Replicas;
  private readonly folds: Pruner;
  private readonly choice: TopologyPaxos;
  private readonly prng: Prng;
  private readonly steps: RefillScheduler;
  private readonly recall: WalLossRecovery;
  /** The questions of each member's refills that were answered last, the oldest first. */
  private readonly answered = new Map<string, readonly number[]>();
  private ring: Ring | undefined;
  private trees: Trees | undefined;
  private refill: Refill | undefined;
  private moves: MoveProgress | undefined;
  private leftovers: RangeCleanup | undefined;
  private ownHints: OwnHints | undefined;
  private restored: RestoredRows | undefined;
  private readonly changes: ChangePlanner;
  /** It is to go for good, and must not be taken in again meanwhile. */
  isGoing = false;
  private called = 0;
  private askedLast = 0;

  constructor(options: SuccessionOptions, replicas: Replicas, folds: Pruner) {
    this.options = options;
    this.replicas = replicas;
    this.folds = folds;
    this.steps = new RefillScheduler(this.bytesPerSecond);
    // Draws of its own: what others draw does not depend on what is voted on.
    this.prng = new Prng(options.seed ^ 0x5ccede);
    this.changes = new ChangePlanner(options.clusterKey);
    this.recall = new WalLossRecovery(options.store, replicas);
    this.choice = new TopologyPaxos({ store: options.store, self: options.name, random: this.prng.next });
  }

  adopt(ring: Ring, trees: Trees, { now }: Step): void {
    this.ring = ring;
    this.trees = trees;
    this.steps.clear();
    this.choice.adopt(ring, now.monoMs);
    this.changes.adopt(ring);
    const { name, store } = this.options;
    const fetches = this.isMember && (this.self?.state === 'refilling' || ring.isMoving);
    this.refill = fetches ? this.newRefill(ring, trees, false) : undefined;
    this.recall.adopt();
    this.moves = this.isMember && ring.isMoving ? new MoveProgress(name, ring) : undefined;
    const isRestored = this.self !== undefined && RestoredRows.areIn(store, this.isMember);
    this.restored = isRestored ? new RestoredRows(name, store, this.replicas, ring) : undefined;
    // A disk that is no member's keeps what it has: nobody has proved that it is wanted no more.
    const hasLeftovers = this.isMember && !isRestored;
    this.leftovers = hasLeftovers ? new RangeCleanup(name, store, this.replicas, ring) : undefined;
    const { hints } = this.replicas;
    const mayHold = this.isMember && hints !== undefined;
    this.ownHints = mayHold ? new OwnHints(name, store, this.replicas, hints, ring) : undefined;
  }

  /** For operators. */
  get progress(): Filling {
    return this.refill?.progress ?? { left: 0, total: 0, bytes: 0 };
  }

  /** It has all that it is to vouch for. */
  get isWhole(): boolean {
    return this.isMember && (this.self?.state === 'active' || this.self?.state === 'leaving');
  }

  /** What a backup has brought is not sorted yet: nobody may be told of any row, nor any be written. */
  get isClosed(): boolean {
    return this.isMember && this.restored?.areCurrent === false;
  }

  /** Once a second. What it returns was chosen and is to be adopted. */
  tick(
    step: Step,
    hints: HintsHeld,
    { status, isConfirmedAlive }: Pick<Gossip, 'status' | 'isConfirmedAlive'>,
  ): Topology | undefined {
    const { ring, refill, choice } = this;
    if (ring === undefined) return undefined;
    if (!this.isMember) {
      this.askForTopology(step, ring);
      if (this.self !== undefined) this.callForReplacement(step, ring);
      else if (this.isEmpty) this.call(step, ring);
      return undefined;
    }
    this.restored?.tick(step, isConfirmedAlive);
    if (this.isClosed) return this.came(step, choice.tick(step.now.monoMs));
    this.leftovers?.tick();
    this.ownHints?.tick(step);
    refill?.tick(step, (name) => status(name) === 'alive');
    const { trees } = this;
    if (refill?.isDone !== false && trees !== undefined)
      this.recall.tick(step, status, () => this.newRefill(ring, trees, true));
    const isFilled =
      refill?.isDone !== false && !this.replicas.mayHaveLostCommits && this.restored?.areSorted !== false;
    const isFree = choice.proposal !== 'running';
    if (this.self?.state === 'refilling' && isFilled && isFree) {
      step.effects.push(log('info', 'refilled'));
      return this.put(step, markRefilled(ring.topology, this.options.name));
    }
    const isFreeOfHints =
      this.ownHints?.isDone !== false &&
      !hints.holdsUpMove &&
      (this.self?.state !== 'leaving' || hints.held === 0);
    const next = this.moves?.tick(step, isFilled && isFreeOfHints && !hints.lacksRows, status);
    if (next !== undefined && isFree) return this.put(step, next);
    if (this.isElsewhere) this.call(step, ring);
    const wanted = isFree ? this.unasked(step, ring, status) : undefined;
    if (wanted !== undefined) return this.put(step, wanted);
    return this.came(step, choice.tick(step.now.monoMs));
  }

  /** The time of a step of refills has come. */
  step(step: Step, dueMs: number): void {
    this.steps.runSlice(step, dueMs);
  }

  /** About a topology that need not be ours: the message says which. Throws {@link DecodeError} before any change. */
  vote(
    step: Step,
    from: string,
    message: EpochMessage,
  ): { chosen: Topology | undefined; isBehind: boolean; isAhead: boolean } {
    const { verdict, ...outcome } = this.choice.receive(from, message, step.now.monoMs);
    const chosen = this.came(step, outcome);
    return {
      chosen,
      isBehind: verdict === 'behind',
      isAhead: verdict === 'ahead' || verdict === 'other_topology',
    };
  }

  /** In our topology. Throws {@link DecodeError} before anything is changed. */
  receive(
    step: Step,
    { name: from, boot }: FrameHeader,
    message: SuccessionMessage,
    status: (name: string) => Liveness | undefined,
  ): Topology | undefined {
    const { ring } = this;
    if (ring === undefined || !this.isMember) return undefined;
    switch (message.kind) {
      case 'replace':
        return this.replace(step, ring, from, message.disk, status);
      case 'refillRequest':
        checkRefillAsk(ring, this.options.name, from, message);
        // It is asked again, and then has no more than the other owners.
        if (!this.folds.isRunning)
          this.steps.submit(step, from, (then) => this.tell(then, ring, from, message));
        return undefined;
      case 'refillResponse':
        (this.refill?.isDone === false ? this.refill : this.recall).onResponse(step, from, boot, message);
        return undefined;
      case 'candidate':
      case 'volunteer':
        this.changes.onAnnouncement(from, message, step.now.monoMs);
        return undefined;
      case 'moved':
        this.moves?.onReport(from, message.isDone, step.now.monoMs);
        return undefined;
      default:
        return unreachable(message);
    }
  }

  private tell(step: Step, { vnodes }: Ring, to: string, ask: RefillRequest): void {
    const { steps, trees, bytesPerSecond } = this;
    // Who asks again has a new id. Pages of two answers to a late copy would pass for one answer.
    const answered = this.answered.get(to) ?? [];
    if (trees === undefined || answered.includes(ask.id)) return;
    this.answered.set(to, [...answered.slice(1 - ANSWERED_MAX), ask.id]);
    const asked = { store: this.options.store, trees, vnodes, budget: steps.budget, bytesPerSecond };
    for (const told of tellForRefill(asked, ask)) step.effects.push(toPeer(to, told));
  }

  /** An operator asks, through a coordinator. */
  asked(
    step: Step,
    from: FrameHeader,
    ask: MessageOf<'changeRequest'>,
    status: (name: string) => Liveness | undefined,
  ): Topology | undefined {
    if (!this.isMember) return undefined;
    const isRunning = this.choice.proposal === 'running';
    const { response, proposal } = this.changes.planRequested(ask, step.now.monoMs, status, isRunning);
    step.effects.push(send(addressOf(from), { kind: 'changeResponse', id: ask.id, ...response }));
    return proposal === undefined ? undefined : this.put(step, proposal);
  }

  /** One member does it, so that they do not outbid each other: the first by name. Only when all are there, or the move could not end. */
  private unasked(
    step: Step,
    { topology }: Ring,
    status: (name: string) => Liveness | undefined,
  ): Topology | undefined {
    if (topology.members[0]?.name !== this.options.name) return undefined;
    if (topology.members.slice(1).some(({ name }) => status(name) !== 'alive')) return undefined;
    try {
      return this.changes.planAutomatic(step.now.monoMs);
    } catch (error) {
      // Something else is under way: they call on.
      if (!(error instanceof ChangeRefused)) throw error;
      return undefined;
    }
  }

  /** Has this node leave. Throws {@link ChangeRefused}. */
  leave(step: Step): Topology | undefined {
    const { ring, choice } = this;
    if (ring === undefined || !this.isMember || choice.proposal === 'running') return undefined;
    return this.put(step, beginChange(ring.topology, { kind: 'leave', names: [this.options.name] }));
  }

  private get self(): Member | undefined {
    return this.ring?.member(this.options.name);
  }

  private get isMember(): boolean {
    return this.self?.disk === this.options.store.disk;
  }

  /** Has nothing but what a backup may have brought, and no part in its topology. */
  get isFree(): boolean {
    return !this.isMember && (this.isEmpty || RestoredRows.areIn(this.options.store, false));
  }

  /** And can be filled. */
  private get isEmpty(): boolean {
    const { store } = this.options;
    return !store.readOnly && store.count('rows') + store.count('hints') === 0;
  }

  private get bytesPerSecond(): number {
    return this.options.repair?.bytesPerSecond ?? REFILL_BYTES_PER_SECOND;
  }

  private newRefill(ring: Ring, trees: Trees, fromAll: boolean): Refill {
    const { name, store } = this.options;
    return new Refill(
      { name, store, trees, scheduler: this.steps, fromAll },
      this.replicas,
      ring,
      Math.floor(this.prng.next() * 2 ** 40),
    );
  }

  /** Nobody has a reason to tell a pod that is no member, and what it knows may be of a cluster that is gone. */
  private askForTopology(step: Step, { topology: { members } }: Ring): void {
    const member = members[this.askedLast++ % members.length];
    if (member !== undefined && member.name !== this.options.name)
      step.effects.push(toPeer(member.name, { kind: 'topologyRequest' }));
  }

  // ---- a lost disk ----

  /**
   * Our name is known with another disk. Only a pod that has nothing may take its place, or nothing but what a backup brought:
   * what an old disk has is not wanted.
   */
  private callForReplacement(step: Step, ring: Ring): void {
    const { store, name } = this.options;
    const isRestored = this.restored !== undefined && !store.readOnly;
    if (this.self === undefined || !(this.isEmpty || isRestored)) return;
    const others = ring.topology.members.filter((member) => member.name !== name);
    const other = others[this.called++ % others.length];
    if (other !== undefined) step.effects.push(toPeer(other.name, { kind: 'replace', disk: store.disk }));
  }

  /** Founders are not told where they will stand, and a volume can come up again in another zone. */
  private get isElsewhere(): boolean {
    const { zone, isEager } = this.options.joins;
    return isEager === true && zone !== ZONE_UNKNOWN && zone !== this.self?.zone;
  }

  /** Whoever may take us in, or be asked to, learns of us, some each second. */
  private call(step: Step, { topology: { members } }: Ring): void {
    const { name, store, joins } = this.options;
    const kind = joins.isEager === true && !this.isGoing ? 'volunteer' : 'candidate';
    const candidate: Announcement = { kind, disk: store.disk, zone: joins.zone, weight: joins.weight };
    if (this.isMember) this.changes.onAnnouncement(name, candidate, step.now.monoMs);
    for (let i = 0; i < Math.min(members.length, ANNOUNCEMENTS_PER_TICK); i++) {
      const member = members[this.called++ % members.length];
      if (member !== undefined && member.name !== name) step.effects.push(toPeer(member.name, candidate));
    }
  }

  /** The pod that had the name must have been silent for long: then whatever it holds is fenced by the epoch. */
  private replace(
    step: Step,
    ring: Ring,
    name: string,
    disk: string,
    status: (name: string) => Liveness | undefined,
  ): Topology | undefined {
    const member = ring.member(name);
    if (member === undefined || member.disk === disk || this.choice.proposal === 'running') return undefined;
    if (status(name) !== 'down') return undefined;
    step.effects.push(log('warn', 'disk_replaced', { member: name }));
    return this.put(step, withDisk(ring.topology, name, disk));
  }

  /** Has what others decide on chosen too, when nothing else is being chosen. */
  propose(step: Step, next: Topology): Topology | undefined {
    return this.choice.proposal === 'running' ? undefined : this.put(step, next);
  }

  private put(step: Step, next: Topology): Topology | undefined {
    const { refused, ...outcome } = this.choice.propose(next, step.now.monoMs);
    if (refused !== undefined)
      step.effects.push(
        log('warn', 'proposal_refused', {
          reason: typeof refused === 'string' ? refused : refused.unsound,
        }),
      );
    return this.came(step, outcome);
  }

  private came(step: Step, { outbound, chosen }: PaxosOutcome): Topology | undefined {
    for (const { to, message } of outbound) step.effects.push(send({ role: 'storage', name: to }, message));
    // It is told again when there is room.
    return this.options.store.readOnly ? undefined : chosen;
  }
}

const REFILL_BYTES_PER_SECOND = 8 * 1024 * 1024;
/** So many late copies of other questions would have to come between two of the one that is open. */
const ANSWERED_MAX = 256;
