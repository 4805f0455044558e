import {
  findWrite,
  type Sibling,
  emptyState,
  hasDamagedValue,
  type KeyState,
  merge,
  type WriteId,
} from '@circlet/shared/causality/key-state.ts';
import { assemble } from '@circlet/shared/causality/parts.ts';
import { type SingleAttemptMask, idsInMask } from '@circlet/shared/causality/single-attempt-mask.ts';
import { type ReadReply, NO_DIGEST } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import type { Tally } from '../request/quorum.ts';
import { isPassing, type RequestFailure, type StateReply, statePartsOf } from '../rpc/operation.ts';

/** One node that a read has contacted. */
export interface Contact {
  readonly node: string;
  readonly isOwner: boolean;
  wants: 'digest' | 'state';
  /** Requests to the node that are still awaited. */
  open: number;
  /** Requests that timed out and were not resent. Their replies can still arrive until the deadline. */
  late: number;
  sentMs: number;
  failed: boolean;
  /** The node has refused the read, and would do so again. */
  hasRefused: boolean;
  wasRetried: boolean;
  /** The node had not replied when the hedge delay passed. */
  isOverdue: boolean;
  reply: ReplicaReply | undefined;
}

/** Which requests count as pending: the open ones, or also those that timed out. */
type Waiting = 'open' | 'late';

interface ReplicaReply {
  readonly content: ReadReply['content'];
  readonly digest: string;
  readonly singleAttempt: SingleAttemptMask;
  readonly isAuthoritative: boolean;
  readonly isHolder: boolean;
  readonly isEmptyFallback: boolean;
  readonly contextEpoch: number;
  readonly state: KeyState | undefined;
  /** A value in the state fails its checksum. The reply counts all the same, because its heads are sound. */
  readonly isDamaged: boolean;
}

/**
 * Collects the replicas' replies to one read, counts them towards the quorum, and merges their states.
 * A reply is authoritative if it comes from a readable owner, or from a fallback that holds the key. An empty
 * fallback and a row that failed its checksum do not count, and "not found" needs R owners (rule 7).
 */
export class Replies {
  owners: readonly string[] = [];
  /** In the order of first contact. There are so few that scanning them is faster than building a map. */
  contacts: Contact[] = [];
  /** Writes that any replica has reported as single-attempt (rule 1). */
  readonly singleAttempt = new Set<WriteId>();
  /** The nodes that hold hints for an owner, according to the replies. */
  namedHolders = NO_NODES;
  /** The size of the largest state that a replica has sent. */
  stateBytes = 0;
  /** A replica refused the read because it is overloaded. */
  isShed = false;

  /** Call when the read starts over. */
  forget(): void {
    this.contacts = [];
    this.namedHolders = NO_NODES;
  }

  contactOf(node: string): Contact | undefined {
    return this.contacts.find((contact) => contact.node === node);
  }

  /** Records that a request was sent to a node. */
  recordRequest(node: string, wants: Contact['wants'], nowMs: number): void {
    let contact = this.contactOf(node);
    if (contact === undefined) {
      contact = {
        node,
        isOwner: this.owners.includes(node),
        wants,
        open: 0,
        late: 0,
        sentMs: 0,
        failed: false,
        hasRefused: false,
        wasRetried: false,
        isOverdue: false,
        reply: undefined,
      };
      this.contacts.push(contact);
    }
    contact.wants = wants;
    contact.open++;
    contact.sentMs = nowMs;
  }

  recordFailure(contact: Contact, failure: RequestFailure): void {
    settle(contact);
    contact.failed = true;
    contact.hasRefused = !isPassing(failure);
    if (failure === 'busy') this.isShed = true;
  }

  recordReply(contact: Contact, reply: StateReply<'readReply'>): void {
    const { content, digest, singleAttempt, role, contextEpoch } = reply;
    settle(contact);
    const bytes = reply.stateParts?.reduce((sum, part) => sum + part.length, 0) ?? reply.state.length;
    this.stateBytes = Math.max(this.stateBytes, bytes);
    if (reply.hintHolders.length > 0) this.namedHolders = [...this.namedHolders, ...reply.hintHolders];
    const parts = statePartsOf(reply);
    if (parts.length === 1) this.addSingleAttemptFlags(parts[0] as KeyState, singleAttempt);
    // A digest that arrives after the node's state adds nothing.
    if (contact.reply?.state !== undefined && content !== 'state') return;
    const state = parts.length > 0 ? assemble(parts) : undefined;
    contact.reply = {
      content,
      digest,
      singleAttempt,
      isAuthoritative: content !== 'suspect' && (role === 'owner' ? contact.isOwner : role === 'holder'),
      isHolder: role === 'holder',
      isEmptyFallback: role === 'stranger' && !contact.isOwner,
      contextEpoch,
      state,
      isDamaged: state !== undefined && hasDamagedValue(state),
    };
  }

  // ---- counting the quorum ----

