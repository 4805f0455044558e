import { isTruncated } from '@circlet/shared/causality/context.ts';
import { covers } from '@circlet/shared/causality/history.ts';
import { emptyState, isAmong } from '@circlet/shared/causality/key-state.ts';
import { partsOf } from '@circlet/shared/causality/parts.ts';
import { decodeState, encodeState } from '@circlet/shared/causality/state-codec.ts';
import { DecodeError } from '@circlet/shared/codec/bytes.ts';
import { HEAVY_ROW_BYTES } from '@circlet/shared/protocol/allowance.ts';
import { addressOf, type FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { CLOCK_ERROR_MS, STATE_PART_BYTES_MAX, TIMEOUT_MS_MAX } from '@circlet/shared/protocol/limits.ts';
import type { MessageOf, ReplicaRequest } from '@circlet/shared/protocol/message.ts';
import { NO_DIGEST, NO_STATE, type RefusalReason } from '@circlet/shared/protocol/replica.ts';
import { checkFullKey, type FullKey } from '@circlet/shared/ring/key.ts';
import { positionOf, vnodeOf } from '@circlet/shared/ring/position.ts';
import { log, send, type Step } from '../effects.ts';
import { tellNames } from './listing.ts';
import { Allowances } from './allowances.ts';
import type { HintExchange } from '../hints/hint-exchange.ts';
import type { Readiness } from '../cluster/readiness.ts';
import { type Before, lead, mergeInto } from './replica.ts';
import { alarmOnDoubleDots, isRow, type Place, type Replicas, type ReplicasOptions } from './replicas.ts';
import { type Row, stateOf } from '../store/row.ts';
import { idsInMask } from '@circlet/shared/causality/single-attempt-mask.ts';
import type { Locator, Table } from '../store/store.ts';
import type { TopologyExchange } from '../cluster/topology-exchange.ts';

type Change = MessageOf<'lead'> | MessageOf<'merge'>;

/** What coordinators ask of replicas: to read, to lead a write, and to merge one. Only a ready node does it. */
export class ReplicaRequests {
  readonly allowances = new Allowances();
  private readonly options: ReplicasOptions;
  private readonly replicas: Replicas;
  private readonly exchange: HintExchange;
  private readonly topologies: TopologyExchange;
  private readonly readiness: Readiness;

  constructor(
    options: ReplicasOptions,
    replicas: Replicas,
    exchange: HintExchange,
    topologies: TopologyExchange,
    readiness: Readiness,
  ) {
    this.options = options;
    this.replicas = replicas;
    this.exchange = exchange;
    this.topologies = topologies;
    this.readiness = readiness;
  }

  handle(step: Step, from: FrameHeader, message: ReplicaRequest): void {
    const reason = this.reasonToRefuse(step, from, message);
    if (reason === undefined) this.serve(step, from, message);
    else refuse(step, from, message, reason);
  }

  private reasonToRefuse(step: Step, from: FrameHeader, message: ReplicaRequest): RefusalReason | undefined {
    if (from.toBoot !== this.options.boot) return 'wrong_boot';
    // A deadline further away than any that is given comes from a sender that has our clock wrong.
    const leftMs = message.deadlineMs - step.now.monoMs;
    if (leftMs < 0 || leftMs > TIMEOUT_MS_MAX + CLOCK_ERROR_MS) return 'expired';
    if (!this.topologies.isShared(step, from)) return 'wrong_epoch';
    if (!this.readiness.ready) return 'not_ready';
    const isWrite = message.kind === 'lead' || message.kind === 'merge';
    return isWrite && this.options.store.readOnly ? 'read_only' : undefined;
  }

  private serve(step: Step, from: FrameHeader, message: ReplicaRequest): void {
    try {
      if (message.kind === 'list') {
        this.list(step, from, message);
        return;
      }
      checkFullKey(message.key);
      if (message.kind === 'read') this.read(step, from, message);
      else this.change(step, from, message);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      step.effects.push(log('warn', 'bad_state', { from: from.name, reason: error.message }));
    }
  }

  private list(step: Step, from: FrameHeader, message: MessageOf<'list'>): void {
    const { replicas, options } = this;
    const { ring } = replicas;
    if (ring === undefined || replicas.isRefilling) refuse(step, from, message, 'not_ready');
    else step.effects.push(send(addressOf(from), tellNames(options.store, replicas, ring.vnodes, message)));
  }

  private read(step: Step, from: FrameHeader, message: MessageOf<'read'>): void {
    const { at, isOwner: isKeeper, isRead } = this.replicas.place(message.key);
    // What it took as a fallback, before it came to keep the key, it holds until the owners have it.
    const mayHold = isKeeper && !isRead && !this.replicas.mayHaveLostCommits;
    const bytes =
      (mayHold || !isKeeper ? this.oversize(from, message, 'hints', at) : undefined) ??
      (isKeeper ? this.oversize(from, message, 'rows', at) : undefined);
    if (bytes !== undefined) {
      step.effects.push(send(addressOf(from), { kind: 'oversize', id: message.id, bytes }));
      return;
    }
    const isHolder = mayHold && this.options.store.get('hints', at).kind === 'found';
    const isOwner = isKeeper && !isHolder;
    const answer = {
      kind: 'readReply' as const,
      id: message.id,
      role: isOwner ? ('owner' as const) : ('holder' as const),
      content: 'absent' as const,
      digest: NO_DIGEST,
      singleAttempt: '',
      part: 0,
      parts: 1,
      state: NO_STATE,
      shownIn: this.replicas.epoch,
      hintHolders: isOwner ? this.exchange.owedBy(step) : [],
    };
    const reply = (fields: Partial<MessageOf<'readReply'>>) =>
      step.effects.push(send(addressOf(from), { ...answer, ...fields }));
    const row = isHolder ? this.heldAndKept(step, at) : this.replicas.find(isOwner ? 'rows' : 'hints', at);
    // What was lost with the disk, or an owner-to-be has not got yet, may be on its way here still: nothing that is here, or
    // is not, can be vouched for.
    const isUnsure = isOwner && !isRead;
    if (row === undefined) {
      reply(isOwner ? { content: isUnsure ? 'suspect' : 'absent' } : { role: 'stranger' });
      return;
    }
    const isDamaged = row === 'corrupt' || row.suspectSince !== undefined;
    const isSuspect = isDamaged || isUnsure;
    const shownIn = this.replicas.shownIn(row);
    if (isDamaged) step.effects.push(log('alarm', 'row_suspect', { table: isOwner ? 'rows' : 'hints' }));
    if (isDamaged && isOwner) this.replicas.rows?.suspect(at, step.now);
    if (row === 'corrupt') {
      reply({ content: 'suspect' });
    } else if (message.want === 'digest') {
      reply({
        content: isSuspect ? 'suspect' : 'digest',
        digest: row.digest,
        singleAttempt: row.singleAttempt,
        shownIn,
      });
    } else {
      // What a suspect row has counts for nothing, and can still be what another damaged row has lost.
      const content = isSuspect ? 'suspect' : 'state';
      const states = inParts(row.state);
      states.forEach((state, part) => {
        reply({
          content,
          digest: row.digest,
          singleAttempt: row.singleAttempt,
          part,
          parts: states.length,
          state,
          shownIn,
        });
      });
    }
  }

  /** The size of a row that the coordinator has no room for. Reads of the digest are held to it too: they load the whole row. */
  private oversize(
    from: FrameHeader,
    { id }: MessageOf<'read'>,
    table: Table,
    at: Locator,
  ): number | undefined {
    const bytesMax = this.allowances.of(from.boot, id);
    return bytesMax === undefined ? undefined : this.options.store.sizeAbove(table, at, bytesMax);
  }

  /** A hint, with what has come since of a key that this node has come to keep: a delete of it may be among that. */
  private heldAndKept(step: Step, at: Locator): Before {
    const [hint, own] = [this.replicas.find('hints', at), this.replicas.find('rows', at)];
    if (!isRow(hint) || !isRow(own) || (hint.suspectSince ?? own.suspectSince) !== undefined) return hint;
    const state = decodeState(hint.state);
    const [singleAttempt, minter] = [idsInMask(state, hint.singleAttempt), this.replicas.minter(step)];
    const both = mergeInto(own, { state, requires: [] }, singleAttempt, undefined, minter, {
      owed: 0,
      wallMs: 0,
    });
    return both.kind === 'merged' ? (both.row ?? own) : hint;
  }

  private change(step: Step, from: FrameHeader, message: Change): void {
    const place = this.replicas.place(message.key);
    const before = this.replicas.find(place.isOwner ? 'rows' : 'hints', place.at);
    const barred = this.barred(place.isOwner, message, before);
    if (barred !== undefined) refuse(step, from, message, barred);
    else if (message.kind === 'merge') this.merge(step, from, message, place, before);
    else this.lead(step, from, message, place, before);
  }

  private lead(
    step: Step,
    from: FrameHeader,
    message: MessageOf<'lead'>,
    { at, isOwner }: Place,
    before: Before,
  ): void {
    const bytes = isRow(before) ? before.state.length : 0;
    if (bytes > HEAVY_ROW_BYTES && this.allowances.of(from.boot, message.id) !== undefined)
      step.effects.push(send(addressOf(from), { kind: 'oversize', id: message.id, bytes }));
    if (this.isBehind(message, before)) {
      refuse(step, from, message, 'incomplete');
      return;
    }
    const owed = isOwner ? 0 : this.slotsOwed(message, before);
    const result = lead(before, message, this.replicas.minter(step), { owed, wallMs: step.now.wallMs });
    if (result.kind === 'refused') {
      if (result.reason === 'sequence_passed')
        step.effects.push(send(addressOf(from), { kind: 'sequencePassed', id: message.id }));
      else refuse(step, from, message, result.reason);
      return;
    }
    if (this.isTooMuch(isOwner, message.key, before, result.row)) {
      refuse(step, from, message, 'busy');
      return;
    }
    this.replicas.mutations++;
    this.replicas.serial = result.serial;
    if (result.row !== undefined) this.replicas.write(step, isOwner, at, before, result.row);
    else if (!isOwner) this.oweMore(step, at, before, owed);
    alarmOnDoubleDots(step, result.doubleDots);
    const after = result.row ?? before;
    const led = {
      kind: 'leadReply' as const,
      id: message.id,
      outcome: result.outcome,
      context: result.context,
      dots: result.dots,
      writtenAtMs: result.writtenAtMs,
      ttlSeconds: result.ttlSeconds,
      shownIn: this.replicas.shownIn(after),
    };
    const isTold = result.outcome === 'closed' || isTruncated(message.context);
    const states = isTold && isRow(after) ? inParts(after.state) : [NO_STATE];
    states.forEach((state, part) => {
      step.effects.push(send(addressOf(from), { ...led, part, parts: states.length, state }));
    });
  }

  private merge(
    step: Step,
    from: FrameHeader,
    message: MessageOf<'merge'>,
    { at, isOwner }: Place,
    before: Before,
  ): void {
    const owed = isOwner ? 0 : this.slotsOwed(message, before);
    const incoming = decodeState(message.state);
    const hinting = { owed, wallMs: step.now.wallMs };
    const part = { state: incoming, requires: message.requires };
    // The deadline is that of the read which asked the others: so long before it at most was it begun.
    const readMs = message.deadlineMs - TIMEOUT_MS_MAX - CLOCK_ERROR_MS;
    const othersReadMs = message.clearsSuspect ? readMs : undefined;
    const result = mergeInto(
      before,
      part,
      message.singleAttempt,
      othersReadMs,
      this.replicas.minter(step),
      hinting,
    );
    if (result.kind === 'clone') {
      step.effects.push(log('alarm', 'identity_clone', { name: this.options.name }));
      refuse(step, from, message, 'internal');
      return;
    }
    if (result.kind === 'incomplete') {
      refuse(step, from, message, 'incomplete');
      return;
    }
    if (result.kind === 'overfull') throw new DecodeError('too many dots of one write');
    if (result.kind === 'merged' && this.isTooMuch(isOwner, message.key, before, result.row)) {
      refuse(step, from, message, 'busy');
      return;
    }
    this.replicas.mutations++;
    this.replicas.keep(step, isOwner, at, before, result);
    step.effects.push(send(addressOf(from), { kind: 'mergeReply', id: message.id }));
  }

  /**
   * The context of the write is cut, and this replica has not seen all its dots, so it may not know what the context leaves out.
   * A context from an earlier cluster, or from before the last reap round, may name dots that no replica has any more.
   */
  private isBehind({ key, context, writeId, reconfirms }: MessageOf<'lead'>, before: Before): boolean {
    const { ring } = this.replicas;
    if (!isTruncated(context) || reconfirms.length > 0 || ring === undefined) return false;
    const cut = ring.reapEpochOf(vnodeOf(positionOf(key), ring.vnodes));
    if (context.epoch === undefined || context.epoch < cut) return false;
    const { history, supersededIds } = isRow(before) ? stateOf(before) : emptyState;
    return !covers(history, context.history) && !isAmong(supersededIds, writeId);
  }

  /** Why a write may not be taken here, whatever it says. */
  private barred(isOwner: boolean, { hintSlots }: Change, before: Before): RefusalReason | undefined {
    if (isOwner) return undefined;
    if (hintSlots === 0 || (hintSlots & ~this.replicas.allSlots) !== 0) return 'not_owner';
    // What has gone bad is no hint that it was free of when it said so.
    return this.mayBeGoneSoon && !isRow(before) ? 'not_owner' : undefined;
  }

  /** A hint that there is no room for. One that is held and becomes no larger always has some (rule 6). */
  private isTooMuch(isOwner: boolean, key: FullKey, before: Before, row: Row | undefined): boolean {
    if (isOwner || row === undefined) return false;
    return this.replicas.hints?.hasRoomFor(key, before, row, this.options) === false;
  }

  /** A hint whose row is damaged no longer says whom it was owed to: what replaces it is owed to everybody. */
  private slotsOwed({ hintSlots }: Change, before: Before): number {
    return before === 'corrupt' ? this.replicas.allSlots : hintSlots;
  }

  /**
   * It has said, or is about to, that it holds no hints, and goes with the next topology; or it is on its way in, and goes when
   * that is cancelled. Hints would go along (rule 6).
   */
  private get mayBeGoneSoon(): boolean {
    const { ring } = this.replicas;
    const state = ring?.member(this.options.name)?.state;
    return state === 'joining' || (state === 'leaving' && ring?.topology.move?.phase === 'switching');
  }

  /** A twin attempt that found its write held here still stands in for its slots. */
  private oweMore(step: Step, at: Locator, before: Before, owed: number): void {
    if (!isRow(before) || (before.owed | owed) === before.owed) return;
    this.replicas.write(step, false, at, before, { ...before, owed: before.owed | owed });
  }
}

/** Says no, with our clock: the sender may have it wrong (protocol.md, rule 15). */
function refuse(step: Step, to: FrameHeader, { id }: ReplicaRequest, reason: RefusalReason): void {
  const monoMs = Math.floor(step.now.monoMs);
  step.effects.push(send(addressOf(to), { kind: 'refused', id, reason, monoMs }));
  step.effects.push(log('debug', 'request_refused', { reason }));
}

/** The state as it is when it fits a frame, else in parts for a coordinator that assembles them (rule 3). */
function inParts(state: Uint8Array): readonly Uint8Array[] {
  if (state.length <= STATE_PART_BYTES_MAX) return [state];
  return partsOf(decodeState(state), STATE_PART_BYTES_MAX).map((part) => encodeState(part.state));
}
