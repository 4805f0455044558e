import { emptyState, type KeyState, merge, type WriteId } from '@circlet/shared/causality/key-state.ts';
import { assemble } from '@circlet/shared/causality/parts.ts';
import { type SoleMask, soleOf } from '@circlet/shared/causality/single-attempt-mask.ts';
import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import { type Found, NO_DIGEST } from '@circlet/shared/protocol/replica.ts';
import type { Tally } from '../request/quorum.ts';

/** One node that was asked. */
export interface Contact {
  readonly node: string;
  readonly isOwner: boolean;
  wants: 'digest' | 'state';
  /** Requests to it without an answer yet. */
  open: number;
  /** Requests that were given up on, and not made again: until the deadline an answer may come. */
  late: number;
  askedMs: number;
  failed: boolean;
  askedAgain: boolean;
  reply: Vouch | undefined;
  /** Parts of its state so far, and which question they answer: those of two answers are parts of two states (rule 3). */
  parts: KeyState[];
  partsAnswer: number;
}

interface Vouch {
  readonly what: Found['content'];
  readonly digest: string;
  readonly singleAttempt: SoleMask;
  readonly isAuthoritative: boolean;
  readonly isHolder: boolean;
  readonly shownIn: number;
  state: KeyState | undefined;
}

/**
 * What the nodes that were asked for a key have said of it, and what that comes to.
 *
 * Who vouches: a readable owner, or a fallback that holds the key. A fallback that holds nothing, and a row that
 * failed its checksum, count for nothing; "not found" needs R owners (protocol.md, rule 7).
 */
export class Replies {
  owners: readonly string[] = [];
  /** In the order they were asked. A handful: looked through faster than a map is made. */
  contacts: Contact[] = [];
  /** Writes that are known to have no twin (rule 2), whoever said so. */
  readonly singleAttempt = new Set<WriteId>();

  of(node: string): Contact | undefined {
    return this.contacts.find((contact) => contact.node === node);
  }

  /** One more request to a node. */
  asked(node: string, wants: Contact['wants'], nowMs: number): void {
    let contact = this.of(node);
    if (contact === undefined) {
      contact = {
        node,
        isOwner: this.owners.includes(node),
        wants,
        open: 0,
        late: 0,
        askedMs: 0,
        failed: false,
        askedAgain: false,
        reply: undefined,
        parts: [],
        partsAnswer: 0,
      };
      this.contacts.push(contact);
    }
    contact.wants = wants;
    contact.open++;
    contact.askedMs = nowMs;
  }

  /** False for a part of a state of which others are still to come. */
  isWhole(contact: Contact, requestId: number, found: Found): boolean {
    if (found.state.length === 0) return true;
    if (found.part === 0) {
      contact.parts = [];
      contact.partsAnswer = requestId;
    }
    if (requestId !== contact.partsAnswer || found.part !== contact.parts.length) return false;
    const part = decodeState(found.state);
    if (found.parts === 1) this.learn(part, found.singleAttempt);
    contact.parts.push(part);
    return contact.parts.length === found.parts;
  }

  heard(contact: Contact, { content, digest, singleAttempt, role, shownIn, state }: Found): void {
    // A digest that arrives behind the state says nothing new.
    if (contact.reply?.state !== undefined && content !== 'state') return;
    contact.reply = {
      what: content,
      digest,
      singleAttempt,
      isAuthoritative: content !== 'suspect' && (role === 'owner' ? contact.isOwner : role === 'holder'),
      isHolder: role === 'holder',
      shownIn,
      state: state.length > 0 ? assemble(contact.parts) : undefined,
    };
  }

  // ---- is it enough? ----

  /** `late`: those who were given up on could still count as well. */
  tally(awaited: 'open' | 'late' = 'open'): Tally {
    const known = this.knownDigests();
    const isAwaited = ({ open, late }: Contact) => open > 0 || (awaited === 'late' && late > 0);
    const isStateOpen = this.contacts.some((each) => each.wants === 'state' && isAwaited(each));
    const tally = { owners: 0, others: 0, ownersOpen: 0, othersOpen: 0 };
    for (const contact of this.contacts) {
      const { reply } = contact;
      const isSettled =
        reply?.isAuthoritative === true &&
        (reply.what === 'absent' || reply.state !== undefined || known.has(reply.digest));
      // A digest waits for the state it is of, which may be under way from somebody else.
      const isOpen = isAwaited(contact) || (reply?.what === 'digest' && reply.isAuthoritative && isStateOpen);
      // One that came to own the key may have no more than a hint of it yet.
      const isOwner = contact.isOwner && reply?.isHolder !== true;
      if (isSettled) tally[isOwner ? 'owners' : 'others']++;
      else if (isOpen) tally[contact.isOwner ? 'ownersOpen' : 'othersOpen']++;
    }
    return tally;
  }

