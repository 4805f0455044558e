import {
  beginChange,
  ChangeRefused,
  leaveOfRemoved,
  markRefilled,
  withDisk,
} from '@circlet/shared/placement/change.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { isRemoved, type Member, type Ring, type Topology, votersOf } from '@circlet/shared/ring/topology.ts';
import type { Repairer } from '../scrub/repairer.ts';
import type { Scrubber } from '../scrub/scrubber.ts';
import type { Trees } from '../anti-entropy/trees.ts';
import type { Gossip } from '../cluster/gossip.ts';
import { log, send, type Cycle } from '../effects.ts';
import type { HintLedger } from '../hints/hint-ledger.ts';
import { OwnHints } from '../hints/own-hints.ts';
import { RangeCleanup } from '../refill/range-cleanup.ts';
import type { RefillClient } from '../refill/refill-client.ts';
import { RestoredRows } from '../refill/restored-rows.ts';
import type { Replicas } from '../replica/replicas.ts';
import type { Store } from '../store/store.ts';
import type { ChangePlanner, PlanRequest } from './change-planner.ts';
import type { JoinAnnouncer } from './join-announcer.ts';
import { MoveProgress } from './move-progress.ts';
import type { TopologyProposer } from './topology-proposer.ts';

export interface ReconfigurationParts {
  readonly name: string;
  readonly store: Store;
  readonly gossip: Gossip;
  readonly replicas: Replicas;
  readonly repairer: Repairer;
  readonly scrubber: Scrubber;
  readonly planner: ChangePlanner;
  readonly proposer: TopologyProposer;
  readonly announcer: JoinAnnouncer;
  readonly refillClient: RefillClient;
  readonly backupBarrier: { readonly isHolding: boolean };
}

/**
 * Decides which topology a member proposes next, after doing the local work that the current one requires. An
 * instance lasts for one topology. A topology that a method returns was chosen and must be adopted.
 */
export class Reconfiguration {
  private readonly node: ReconfigurationParts;
  private readonly ring: Ring;
  private readonly self: Member;
  private readonly trees: Trees;
  private readonly hints: HintLedger;
  readonly ownHints: OwnHints;
  private readonly move: MoveProgress;
  /** Handles rows of vnodes that this node does not replicate: a restored store turns them into hints. */
  readonly cleanup: RestoredRows | RangeCleanup;

  constructor(node: ReconfigurationParts, ring: Ring, self: Member, trees: Trees, hints: HintLedger) {
    const { name, store, replicas } = node;
    this.node = node;
    this.ring = ring;
    this.self = self;
    this.trees = trees;
    this.hints = hints;
    this.ownHints = new OwnHints(name, store, replicas, hints, ring);
    this.move = new MoveProgress(name, ring);
    this.cleanup = RestoredRows.areUnsortedIn(store)
      ? new RestoredRows(name, store, replicas, ring)
      : new RangeCleanup(name, store, replicas, ring, node.backupBarrier);
  }

  /** Whether the store may hold outdated rows from a backup. No row may be sent or written until they are gone. */
  get hasOutdatedRows(): boolean {
    return this.cleanup instanceof RestoredRows && !this.cleanup.areCurrent;
  }

  /** Runs once a second. */
  tick(cycle: Cycle): Topology | undefined {
    const { gossip, planner, proposer, announcer, refillClient } = this.node;
    const { ring, self } = this;
    // Sample these first, so that work in this tick is reported in the next.
    const isBlocked = this.isMoveBlocked;
    if (this.hasOutdatedRows) return proposer.tick(cycle);
    refillClient.tick(cycle, ring, this.trees);

    const isFilled = refillClient.isDone && this.cleanup.allowsRefillToEnd;
    if (self.state === 'refilling' && isFilled && !proposer.isBusy) {
      cycle.effects.push(log('info', 'refilled'));
      return proposer.propose(cycle, markRefilled(ring.topology, self.name));
    }
    const nextPhase = this.move.tick(cycle, isFilled && this.ownHints.isDone && !isBlocked, gossip.status);
    if (nextPhase !== undefined && !proposer.isBusy) return proposer.propose(cycle, nextPhase);

    if (announcer.isInWrongZone(ring))
      planner.onAnnouncement(self.name, announcer.announce(cycle, ring), cycle.now.monoMs);
    const automatic = proposer.isBusy ? undefined : this.planAutomatic(cycle);
    return automatic === undefined ? proposer.tick(cycle) : proposer.propose(cycle, automatic);
  }

