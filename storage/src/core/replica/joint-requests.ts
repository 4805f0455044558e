import { compareBallots } from '@circlet/shared/atomic/ballot.ts';
import { isAtomicKey } from '@circlet/shared/atomic/key.ts';
import { registerOf } from '@circlet/shared/atomic/register.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import type { RefusalReason } from '@circlet/shared/protocol/coordinator-node/replica.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { SMALL_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { keysOf, type MessageOf } from '@circlet/shared/protocol/message.ts';
import { checkFullKey } from '@circlet/shared/ring/key.ts';
import type { Cycle } from '../effects.ts';
import { stateOf } from '../store/row.ts';
import type { Allowances } from './allowances.ts';
import { type AtomicReplica, checkPayload, type MergedVote, voteReply } from './atomic-requests.ts';
import { proposeAll } from './joint-lead.ts';
import { isRow, type KeyPlacement, type Replicas } from './replicas.ts';

export type JointMessage = MessageOf<'proposeAll'> | MessageOf<'voteAll'>;
type JointReply = MessageOf<'proposeAllReply'> | MessageOf<'voteReply'>;

/** Serves the requests of joint commits (rule 63). All rows of one request are written in one commit. */
export class JointReplica {
  private readonly replicas: Replicas;
  private readonly atomic: AtomicReplica;
  private readonly allowances: Allowances;

  constructor(replicas: Replicas, atomic: AtomicReplica, allowances: Allowances) {
    this.replicas = replicas;
    this.atomic = atomic;
    this.allowances = allowances;
  }

  /** Returns the reply, or the reason to refuse the request. */
  serve(cycle: Cycle, from: FrameHeader, message: JointMessage): JointReply | RefusalReason {
    const places = keysOf(message).map((key) => {
      checkFullKey(key);
      if (!isAtomicKey(key)) throw new DecodeError('not an atomic key');
      return this.replicas.place(key);
    });
    if (!places.every(({ isOwner }) => isOwner)) return 'not_owner';
    for (const { at } of places) this.replicas.rows?.requested(at);
    if (message.kind === 'proposeAll') return this.propose(cycle, from, message, places);
    const isOnApplied = message.verdict === 'staged' || message.verdict === 'committed';
    return isOnApplied ? this.commit(cycle, message, places) : this.voteOnEach(cycle, from, message);
  }

  private propose(
    cycle: Cycle,
    from: FrameHeader,
    message: MessageOf<'proposeAll'>,
    places: readonly KeyPlacement[],
  ): JointReply | RefusalReason {
    const { replicas, atomic } = this;
    const { id, commands, primary } = message;
    commands.forEach(checkPayload);
    if ((commands[primary]?.action ?? 'get') === 'get')
      throw new DecodeError('a primary that is not written');
    const found = places.map(({ at }) => replicas.find('rows', at));
    if (found.some((row) => atomic.mayHaveForgotten(row))) return 'not_ready';
    const { reply, rows, serial } = proposeAll(
      found.map((row) => (isRow(row) ? row : undefined)),
      message,
      {
        ...atomic.leadSetting(cycle, from),
        bytesMax: Math.min(SMALL_BYTES_MAX, this.allowances.bytesFor(from.boot, id) ?? Infinity),
        isAwaited: (prepare) => atomic.turns.isOutOfTurn(prepare, from.boot, cycle.now.monoMs),
      },
    );
    replicas.mutations++;
    replicas.serial = serial;
    for (const [i, { at }] of places.entries()) {
      const row = rows[i];
      if (row !== undefined) replicas.write(cycle, 'rows', at, found[i], row);
    }
    return { kind: 'proposeAllReply', id, ...reply };
  }

  /** Claims and refusals get the votes of rule 27. Nothing merges a voter's state here, so one that knows more does not grant. */
  private voteOnEach(cycle: Cycle, from: FrameHeader, message: MessageOf<'voteAll'>): JointReply {
    const { id, deadlineMs, verdict, entries } = message;
    const wantsState = verdict === 'claimed';
    const isGranted = entries
      .map((entry) => this.atomic.serve(cycle, from, { kind: 'vote', id, deadlineMs, wantsState, ...entry }))
      .every(
        (reply) =>
          typeof reply !== 'string' &&
          reply.kind === 'voteReply' &&
          reply.verdict === 'granted' &&
          reply.state.length === 0,
      );
    return voteReply(id, isGranted ? 'granted' : 'outbid');
  }

  /**
   * The lead and this node are a majority, so storing the applied states commits the transaction. It stores all or none: a
   * single one would put a proof in a history, and a settler would apply the rest although a rival has taken one of the keys.
   */
  private commit(
    cycle: Cycle,
    { id, verdict, entries }: MessageOf<'voteAll'>,
    places: readonly KeyPlacement[],
  ): JointReply | RefusalReason {
    const { replicas, atomic } = this;
    const votes: MergedVote[] = [];
    for (const [i, { state }] of entries.entries()) {
      const vote = atomic.merge(cycle, (places[i] as KeyPlacement).at, state);
      if (vote === undefined) return 'internal';
      if (verdict === 'staged' && atomic.mayHaveForgotten(vote.after)) return voteReply(id, 'suspect');
      if (verdict === 'staged' && vote.after.state !== state && this.isOutbid(vote))
        return voteReply(id, 'outbid');
      votes.push(vote);
    }
    replicas.mutations++;
    for (const { at, before, result } of votes) replicas.storeMerged(cycle, 'rows', at, before, result);
    return voteReply(id, 'granted');
  }

  private isOutbid({ after, proposed }: MergedVote): boolean {
    const { top = proposed } = registerOf(stateOf(after), this.atomic.generation);
    return compareBallots(top, proposed) > 0;
  }
}