  /**
   * Counts the authoritative replies and the pending ones. With `late`, requests that timed out count as
   * pending too.
   */
  tally(awaited: Waiting = 'open'): Tally {
    const tally = { owners: 0, others: 0, ownersOpen: 0, othersOpen: 0 };
    for (const contact of this.contacts) {
      const { reply } = contact;
      const isSettled =
        reply?.isAuthoritative === true &&
        (reply.content === 'absent' || reply.state !== undefined || this.hasStateWith(reply.digest));
      // A digest counts only once a state with that digest has arrived, and another node may be sending it.
      const isOpen =
        isAwaited(contact, awaited) ||
        (reply?.content === 'digest' && reply.isAuthoritative && this.isStateAwaited(awaited));
      // A node that has just become an owner may hold only a hint for the key so far.
      const isOwner = contact.isOwner && reply?.isHolder !== true;
      if (isSettled && isOwner) tally.owners++;
      else if (isSettled) tally.others++;
      else if (isOpen && contact.isOwner) tally.ownersOpen++;
      else if (isOpen) tally.othersOpen++;
    }
    return tally;
  }

  /** The fallbacks that have replied without holding the key. They could take a write, but vouch for no value. */
  get emptyFallbacks(): number {
    return this.contacts.filter(({ reply }) => reply?.isEmptyFallback === true).length;
  }

  /** The owners that have neither refused the read nor shown what they hold. */
  get silentOwners(): readonly string[] {
    return this.owners.filter((name) => {
      const { hasRefused = false, reply } = this.contactOf(name) ?? {};
      const isUnmatched =
        reply?.content === 'digest' && reply.isAuthoritative && !this.hasStateWith(reply.digest);
      return !hasRefused && (reply === undefined || isUnmatched);
    });
  }

  private isStateAwaited(awaited: Waiting): boolean {
    return this.contacts.some((contact) => contact.wants === 'state' && isAwaited(contact, awaited));
  }

  /** Whether an authoritative state with this digest has arrived. */
  private hasStateWith(digest: string): boolean {
    return this.contacts.some(({ reply }) => carriesState(reply) && reply.digest === digest);
  }

  /** Whether the owners differ, a row is suspect or damaged, or a fallback holds the key. */
  get callsForRepair(): boolean {
    let digest: string | undefined;
    for (const { isOwner, reply } of this.contacts) {
      if (reply === undefined) continue;
      if (isOwner) digest ??= reply.digest;
      if (reply.isDamaged) return true;
      if (reply.content === 'suspect' || (isOwner ? reply.digest !== digest : carriesState(reply)))
        return true;
    }
    return false;
  }

  get hasAny(): boolean {
    return this.contacts.some(({ reply }) => reply !== undefined);
  }

  get isAnyOpen(): boolean {
    return this.contacts.some(({ open }) => open > 0);
  }

  /**
   * Whether read repair should wait for more replies. Of the nodes that timed out, it waits only for owners.
   */
  get isRepairAwaited(): boolean {
    return this.contacts.some(({ open, late, isOwner }) => open > 0 || (isOwner && late > 0));
  }

  get areAllOwnersAuthoritative(): boolean {
    return this.owners.every((name) => this.contactOf(name)?.reply?.isAuthoritative === true);
  }

  /**
   * Whether the states of all owners except one have arrived. A suspect owner counts once it has sent what it
   * has left: no further read could recover what both have lost, so two suspect owners need not wait for each
   * other.
   */
  haveOtherOwnersSentState(except: string): boolean {
    return this.owners.every((name) => {
      if (name === except) return true;
      const reply = this.contactOf(name)?.reply;
      if (reply?.content === 'suspect') return !isDigestOnly(reply) || this.hasStateWith(reply.digest);
      return (
        reply?.isAuthoritative === true && (reply.content === 'absent' || this.hasStateWith(reply.digest))
      );
    });
  }

  /**
   * Returns the nodes whose state must be requested because their digest matches no state received. Suspect
   * owners are included, since their state can repair owners that are behind.
   */
  differing(): readonly Contact[] {
    const isUnmatched = ({ reply }: Contact) =>
      reply !== undefined && isDigestOnly(reply) && !this.hasStateWith(reply.digest);
    if (!this.contacts.some(isUnmatched)) return NO_CONTACTS;
    const awaited: string[] = [];
    return this.contacts.filter(isUnmatched).filter(({ reply, wants, open }) => {
      if (reply === undefined || awaited.includes(reply.digest)) return false;
      // The state that another owner is still sending may have this digest.
      const needsState = wants === 'digest' && !this.isStateInFlight;
      if (needsState || (wants === 'state' && open > 0)) awaited.push(reply.digest);
      return needsState;
    });
  }

  /** Whether to wait for an owner's state. An overdue one is not worth it once another state has arrived. */
  get isStateInFlight(): boolean {
    return this.contacts.some(
      ({ isOwner, wants, open, reply, failed, isOverdue }) =>
        isOwner &&
        wants === 'state' &&
        open > 0 &&
        reply === undefined &&
        !failed &&
        !(isOverdue && this.hasState),
    );
  }

