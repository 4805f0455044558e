import {
  addEvent,
  begin,
  beginLinked,
  CAUSE_TRACE_ID,
  toWireIds,
  nameOf,
  type Parent,
  refOf,
  remoteParent,
  type Span,
  type SpanRef,
} from '@circlet/otel/traces/span.ts';
import type { Tracer } from '@circlet/otel/traces/tracing.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { HostObserver, CommitGroup } from '@circlet/shared/host/observer.ts';
import type { FrameHeader } from '@circlet/shared/protocol/frame.ts';
import { publicNameOf } from '@circlet/shared/protocol/public-names.ts';
import { isListRequest } from '@circlet/shared/protocol/coordinator-node/listing.ts';
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import { type Attributes, SpanKind } from '@opentelemetry/api';
import type { StorageEffect, StorageEvent } from '../core/effects.ts';

/**
 * Creates spans for a storage node's work on traced requests, once the commit group that did the work is
 * durable:
 *
 *     merge                      from the arrival of the message to the commit that precedes the reply
 *       commit                   the store's commit, shared by the whole commit group
 *     hint handoff storage-2     a separate trace, linked to the hinted write and continued by the target
 *       send write               one for each traced request whose write the page carries
 *
 * Keys written under a trace are remembered for a while, in memory only, so that later transfers of them can
 * link to that trace.
 */
export class ReplicaTraces implements HostObserver<StorageEvent, StorageEffect> {
  private readonly tracer: Tracer;
  private readonly node: string;
  private readonly engine: string;
  /** Traced messages that have arrived but are not yet handled. */
  private arrived = new Map<Message, Arrival>();
  /** The span of the last traced write of each key. */
  private readonly writers = new Map<string, SpanRef>();
  /** The same for hints, kept until the target has them, which can take as long as an outage. */
  private readonly hintWriters = new Map<string, SpanRef>();
  /** The span of the unacknowledged hint page for each target. */
  private readonly openHandoffs = new Map<string, Span>();
  private readonly outgoing = new Map<Message, Span>();

  constructor(tracer: Tracer, node: string, engine: string) {
    this.engine = engine;
    this.tracer = tracer;
    this.node = node;
  }

  get isInterested(): boolean {
    return this.arrived.size > 0 || this.writers.size > 0 || this.hintWriters.size > 0;
  }

  onTraced(message: Message, span: MessageOf<'traced'>): void {
    const parent = remoteParent(span);
    if (this.tracer.sampler.shouldSample(parent.traceId, true))
      setBounded(this.arrived, message, { parent, atMs: performance.now() }, ARRIVED_MAX);
  }

  /** Forgets pending messages, which were dropped with the discarded machine. */
  discarded(): void {
    this.arrived.clear();
    this.outgoing.clear();
  }

  /** Ends the spans that are still open. */
  stop(): void {
    for (const span of this.openHandoffs.values()) this.tracer.end(span);
    this.openHandoffs.clear();
  }

  traceFor(message: Message): MessageOf<'traced'> | undefined {
    const span = this.outgoing.size === 0 ? undefined : this.outgoing.get(message);
    if (span === undefined) return undefined;
    this.outgoing.delete(message);
    return { kind: 'traced', ...toWireIds(span) };
  }

  onCommit(group: CommitGroup<StorageEvent, StorageEffect>): void {
    if (this.arrived.size + this.hintWriters.size + this.openHandoffs.size > 0) this.traceReceived(group);
    if (this.outgoing.size > 0) this.outgoing.clear();
    if (this.writers.size + this.hintWriters.size === 0) return;
    for (const effect of group.effects)
      if (effect.kind === 'send' && effect.to.role === 'storage')
        this.traceTransfer(effect.to.name, effect.message);
  }

  private traceReceived(group: CommitGroup<StorageEvent, StorageEffect>): void {
    for (const event of group.events) {
      if (event.kind !== 'message') continue;
      const { from, message } = event;
      if (message.kind === 'hintAck') this.onHintAck(from.name, message);
      const arrival = this.arrived.size === 0 ? undefined : this.arrived.get(message);
      if (arrival === undefined) continue;
      this.arrived.delete(message);
      this.traceRequest(group, from, message, arrival);
    }
    // Replace the empty Map: its old hash tables would keep messages and their frames alive past
    // young-generation GC.
    if (this.arrived.size === 0) this.arrived = new Map();
  }

