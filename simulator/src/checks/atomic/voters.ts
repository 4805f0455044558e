import { compareBallots } from '@circlet/shared/atomic/ballot.ts';
import { registerOf } from '@circlet/shared/atomic/register.ts';
import type { KeyState } from '@circlet/shared/causality/key-state.ts';
import { decodeState } from '@circlet/shared/causality/state-codec.ts';
import type { Message } from '@circlet/shared/protocol/message.ts';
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
  /** By coordinator boot and request id. */
  private readonly requests = new PairMap<string | undefined, number, Request>();

  constructor(watch: ReplicaWatch, blame: Blame) {
    this.watch = watch;
    this.blame = blame;
  }

  fromCoordinator(message: Message, { to, header }: Frame, nowMs: number): void {
    if (
      message.kind !== 'propose' &&
      message.kind !== 'proposeTtl' &&
      message.kind !== 'proposeStep' &&
      message.kind !== 'vote'
    )
      return;
    const { key, id } = message;
    const promised = this.topOf(this.watch.copies.rowOf(to, key)?.state);
    const proposed = message.kind === 'vote' ? this.topOf(decodeState(message.state)) : undefined;
    const isOutbid =
      promised !== undefined && proposed !== undefined && compareBallots(promised, proposed) > 0;
    this.requests.set(header.boot, id, { key, sentMs: nowMs, isOutbid });
  }

  toCoordinator(message: Message, { from, header }: Frame): void {
    const request = 'id' in message ? this.requests.get(header.toBoot, message.id) : undefined;
    if (request === undefined || !('id' in message)) return;
    if (message.kind === 'earlyState')
      this.watch.atomic.onEarlyState(request.key, decodeState(message.state));
    if (!isVote(message)) return;
    this.requests.delete(header.toBoot, message.id);
    const { key, sentMs, isOutbid } = request;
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
  return message.kind === 'proposeReply' || message.kind === 'stepReply';
}

/** Returns whether a reply counts towards a majority or a read quorum. */
export function isAuthoritative(message: Message): boolean {
  if (message.kind !== 'readReply') return isVote(message);
  return message.role === 'owner' && message.content !== 'suspect';
}