  /** Of the states that count. */
  knownDigests(): ReadonlySet<string> {
    const known = new Set<string>();
    for (const { reply } of this.contacts)
      if (reply?.isAuthoritative === true && reply.state !== undefined) known.add(reply.digest);
    return known;
  }

  get isAnyOpen(): boolean {
    return this.contacts.some(({ open }) => open > 0);
  }

  /** Whoever may yet show what the owners have; of those who were given up on, only these. */
  get isRepairAwaited(): boolean {
    return this.contacts.some(({ open, late, isOwner }) => open > 0 || (isOwner && late > 0));
  }

  get haveAllOwnersVouched(): boolean {
    return this.owners.every((name) => this.of(name)?.reply?.isAuthoritative === true);
  }

  /**
   * Whether every owner but this one has shown what it has. One that is damaged itself has shown what is left: what both
   * had lost before, no third read could bring back, so two of them need not wait for each other.
   */
  haveAllShown(but: string): boolean {
    const known = this.knownDigests();
    return this.owners.every((name) => {
      if (name === but) return true;
      const reply = this.of(name)?.reply;
      if (reply?.what === 'suspect') return !isUnseen(reply) || known.has(reply.digest);
      return reply?.isAuthoritative === true && (reply.what === 'absent' || known.has(reply.digest));
    });
  }

  /** Who has another digest than any state we have must show its state; a suspect one too, for those who are behind. */
  differing(): readonly Contact[] {
    const known = this.knownDigests();
    const awaited = new Set<string>();
    return this.contacts.filter(({ reply, wants, open }) => {
      if (reply === undefined || !isUnseen(reply) || known.has(reply.digest) || awaited.has(reply.digest))
        return false;
      // The state that is still under way from another owner may well be this one.
      const isToAsk = wants === 'digest' && !this.isStateUnderWay;
      if (isToAsk || (wants === 'state' && open > 0)) awaited.add(reply.digest);
      return isToAsk;
    });
  }

  private get isStateUnderWay(): boolean {
    return this.contacts.some(
      ({ isOwner, wants, open, reply, failed }) =>
        isOwner && wants === 'state' && open > 0 && reply === undefined && !failed,
    );
  }

  // ---- what do they say? ----

  merged(): KeyState {
    return this.mergeAll(this.shown().flatMap(({ state }) => state ?? []));
  }

  /** All that anybody has: what does not count for an answer is worth keeping all the same. */
  mergedWithSuspects(): KeyState {
    const suspects = this.contacts.flatMap(({ reply }) =>
      reply?.what === 'suspect' && reply.state !== undefined ? [reply.state] : [],
    );
    return this.mergeAll([this.merged(), ...suspects]);
  }

  /** The newest epoch in which any of it was shown. */
  shownIn(): number | undefined {
    const epochs = this.shown().map(({ shownIn }) => shownIn);
    return epochs.length === 0 ? undefined : Math.max(...epochs);
  }

  /** Flags are no part of a digest: a replica that only sent one may know what the one with the state does not. */
  learnSole(): void {
    for (const { reply } of this.contacts) {
      if (reply === undefined || reply.singleAttempt === '') continue;
      const same = this.contacts.find((c) => c.reply?.state !== undefined && c.reply.digest === reply.digest);
      if (same?.reply?.state !== undefined) this.learn(same.reply.state, reply.singleAttempt);
    }
  }

  private learn(state: KeyState, mask: SoleMask): void {
    for (const writeId of soleOf(state, mask)) this.singleAttempt.add(writeId);
  }

  /** Those who count and have shown their state. */
  private shown(): readonly Vouch[] {
    return this.contacts.flatMap(({ reply }) =>
      reply?.isAuthoritative === true && reply.state !== undefined ? [reply] : [],
    );
  }

  private mergeAll(states: readonly KeyState[]): KeyState {
    let merged = states[0] ?? emptyState;
    for (const state of states.slice(1)) merged = merge(merged, state, this.singleAttempt).state;
    return merged;
  }
}

/** It has something, of which only the digest came. */
function isUnseen({ what, digest, state }: Vouch): boolean {
  return what === 'digest' || (what === 'suspect' && state === undefined && digest !== NO_DIGEST);
}

/** One request to it is answered, or refused. */
export function settle(contact: Contact): 'open' | 'late' {
  const sort = contact.late > 0 ? 'late' : 'open';
  contact[sort] = Math.max(0, contact[sort] - 1);
  return sort;
}