  /** Whether an authoritative state has arrived. */
  get hasState(): boolean {
    return this.contacts.some(({ reply }) => carriesState(reply));
  }

  /** Whether all replies so far are authoritative, come from owners' rows and have the same digest. */
  get isUnanimous(): boolean {
    let digest: string | undefined;
    for (const { reply } of this.contacts) {
      if (reply === undefined) continue;
      digest ??= reply.digest;
      if (!reply.isAuthoritative || reply.isHolder || reply.digest !== digest) return false;
    }
    return true;
  }

  /** Returns the state that this many authoritative owners have reported alike, if there is one. */
  stateOfOwners(need: number): KeyState | undefined {
    for (const { reply } of this.contacts) {
      const state = reply?.content === 'absent' ? emptyState : reply?.state;
      if (reply === undefined || state === undefined || reply.isDamaged) continue;
      let same = 0;
      for (const { isOwner, reply: other } of this.contacts)
        if (isOwner && other?.isAuthoritative === true && !other.isHolder && other.digest === reply.digest)
          same++;
      if (same >= need) return state;
    }
    return undefined;
  }

  // ---- merging the states ----

  merged(): KeyState {
    let merged: KeyState | undefined;
    for (const { reply } of this.contacts)
      if (carriesState(reply)) merged = this.mergeWith(merged, reply.state);
    return merged ?? emptyState;
  }

  /** Whether the merged state has a value of which only damaged copies have arrived. */
  lacksIntactCopy(merged: KeyState): boolean {
    return this.contacts.some(({ reply }) => reply?.isDamaged === true) && hasDamagedValue(merged);
  }

  /** Returns the replicas' copies of a write whose timestamp is later than the one that the merge kept. */
  laterCopies(merged: KeyState): readonly Sibling[] | undefined {
    let later: Sibling[] | undefined;
    for (const { reply } of this.contacts) {
      if (!carriesState(reply) || reply.state === merged) continue;
      for (const copy of reply.state.siblings)
        if (copy.writtenAtMs > (findWrite(merged, copy.writeId) ?? copy).writtenAtMs)
          (later ??= []).push(copy);
    }
    return later;
  }

  /**
   * Merges suspect states too. They must not decide the client's response, but read repair should preserve
   * them.
   */
  mergedWithSuspects(): KeyState {
    let merged = this.merged();
    for (const { reply } of this.contacts)
      if (reply?.content === 'suspect' && reply.state !== undefined)
        merged = this.mergeWith(merged, reply.state);
    return merged;
  }

  /**
   * Returns the highest epoch that a reply with an authoritative state reported, for the client's context.
   */
  contextEpoch(): number | undefined {
    let highest: number | undefined;
    for (const { reply } of this.contacts)
      if (carriesState(reply)) highest = Math.max(highest ?? 0, reply.contextEpoch);
    return highest;
  }

  /**
   * Collects single-attempt flags from all replies. Digests do not cover the flags, so a replica that sent
   * only a digest may know flags that the sender of the state does not.
   */
  collectSingleAttemptFlags(): void {
    for (const { reply } of this.contacts) {
      if (reply === undefined || reply.singleAttempt === '') continue;
      const same = this.contacts.find((c) => c.reply?.state !== undefined && c.reply.digest === reply.digest);
      if (same?.reply?.state !== undefined) this.addSingleAttemptFlags(same.reply.state, reply.singleAttempt);
    }
  }

  private addSingleAttemptFlags(state: KeyState, mask: SingleAttemptMask): void {
    // Replicas nearly always repeat each other's flags.
    if (state.siblings.every(({ writeId }) => this.singleAttempt.has(writeId))) return;
    for (const writeId of idsInMask(state, mask)) this.singleAttempt.add(writeId);
  }

  private mergeWith(merged: KeyState | undefined, state: KeyState): KeyState {
    return merged === undefined ? state : merge(merged, state, this.singleAttempt).state;
  }
}

const NO_NODES: readonly string[] = [];
const NO_CONTACTS: readonly Contact[] = [];

/** Whether the reply is authoritative and has a state. */
function carriesState(reply: ReplicaReply | undefined): reply is ReplicaReply & { state: KeyState } {
  return reply !== undefined && reply.isAuthoritative && reply.state !== undefined;
}

function isAwaited({ open, late }: Contact, awaited: Waiting): boolean {
  return open > 0 || (awaited === 'late' && late > 0);
}

/** Whether the node holds a state of which only the digest has arrived. */
function isDigestOnly({ content, digest, state }: ReplicaReply): boolean {
  return content === 'digest' || (content === 'suspect' && state === undefined && digest !== NO_DIGEST);
}

/** Marks one request to the node as replied to or refused. */
function settle(contact: Contact): void {
  if (contact.late > 0) contact.late--;
  else contact.open = Math.max(0, contact.open - 1);
}
