import {
  type Context,
  contextOfSome,
  contextOfSuperseded,
  contextWith,
  delta,
  emptyContext,
  issuedIn,
  singleAttemptWrites,
} from '@circlet/shared/causality/context.ts';
import { compareDots, type Dot } from '@circlet/shared/causality/dot.ts';
import {
  emptyState,
  findWrite,
  type KeyState,
  merge,
  type WriteId,
} from '@circlet/shared/causality/key-state.ts';
import { assemble } from '@circlet/shared/causality/parts.ts';
import { decodedTtl } from '@circlet/shared/causality/ttl.ts';
import { equalBytes } from '@circlet/shared/codec/bytes.ts';
import type { MessageOf } from '@circlet/shared/protocol/message.ts';
import type { Ring } from '@circlet/shared/ring/topology.ts';
import type { NewWrite, ReadResult } from '../client.ts';
import { type StateReply, statePartsOf } from '../rpc/operation.ts';
import { dotsOfSuccessor } from './attempts.ts';
import type { WriteOptions, Written } from './contract.ts';

/**
 * Where a write's dot comes from. `single_attempt`: no other lead can have minted one. `earlier_request`: the client
 * is repeating a write that was already stored.
 */
export type DotOrigin = 'single_attempt' | 'any_attempt' | 'earlier_request';

/**
 * Accumulates the leads' replies to one write: its dots, and the state that the other replicas must merge.
 * That state is the write as a delta or, if the write was superseded before a retry, the state that
 * superseded it (rule 22).
 */
export class MintedWrite {
  /** Undefined until a lead has replied, unless the write was found by a preceding read. */
  state: KeyState | undefined;
  /** The client's context, without the entries that the lead reports as reaped. */
  context: Context;
  origin: DotOrigin;
  /** A replica has reported that the write leaves a sibling. It is never cleared. */
  hasSibling = false;
  /** The epoch in which `state` was read from a replica. */
  private readEpoch: number | undefined;
  private readonly write: NewWrite;
  private readonly found: ReadResult | undefined;
  private dots: readonly Dot[];
  /**
   * The highest epoch reported with any of the state. It becomes the epoch of the context returned to the
   * client.
   */
  private contextEpoch: number;

  constructor({ write, context, found, foundEpoch }: WriteOptions) {
    this.write = write;
    this.context = context;
    this.origin = found === undefined ? 'any_attempt' : 'earlier_request';
    this.readEpoch = foundEpoch;
    this.found = found;
    this.state = found?.state;
    this.contextEpoch = found?.context.epoch ?? 0;
    this.dots = found === undefined ? [] : (findWrite(found.state, write.writeId)?.dots ?? []);
  }

  /** Adds a lead's reply. Returns the dots by which that lead can report later what became of the write. */
  addReply(reply: StateReply<'leadReply'>, epoch: number): readonly Dot[] {
    // A lead sends its state if the write's context is truncated, or if the write is already superseded there,
    // because the superseding state must then reach W copies instead (rule 22).
    const parts = statePartsOf(reply);
    this.readEpoch = epoch;
    this.context = reply.context ?? this.context;
    if (reply.outcome === 'closed') {
      this.state = merge(this.state ?? emptyState, assemble(parts), NONE).state;
    } else {
      this.add(this.deltaWith(reply));
      if (parts.length > 0) this.add(assemble(parts));
    }
    this.contextEpoch = Math.max(this.contextEpoch, reply.contextEpoch);
    return reply.outcome === 'closed' ? dotsOfSuccessor(parts) : reply.dots;
  }

  private add(state: KeyState): void {
    this.state = this.state === undefined ? state : merge(this.state, state, NONE).state;
  }

  /** Returns the write as a delta with all dots known so far, including the reply's. */
  private deltaWith(reply: MessageOf<'leadReply'>): KeyState {
    this.dots = unionOf(this.dots, reply.dots);
    const { writeId, deleted, check, body } = this.write;
    const { writtenAtMs } = reply;
    const packedTtl = decodedTtl(reply.ttlSeconds);
    const sibling = { writeId, dots: this.dots, deleted, writtenAtMs, packedTtl, check, body };
    return delta(this.context, sibling);
  }

  /** Discards a state that was read before a reap round began, and must not be sent after it (rule 8). */
  discardIfOutdated(ring: Ring): boolean {
    this.readEpoch ??= ring.topology.epoch;
    if (this.state === undefined || this.readEpoch >= ring.fence) return false;
    this.state = undefined;
    this.dots = [];
    return true;
  }

  get isSingleAttempt(): boolean {
    return this.origin === 'single_attempt';
  }

  /** The ids of all writes known to be single-attempt. */
  get singleAttempt(): readonly WriteId[] {
    const known = singleAttemptWrites(this.found?.context ?? this.context);
    return this.isSingleAttempt ? [...known, this.write.writeId] : known;
  }

  written(generation: string): Written {
    const { context, writeId } = this.response(generation);
    const isReplayed = this.origin === 'earlier_request' || undefined;
    return { kind: 'written', context, writeId, isReplayed, hasSibling: this.hasSibling || undefined };
  }

  /** Returns the client's context, and the id from which its ETag derives. */
  private response(generation: string): { readonly context: Context; readonly writeId: WriteId } {
    const { marker } = this.context;
    if (marker === undefined || this.dots.length > 0)
      return { context: this.responseContext(generation), writeId: this.write.writeId };
    // An earlier attempt at this replace had another id, so only the body identifies its value. That attempt has not
    // replaced what this one read (rule 43).
    const stored = this.state?.siblings.find(({ body }) => equalBytes(body, this.write.body));
    const { writeId } = stored ?? marker;
    const context =
      stored === undefined
        ? contextOfSuperseded(emptyContext, writeId)
        : contextOfSome([stored], emptyContext);
    return { context: issuedIn(context, this.contextEpoch, generation), writeId };
  }

  /**
   * The context returned to the client: what it sent plus this write, never anything else that the lead knows
   * (design principle 4).
   */
  private responseContext(generation: string): Context {
    const { context: sent, dots, isSingleAttempt, write } = this;
    const context =
      dots.length === 0
        ? contextOfSuperseded(sent, write.writeId)
        : contextWith(sent, write.writeId, dots, isSingleAttempt);
    return issuedIn(context, this.contextEpoch, generation);
  }
}

/** Returns the dots of both lists, in order. */
function unionOf(known: readonly Dot[], reported: readonly Dot[]): readonly Dot[] {
  if (known.length === 0 && reported.length === 1) return reported;
  const fresh = reported.filter((dot) => !known.some((own) => compareDots(own, dot) === 0));
  return [...known, ...fresh].toSorted(compareDots);
}

const NONE: ReadonlySet<string> = new Set();