  private traceRequest(
    group: CommitGroup<StorageEvent, StorageEffect>,
    from: FrameHeader,
    message: Message,
    { parent, atMs }: Arrival,
  ): void {
    const name = publicNameOf(message.kind);
    const isHint = 'hintSlots' in message && message.hintSlots !== 0;
    const attributes: Attributes = {
      'rpc.system.name': 'circlet',
      'rpc.method': name,
      'circlet.node': this.node,
      'circlet.queue.duration': Math.max(0, group.beganMs - atMs) / 1000,
      'circlet.hint': isHint || undefined,
    };
    const span = begin(name, SpanKind.SERVER, parent, attributes, atMs);
    const refusal = 'id' in message ? refusalOf(group.effects, from, message.id) : undefined;
    if (refusal !== undefined) {
      span.attributes['circlet.outcome'] = refusal;
      span.error = refusal;
    } else if (message.kind !== 'read' && !isListRequest(message)) {
      this.traceCommit(group, span);
      if ('key' in message) {
        const [map, max] = isHint ? [this.hintWriters, HINT_WRITERS_MAX] : [this.writers, WRITERS_MAX];
        setBounded(map, latin1(message.key), refOf(span), max);
      }
    }
    this.tracer.end(span, group.committedMs);
  }

  private traceCommit({ events, handledMs, committedMs }: CommitGroup<unknown, unknown>, parent: Span): void {
    const attributes: Attributes = {
      'db.system.name': this.engine,
      'db.operation.name': 'COMMIT',
      'circlet.commit.events': events.length,
    };
    this.tracer.end(begin('commit', SpanKind.CLIENT, parent, attributes, handledMs), committedMs);
  }

  /** Starts a linked span if `message` is a page that carries a key written under a trace. */
  private traceTransfer(to: string, message: Message): void {
    const name = TRANSFER_SPANS[message.kind];
    if (name === undefined || !('entries' in message)) return;
    const writers: SpanRef[] = [];
    for (const entry of message.entries) {
      const writer = 'key' in entry && 'state' in entry ? this.writerOf(latin1(entry.key)) : undefined;
      if (writer !== undefined) writers.push(writer);
    }
    if (writers.length === 0) return;
    const attributes: Attributes = {
      'circlet.sender': this.node,
      'circlet.node': to,
      'circlet.keys': message.entries.length,
    };
    const span = beginLinked(nameOf(name, to), SpanKind.PRODUCER, writers.slice(0, LINKS_MAX), attributes);
    // Each cause gets a span: a search does not look inside an array, and a page can exceed the limit of links.
    for (const traceId of new Set(writers.map((writer) => writer.traceId)))
      this.tracer.end(begin('send write', SpanKind.INTERNAL, span, { [CAUSE_TRACE_ID]: traceId }));
    this.outgoing.set(message, span);
    if (message.kind !== 'hintPage') {
      // Only hint pages are acknowledged.
      this.tracer.end(span);
      return;
    }
    const unacknowledged = this.openHandoffs.get(to);
    if (unacknowledged !== undefined) this.tracer.end(unacknowledged);
    this.openHandoffs.set(to, span);
  }

  private writerOf(key: string): SpanRef | undefined {
    return this.hintWriters.get(key) ?? this.writers.get(key);
  }

  private onHintAck(target: string, { entries }: MessageOf<'hintAck'>): void {
    for (const { key } of entries) this.hintWriters.delete(latin1(key));
    const span = this.openHandoffs.get(target);
    if (span === undefined) return;
    addEvent(span, 'acknowledged');
    this.tracer.end(span);
    this.openHandoffs.delete(target);
  }
}

interface Arrival {
  readonly parent: Parent;
  readonly atMs: number;
}

/** The messages that carry states between storage nodes, with their span names. */
const TRANSFER_SPANS: Partial<Record<Message['kind'], string>> = {
  hintPage: 'hint handoff',
  rowsResponse: 'anti-entropy',
  refillResponse: 'refill',
};

const ARRIVED_MAX = 4_096;
const WRITERS_MAX = 1_024;
/** About 10 MB if every request is traced. */
const HINT_WRITERS_MAX = 32_768;
/** The number of links per span that exporters accept. */
const LINKS_MAX = 128;

/**
 * Sets an entry in a bounded map. Evicts the oldest eighth at once, because finding the oldest entry walks
 * over all deleted ones.
 */
function setBounded<K, T>(map: Map<K, T>, name: K, value: T, max: number): void {
  map.delete(name);
  map.set(name, value);
  if (map.size <= max + max / 8) return;
  for (const oldest of map.keys()) {
    map.delete(oldest);
    if (map.size === max) return;
  }
}

function refusalOf(effects: readonly StorageEffect[], to: FrameHeader, id: number): string | undefined {
  for (const effect of effects) {
    if (effect.kind !== 'send' || effect.to.name !== to.name) continue;
    const { message } = effect;
    if (message.kind === 'refused' && message.id === id) return message.reason;
    if (message.kind === 'sequencePassed' && message.id === id) return 'sequence_passed';
  }
  return undefined;
}
