import { assert, must, unreachable } from '@circlet/shared/assert.ts';
import { DecodeError, equalBytes } from '@circlet/shared/codec/bytes.ts';
import type {
  TopologyBallot,
  EpochAccept,
  EpochAccepted,
  PaxosMessage,
  EpochPrepare,
  EpochPromise,
  EpochRefused,
} from '@circlet/shared/protocol/node-node/paxos.ts';
import type { Ring, Topology } from '@circlet/shared/ring/topology.ts';
import {
  accept,
  NO_VOTE,
  promise,
  readVote,
  type AcceptorState,
  type VoteStore,
  writeVote,
} from './acceptor.ts';
import { withAcceptor, type BallotVotes, noVotes, highestAccepted, withPromise } from './ballot-votes.ts';
import { higher, outbid, sameBallot } from './ballot.ts';
import type {
  TopologyPaxosOptions,
  OutboundMessage,
  PaxosOutcome,
  ProposalStatus,
  ProposalRefusal,
  PaxosVerdict,
} from './contract.ts';
import { Voters } from './voters.ts';

/**
 * This node's part in choosing the next topology (rule 11). Each epoch has one single-decree Paxos instance,
 * in which the node can be both acceptor and proposer (Lamport, Paxos Made Simple, 2.2 to 2.5). A "plan" is
 * the document that this node was asked to propose.
 *
 *     has a plan, or has promised and not learned the outcome
 *             | timeout
 *             v
 *     +--> prepare --majority--> accept --majority--> chosen --adopt--> next instance
 *     |       |                    |
 *     +-------+-- outbid, timeout -+
 *
 * - The acceptor's state is committed with the cycle, before any response is sent. All other state may be
 *   lost.
 * - Only acceptors propose. A new ballot is therefore above every ballot that the node has ever started, and
 *   the proposer needs no durable record of its own.
 * - An acceptor that has promised but learns no outcome starts its own ballot, for the accepted document or
 *   else for the unchanged topology. So a dead proposer cannot freeze the topology, and a document that only
 *   that proposer accepted cannot take effect when it returns much later.
 *
 * The class never waits. The caller passes in the time, sends the outbound messages after the commit, and
 * adopts the chosen topology.
 */
export class TopologyPaxos {
  private readonly store: VoteStore;
  private readonly self: string;
  private readonly random: () => number;
  /** The voters of the current instance. It is set from the first `adopt` on. */
  private voters: Voters | undefined;
  /** A copy of the vote in the store. */
  private vote: AcceptorState = NO_VOTE;
  /** This node's running ballot. It has a document only after a majority has promised. */
  private votes: BallotVotes | undefined;
  /** The highest ballot for which an acceptor refused one of this node's ballots. */
  private refusedFor: TopologyBallot | undefined;
  /** The document that this node was asked to propose. It is set exactly while `status` is `running`. */
  private plan: Uint8Array | undefined;
  /** When `plan` was set. */
  private plannedMs = 0;
  private status: ProposalStatus = 'none';
  /** The number of this node's ballots in this instance that chose nothing. Drives the backoff. */
  private failedBallots = 0;
  /** When to resend, or to start a new ballot, if the node has a plan or an open promise. */
  private dueMs = 0;

  constructor({ store, self, random }: TopologyPaxosOptions) {
    this.store = store;
    this.self = self;
    this.random = random;
  }

  /** The status of the last proposal made in this boot. */
  get proposal(): ProposalStatus {
    return this.status;
  }

  /**
   * Moves on to the instance that chooses the successor of `ring`. After a restart, this reloads the vote
   * from the store.
   */
  adopt(ring: Ring, nowMs: number): void {
    this.resolvePlan(ring);
    this.voters = new Voters(ring);
    this.vote = readVote(this.store, this.voters.instance);
    this.votes = undefined;
    this.refusedFor = undefined;
    this.failedBallots = 0;
    this.resetTimer(nowMs);
  }

