import { compareBallots } from '@circlet/shared/atomic/ballot.ts';
import { registerOf } from '@circlet/shared/atomic/register.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import { isReplicaRequest, keysOf, type Message } from '@circlet/shared/protocol/message.ts';
import { PairMap } from '../../world/pair-map.ts';
import type { Frame } from '../../world/tap.ts';
import type { Blame } from '../key-ledger.ts';
import type { ReplicaWatch } from '../replica-watch.ts';

interface Request {
  readonly key: Uint8Array;
  readonly sentMs: number;
  /** Whether the receiver had promised a higher ballot when this request for a vote was sent. */
  readonly isOutbid: boolean;
}

/**
 * Checks each vote as it crosses the bus (invariant 16): a node keeps its promises, and neither leads nor votes
 * with a suspect row. A wrong vote rarely reaches a client, because the other voters usually make up for it.
 */
export class Voters {
  private readonly watch: ReplicaWatch;
  private readonly blame: Blame;
  /** By coordinator boot and request id, one for each key. */
  private readonly requests = new PairMap<string | undefined, number, readonly Request[]>();

  constructor(watch: ReplicaWatch, blame: Blame) {
    this.watch = watch;
    this.blame = blame;
  }

  fromCoordinator(message: Message, { to, header }: Frame, nowMs: number): void {
    // The lead of a joint commit stores the applied states whatever it has promised, and its reply counts for nothing.
    if (!isReplicaRequest(message) || (message.kind === 'voteAll' && message.verdict === 'committed')) return;
    const votes = message.kind === 'voteAll' ? message.entries : message.kind === 'vote' ? [message] : [];
    const requests = keysOf(message).map((key, i) => {
      const promised = this.topOf(this.watch.copies.rowOf(to, key)?.state);
      const proposed = this.topOf(votes[i] && decodeState(votes[i].state));
      const isOutbid =
        promised !== undefined && proposed !== undefined && compareBallots(promised, proposed) > 0;
      return { key, sentMs: nowMs, isOutbid };
    });
    this.requests.set(header.boot, message.id, requests);
  }

  toCoordinator(message: Message, { from, header }: Frame): void {
    if (!('id' in message)) return;
    for (const request of this.requests.get(header.toBoot, message.id) ?? []) {
      if (message.kind === 'earlyState')
        this.watch.atomic.onEarlyState(request.key, decodeState(message.state));
      if (isVote(message)) this.checkVote(from, request);
    }
    if (isVote(message)) this.requests.delete(header.toBoot, message.id);
  }

  private checkVote(from: string, { key, sentMs, isOutbid }: Request): void {
    if (this.watch.corruptRows.isSuspectSince(from, key, sentMs))
      this.blame('I16', `${from} voted on an atomic key whose row is suspect`);
    if (isOutbid && !this.watch.losses.hasLossSince(key, sentMs))
      this.blame('I16', `${from} voted for a ballot although it had promised a higher one`);
  }

  private topOf(state: KeyState | undefined) {
    return state && registerOf(state, this.watch.topologies.newest?.topology.generation ?? '').top;
  }
}

/** Returns whether a reply counts towards a majority. A lead's reply is its own vote. */
export function isVote(message: Message): boolean {
  if (message.kind === 'voteReply') return message.verdict === 'granted';
  if (message.kind === 'proposeAllReply') return message.verdict !== 'declined';
  return message.kind === 'proposeReply' || message.kind === 'stepReply';
}

/** Returns whether a reply counts towards a majority or a read quorum. */
export function isAuthoritative(message: Message): boolean {
  if (message.kind !== 'readReply') return isVote(message);
  return message.role === 'owner' && message.content !== 'suspect';
}
