import { type Context, contextOf, isAtLeast, issuedIn } from '@circlet/shared/causality/context.ts';
import { hasExpired } from '@circlet/shared/causality/expiry.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { Failure, Quorum, ReadResult } from '../client.ts';
import {
  ownersAwaited,
  quorumFor,
  readVerdict,
  type Shortfall,
  type Tally,
  type QuorumVerdict,
} from '../request/quorum.ts';
import type { ReadOptions } from './contract.ts';
import type { Replies } from './replies.ts';

/** A read returns the merge of its replies, with R authoritative ones (`met`) or with fewer (`degraded`), or it fails. */
export type Ending = 'met' | 'degraded' | Failure;

/** Says what a read may tell its client, given the replies so far (rules 7, 9 and 44). It neither sends nor waits. */
export class ReadRules {
  /** The request's quorum under the current N. */
  quorum: Quorum;
  /** How many replies must come from owners, until the other owners are down. */
  private ownersNeeded = 0;
  private readonly options: ReadOptions;
  private readonly replies: Replies;

  constructor(options: ReadOptions, replies: Replies) {
    this.options = options;
    this.replies = replies;
    this.quorum = options.quorum;
  }

  /** Call whenever the read begins, because N can change (rule 38). */
  applyTo({ topology }: Ring): void {
    this.quorum = quorumFor(this.options.quorum, topology.replicas);
    const { r, withoutOwners } = this.quorum;
    this.ownersNeeded = withoutOwners === 'proceed' ? r : ownersAwaited(r, topology.replicas);
  }

  verdict(tally: Tally): QuorumVerdict {
    return readVerdict(this.quorum, tally);
  }

  /** Whether the read could be answered, but by so few owners that it may miss an acknowledged write. */
  lacksOwners({ kind }: QuorumVerdict, { owners }: Tally): boolean {
    return owners < this.ownersNeeded && (kind === 'met' || this.mayDegrade);
  }

  /** Whether the client would see a value. An expired value counts as deleted. */
  hasValue(state: KeyState): boolean {
    return state.siblings.some((sibling) => !sibling.deleted && !hasExpired(sibling, this.options.atMs));
  }

  /** Whether the client has already seen a write that the state lacks. */
  isStale(state: KeyState, ring: Ring): boolean {
    const { atLeast } = this.options;
    return atLeast !== undefined && !isAtLeast(state, atLeast) && !this.isReaped(ring, atLeast);
  }

  /**
   * Whether the writes that the context names and the state lacks must have been deleted and reaped: the
   * context predates the vnode's last reap round, and every owner has replied authoritatively (rule 9).
   */
  private isReaped(ring: Ring, { epoch }: Context): boolean {
    const reapEpoch = ring.reapEpochOf(vnodeOf(positionOf(this.options.key), ring.vnodes));
    return epoch !== undefined && epoch < reapEpoch && this.replies.areAllOwnersAuthoritative;
  }

  resultOf(state: KeyState, ring: Ring): ReadResult {
    this.replies.collectSingleAttemptFlags();
    const epoch = this.replies.contextEpoch() ?? ring.topology.epoch;
    const { generation } = ring.topology;
    const agreed = this.replies.stateOfOwners(this.quorum.r);
    const context = issuedIn(contextOf(state, this.replies.singleAttempt), epoch, generation);
    const { atMs } = this.options;
    const isPartial = agreed === undefined && this.replies.tally().owners < this.quorum.r;
    return { state, context, atMs, laterCopies: this.replies.laterCopies(state), agreed, isPartial };
  }

  // ---- reads that lack their quorum ----

  /** Returns how a read ends that has found too few owners, or undefined if the others may yet reply. */
  endingWithoutOwners(failure: QuorumFailure, areDown: boolean): Ending | undefined {
    const { r, pr, sloppy, withoutOwners } = this.quorum;
    if (this.replies.isShed || !areDown) return undefined;
    if (withoutOwners === 'degrade' && this.isAcceptableDegraded(this.replies.merged())) return 'degraded';
    if (withoutOwners === 'proceed' && this.replies.tally().owners >= pr) return 'degraded';
    // `ownersDown` invites a client to do without the owners, so one that insists on them is not told.
    const insists = !sloppy || pr > 0 || (withoutOwners === 'fail' && r > 1);
    return insists ? failure : { ...failure, ownersDown: true };
  }

  /** Like a write, a read that still waits for an owner fails at its deadline (rule 44). */
  endingAtDeadline(areDown: boolean): Ending {
    const state = this.replies.merged();
    const tally = this.replies.tally();
    const isWaiting = tally.owners < this.ownersNeeded && !areDown;
    if (isWaiting || this.quorum.withoutOwners === 'proceed') return this.deadlineFailure(state);
    // If R owners have no value, the read was waiting only for hint holders.
    const isCertain = this.hasValue(state) || tally.owners >= this.quorum.r;
    if (this.verdict(tally).kind === 'met' && this.coversContext(state) && isCertain) return 'met';
    return this.isAcceptableDegraded(state) ? 'degraded' : this.deadlineFailure(state);
  }

  get couldLateReplyHelp(): boolean {
    const { quorum } = this;
    const tally = this.replies.tally('late');
    if (tally.ownersOpen + tally.othersOpen === 0) return false;
    if (readVerdict(quorum, tally).kind !== 'impossible') return true;
    return this.mayDegrade && tally.owners + tally.ownersOpen >= quorum.pr;
  }

  /**
   * Whether the state may be returned although fewer than R replies are authoritative. R nodes must still have answered,
   * as W must for a write. One of three nodes that is cut off would otherwise serve a key that the others have deleted.
   */
  private isAcceptableDegraded(state: KeyState): boolean {
    const { r, pr } = this.quorum;
    const { owners, others } = this.replies.tally();
    const haveEnoughAnswered = owners + others + this.replies.emptyFallbacks >= r && owners >= pr;
    return this.mayDegrade && haveEnoughAnswered && this.coversContext(state) && this.hasValue(state);
  }

  private get mayDegrade(): boolean {
    // A busy owner is reachable and may have a newer value, so the client gets 429 instead.
    return this.quorum.withoutOwners !== 'fail' && !this.replies.isShed;
  }

  private coversContext(state: KeyState): boolean {
    const { atLeast } = this.options;
    return atLeast === undefined || isAtLeast(state, atLeast);
  }

  private deadlineFailure(state: KeyState): Failure {
    const { r, pr, sloppy } = this.quorum;
    const { owners, others } = this.replies.tally();
    const got = owners + (sloppy ? others : 0);
    // A read that has waited only for owners to come back has no request that timed out.
    const late = this.replies.tally('late');
    const code = late.ownersOpen + late.othersOpen > 0 ? 'timeout' : 'quorum_unavailable';
    if (got < r) return quorumFailure(code, { need: r, got, from: sloppy ? 'any' : 'owners' });
    if (owners >= pr && !this.coversContext(state)) return { code: 'stale_replicas' };
    // Enough nodes replied, but too few of them are owners to meet `pr` or to report "not found".
    return quorumFailure(code, { need: owners < pr ? pr : r, got: owners, from: 'owners' });
  }
}

type QuorumFailure = Extract<Failure, { readonly need: number }>;

/** Builds a quorum failure. It has no outcome, because a read changes nothing. */
export function quorumFailure(code: QuorumFailure['code'], { need, got, from }: Shortfall): QuorumFailure {
  return { code, need, got, from, outcome: undefined };
}