  /**
   * Proposes `document` for at most `PLAN_MS`. The reason for a change may lapse, so a caller that still
   * wants it must propose again.
   */
  propose(
    document: Topology,
    nowMs: number,
  ): PaxosOutcome & { readonly refused: ProposalRefusal | undefined } {
    const out = emptyOutcome();
    const refused = this.reasonToRefuse;
    if (refused !== undefined) return { ...out, refused };
    try {
      this.plan = this.currentVoters.documentOf(document);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return { ...out, refused: { unsound: error.message } };
    }
    this.status = 'running';
    this.plannedMs = nowMs;
    // If a ballot is still collecting promises, reuse it: its promises are valid for any plan.
    const isOpen = this.votes !== undefined && this.votes.document === undefined && !this.isOutbid;
    if (!isOpen) this.startBallot(out, nowMs);
    return { ...out, refused: undefined };
  }

  /** Handles timeouts. Call it a few times a second. */
  tick(nowMs: number): PaxosOutcome {
    this.assertInvariants();
    const out = emptyOutcome();
    if (this.votes?.document === undefined) this.expirePlan(nowMs);
    const hasReason = this.plan !== undefined || this.vote.promised !== undefined;
    if (!hasReason || nowMs < this.dueMs || this.store.readOnly) return out;
    if (this.votes === undefined || this.isOutbid) this.startBallot(out, nowMs);
    else this.sendRequests(out, this.votes, nowMs);
    return out;
  }

  /**
   * Handles a message. Throws {@link DecodeError}, before changing any state, on a message that no correct
   * node would send.
   */
  receive(
    from: string,
    message: PaxosMessage,
    nowMs: number,
  ): PaxosOutcome & { readonly verdict: PaxosVerdict } {
    const out = emptyOutcome();
    const rejection = this.checkInstance(from, message);
    if (rejection === undefined && this.votes?.document === undefined) this.noteAlive([from]);
    const verdict = rejection ?? this.dispatch(out, from, message, nowMs);
    return { ...out, verdict };
  }

  private assertInvariants(): void {
    const { votes, plan, status } = this;
    assert((plan !== undefined) === (status === 'running'), 'a proposal runs exactly while it has a plan');
    assert(votes === undefined || votes.ballot.node === this.self, 'a node runs only its own ballots');
    assert(
      votes?.document === undefined || votes.promises.size >= this.currentVoters.majority,
      'a ballot has a document only after a majority has promised',
    );
  }

  private get hasVote(): boolean {
    return this.voters?.mayVote(this.self, this.store.disk) ?? false;
  }

  private checkInstance(from: string, { kind, instance }: PaxosMessage): PaxosVerdict | undefined {
    const { voters } = this;
    if (voters === undefined || instance.epoch > voters.instance.epoch) return 'ahead';
    if (instance.epoch < voters.instance.epoch) {
      return kind === 'epochPrepare' || kind === 'epochAccept' ? 'behind' : 'late';
    }
    if (instance.topology !== voters.instance.topology) return 'other_topology';
    const hasPart = kind === 'epochChosen' ? voters.isMember(from) : voters.isVoter(from);
    return hasPart ? undefined : 'stranger';
  }

  private dispatch(out: OutcomeDraft, from: string, message: PaxosMessage, nowMs: number): PaxosVerdict {
    switch (message.kind) {
      case 'epochPrepare':
      case 'epochAccept':
        return this.onRequest(out, from, message, nowMs);
      case 'epochPromise':
        return this.onPromise(out, from, message, nowMs);
      case 'epochAccepted':
        return this.onAccepted(out, from, message);
      case 'epochRefused':
        return this.onRefused(message, nowMs);
      case 'epochChosen':
        out.chosen = this.currentVoters.successor(message.document);
        return 'taken';
      default:
        return unreachable(message);
    }
  }

  // ---- acceptor ----