  onMoveReport(cycle: Cycle, from: string, isReady: boolean): void {
    this.move.onReport(from, isReady, cycle.now.monoMs);
  }

  /** Plans or commits a change that an operator requested through a coordinator. */
  onChangeRequest(cycle: Cycle, from: FrameHeader, request: PlanRequest): Topology | undefined {
    const { planner, proposer, gossip } = this.node;
    const plan = planner.planRequested(request, cycle.now.monoMs, gossip.confirmedStatus, proposer.isBusy);
    cycle.effects.push(send(addressOf(from), { kind: 'changeResponse', id: request.id, ...plan.response }));
    return plan.proposal && proposer.propose(cycle, plan.proposal);
  }

  /** Proposes a new disk for a member that gossip reports as down. The new epoch fences the old disk. */
  onReplaceRequest(cycle: Cycle, name: string, disk: string): Topology | undefined {
    const { proposer, gossip } = this.node;
    const member = this.ring.member(name);
    if (member === undefined || isRemoved(member) || member.disk === disk || proposer.isBusy)
      return undefined;
    if (gossip.status(name) !== 'down') return undefined;
    // Without a majority the proposal would linger, and fence the member's own disk just as the operator brings it back.
    const voters = votersOf(this.ring.topology);
    if (2 * voters.filter((each) => gossip.isAlive(each.name)).length <= voters.length) return undefined;
    cycle.effects.push(log('warn', 'disk_replaced', { member: name }));
    return proposer.propose(cycle, withDisk(this.ring.topology, name, disk));
  }

  /** Proposes that these members leave. Throws {@link ChangeRefused}. */
  leave(cycle: Cycle, names: readonly string[]): Topology | undefined {
    const { proposer } = this.node;
    if (proposer.isBusy) return undefined;
    return proposer.propose(cycle, beginChange(this.ring.topology, { kind: 'leave', names }));
  }

  /** Whether the next phase of a move must wait for hints held here, or for rows to be verified or repaired. */
  private get isMoveBlocked(): boolean {
    const { hints, self } = this;
    const wouldStrandHints = self.state === 'leaving' && hints.held > 0;
    const { needsPreviousOwner } = this.node.repairer;
    const { unverifiedVnodes } = this.node.scrubber;
    return hints.blocksMove || wouldStrandHints || needsPreviousOwner || unverifiedVnodes > 0;
  }

  /**
   * Plans the leave of removed members, and otherwise joins and zone corrections. Only one member does so, to avoid
   * competing proposals. Joins wait until all members are alive, because the move could not finish otherwise.
   */
  private planAutomatic(cycle: Cycle): Topology | undefined {
    const { gossip, planner } = this.node;
    const { topology } = this.ring;
    const [first, ...others] = topology.members;
    try {
      if (topology.members.some(isRemoved))
        return this.move.leader(gossip.status) === this.self.name ? leaveOfRemoved(topology) : undefined;
      if (first?.name !== this.self.name || others.some(({ name }) => gossip.status(name) !== 'alive'))
        return undefined;
      return planner.planAutomatic(cycle.now.monoMs);
    } catch (error) {
      // Another change is in progress. The volunteers keep announcing themselves.
      if (!(error instanceof ChangeRefused)) throw error;
      return undefined;
    }
  }
}