  private onRequest(
    out: OutcomeDraft,
    from: string,
    request: EpochPrepare | EpochAccept,
    nowMs: number,
  ): PaxosVerdict {
    const { instance, ballot } = request;
    if (ballot.node !== from) throw new DecodeError('a ballot of another node');
    if (request.kind === 'epochAccept') this.currentVoters.successor(request.document);
    if (!this.hasVote || this.store.readOnly) return 'abstained';
    // Abstaining is always safe, and a node does not vote for a document that presumes it dead.
    if (
      request.kind === 'epochAccept' &&
      this.currentVoters.presumedDead(request.document).includes(this.self)
    )
      return 'abstained';
    const { vote } = this;
    const next =
      request.kind === 'epochPrepare' ? promise(vote, ballot) : accept(vote, ballot, request.document);
    if (next === undefined) {
      const promised = must(vote.promised, 'a ballot is only refused because of a promise');
      this.send(out, from, { kind: 'epochRefused', instance, ballot, promised }, nowMs);
      return 'taken';
    }
    if (next !== vote) this.storeVote(next, nowMs);
    else this.resetTimer(nowMs);
    const { accepted } = next;
    if (request.kind === 'epochPrepare')
      this.send(out, from, { kind: 'epochPromise', instance, ballot, accepted }, nowMs);
    else this.send(out, from, { kind: 'epochAccepted', instance, ballot }, nowMs);
    return 'taken';
  }

  private storeVote(vote: AcceptorState, nowMs: number): void {
    writeVote(this.store, this.currentVoters.instance, vote);
    this.vote = vote;
    // Starting a ballot now would only preempt the one that is running.
    this.resetTimer(nowMs);
  }

  // ---- proposer ----

  private get reasonToRefuse(): ProposalRefusal | undefined {
    if (this.voters === undefined) return 'no_topology';
    if (!this.hasVote) return 'not_a_voter';
    if (this.store.readOnly) return 'read_only';
    return this.plan === undefined ? undefined : 'running';
  }

  private startBallot(out: OutcomeDraft, nowMs: number): void {
    const ballot = outbid(this.highest, this.self);
    if (ballot === undefined) return;
    if (this.votes !== undefined) this.failedBallots++;
    this.votes = noVotes(ballot);
    this.sendRequests(out, this.votes, nowMs);
  }

  /** Sends the current phase's request to every voter that has not responded to it yet. */
  private sendRequests(
    out: OutcomeDraft,
    { ballot, promises, document, acceptors }: BallotVotes,
    nowMs: number,
  ): void {
    const { instance, names } = this.currentVoters;
    this.resetTimer(nowMs);
    for (const voter of names) {
      if (document === undefined) {
        if (!promises.has(voter)) this.send(out, voter, { kind: 'epochPrepare', instance, ballot }, nowMs);
      } else if (!acceptors.has(voter)) {
        this.send(out, voter, { kind: 'epochAccept', instance, ballot, document }, nowMs);
      }
    }
  }

  private onPromise(
    out: OutcomeDraft,
    from: string,
    { ballot, accepted }: EpochPromise,
    nowMs: number,
  ): PaxosVerdict {
    if (accepted !== undefined) this.currentVoters.successor(accepted.document);
    if (!sameBallot(this.votes?.ballot, ballot)) return 'late';
    const before = must(this.votes, 'an votes is running');
    if (before.document !== undefined) return 'late';
    const updated = withPromise(before, from, accepted);
    this.votes = updated;
    if (updated.promises.size < this.currentVoters.majority) return 'taken';
    this.expirePlan(nowMs);
    this.noteAlive([...updated.promises.keys()]);
    const document = highestAccepted(updated) ?? this.plan ?? this.currentVoters.unchanged;
    this.votes = { ...updated, document };
    this.sendRequests(out, this.votes, nowMs);
    return 'taken';
  }

  private onAccepted(out: OutcomeDraft, from: string, { instance, ballot }: EpochAccepted): PaxosVerdict {
    const { votes: before, currentVoters } = this;
    if (before?.document === undefined || !sameBallot(before.ballot, ballot)) return 'late';
    const { document } = before;
    const updated = withAcceptor(before, from);
    this.votes = updated;
    if (updated.acceptors.size < currentVoters.majority) return 'taken';
    this.votes = undefined;
    out.chosen = currentVoters.successor(document);
    for (const to of currentVoters.members) {
      if (to !== this.self) out.outbound.push({ to, message: { kind: 'epochChosen', instance, document } });
    }
    return 'taken';
  }

  /**
   * Records a refusal. The ballot can still win without that acceptor; the next ballot will be above the
   * acceptor's promise.
   */
  private onRefused({ ballot, promised }: EpochRefused, nowMs: number): PaxosVerdict {
    if (!sameBallot(this.votes?.ballot, ballot)) return 'late';
    this.refusedFor = higher(this.refusedFor, promised);
    this.resetTimer(nowMs);
    return 'taken';
  }

  /** Records whether the plan won or lost, given the topology that is being adopted. */
  private resolvePlan(ring: Ring): void {
    if (this.plan === undefined) return;
    const next = this.currentVoters.instance.epoch + 1;
    const isOurs = equalBytes(this.plan, ring.bytes);
    this.status = ring.topology.epoch !== next ? 'overtaken' : isOurs ? 'won' : 'another_won';
    this.plan = undefined;
  }

  private expirePlan(nowMs: number): void {
    if (nowMs - this.plannedMs > PLAN_MS) this.giveUpPlan();
  }

  /**
   * Abandons a plan to replace a member if that member is among the senders, because it is evidently alive.
   */
  private noteAlive(names: readonly string[]): void {
    const dead = this.plan && this.currentVoters.presumedDead(this.plan);
    if (dead?.some((name) => names.includes(name)) === true) this.giveUpPlan();
  }

  private giveUpPlan(): void {
    if (this.plan === undefined) return;
    this.plan = undefined;
    this.status = 'given_up';
  }

  private get highest(): TopologyBallot | undefined {
    return higher(this.vote.promised, this.refusedFor);
  }

  private get isOutbid(): boolean {
    const { votes } = this;
    return votes !== undefined && !sameBallot(higher(this.highest, votes.ballot), votes.ballot);
  }

  private resetTimer(nowMs: number): void {
    const { plan, vote, votes, isOutbid } = this;
    const jitter = 1 + this.random();
    const waitMs = jitter * WAIT_MS * (isOutbid ? 2 ** Math.min(this.failedBallots, DOUBLINGS_MAX) : 1);
    // The plan must outlast the wait by enough time for one ballot.
    const willHavePlan = plan !== undefined && nowMs + waitMs + WAIT_MS - this.plannedMs <= PLAN_MS;
    // Another node's plan may still win, even on slow disks. Propose the unchanged topology only after that
    // plan must have expired.
    const hasPromisedOnly = !willHavePlan && vote.accepted === undefined && (votes === undefined || isOutbid);
    this.dueMs = nowMs + (hasPromisedOnly ? jitter * 2 * PLAN_MS : waitMs);
  }

  // ---- both ----

  private get currentVoters(): Voters {
    return must(this.voters, 'there is no Paxos instance without a topology');
  }

  /**
   * Queues a message. A message to this node itself is handled at once, in the same cycle, by the same code as
   * any other.
   */
  private send(out: OutcomeDraft, to: string, message: PaxosMessage, nowMs: number): void {
    if (to === this.self) this.dispatch(out, to, message, nowMs);
    else out.outbound.push({ to, message });
  }
}

interface OutcomeDraft {
  readonly outbound: OutboundMessage[];
  chosen: Topology | undefined;
}

function emptyOutcome(): OutcomeDraft {
  return { outbound: [], chosen: undefined };
}

/**
 * The base timeout for a ballot, or for learning the fate of an accepted document. The actual wait is one to
 * two times this. A ballot takes two round trips and three commits, which even a slow disk completes in that
 * time.
 */
const WAIT_MS = 500;
/** How long a plan stays valid: enough for one ballot on disks that take two seconds per commit. */
const PLAN_MS = 10_000;
/**
 * Limits the backoff after outbid ballots. Waits of 8 to 16 s leave gaps in which one of any number of rivals
 * can finish.
 */
const DOUBLINGS_MAX = 4;
