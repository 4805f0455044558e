import {
  addEvent,
  begin,
  beginLinked,
  carried,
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
import type { Message, MessageOf } from '@circlet/shared/protocol/message.ts';
import { type Attributes, SpanKind } from '@opentelemetry/api';
import type { StorageEffect, StorageEvent } from '../core/effects.ts';

/**
 * Makes spans of what a storage pod does for requests that are traced, when the turn is durable that did it:
 *
 *     merge                      from the arrival of the message to the commit after which it is answered
 *       commit                   of SQLite, with all else that was in the turn
 *     hint handoff storage-2     a trace of its own, linked to the write that the hint is of; its target goes on with it
 *
 * What was written under a trace is remembered for a while by its key, in memory alone, so that what sends it on later can be linked.
 */
export class ReplicaTraces implements HostObserver<StorageEvent, StorageEffect> {
  private readonly tracer: Tracer;
  private readonly node: string;
  private readonly engine: string;
  /** Traced messages that wait for their turn. */
  private arrived = new Map<Message, Arrival>();
  /** By key, what has last written it under a trace. */
  private readonly writers = new Map<string, SpanRef>();
  /** The same of hints, until their target has them: that can take as long as an outage. */
  private readonly owed = new Map<string, SpanRef>();
  /** Pages of keys that were sent on, by target, until it says that it has them. */
  private readonly underWay = new Map<string, Span>();
  private readonly leaving = new Map<Message, Span>();

  constructor(tracer: Tracer, node: string, engine: string) {
    this.engine = engine;
    this.tracer = tracer;
    this.node = node;
  }

  get isInterested(): boolean {
    return this.arrived.size > 0 || this.writers.size > 0 || this.owed.size > 0;
  }

  onTraced(message: Message, span: MessageOf<'traced'>): void {
    const parent = remoteParent(span);
    if (this.tracer.sampler.takes(parent.traceId, true))
      keep(this.arrived, message, { parent, atMs: performance.now() }, ARRIVED_MAX);
  }

  /** What had arrived is gone with the machine. */
  discarded(): void {
    this.arrived.clear();
    this.leaving.clear();
  }

  /** What is under way is told as far as it got. */
  stop(): void {
    for (const span of this.underWay.values()) this.tracer.end(span);
    this.underWay.clear();
  }

  traceFor(message: Message): MessageOf<'traced'> | undefined {
    const span = this.leaving.size === 0 ? undefined : this.leaving.get(message);
    if (span === undefined) return undefined;
    this.leaving.delete(message);
    return { kind: 'traced', ...carried(span) };
  }

  onCommit(turn: CommitGroup<StorageEvent, StorageEffect>): void {
    if (this.arrived.size + this.owed.size + this.underWay.size > 0) this.heard(turn);
    if (this.leaving.size > 0) this.leaving.clear();
    if (this.writers.size + this.owed.size === 0) return;
    for (const effect of turn.effects)
      if (effect.kind === 'send' && effect.to.role === 'storage') this.sentOn(effect.to.name, effect.message);
  }

  private heard(turn: CommitGroup<StorageEvent, StorageEffect>): void {
    for (const event of turn.events) {
      if (event.kind !== 'message') continue;
      const { from, message } = event;
      if (message.kind === 'hintAck') this.delivered(from.name, message);
      const arrival = this.arrived.size === 0 ? undefined : this.arrived.get(message);
      if (arrival === undefined) continue;
      this.arrived.delete(message);
      this.served(turn, from, message, arrival);
    }
    // The tables that an old Map leaves behind would keep the messages, and their frames, from dying young.
    if (this.arrived.size === 0) this.arrived = new Map();
  }

  private served(
    turn: CommitGroup<StorageEvent, StorageEffect>,
    from: FrameHeader,
    message: Message,
    { parent, atMs }: Arrival,
  ): void {
    const owed = 'hintSlots' in message && message.hintSlots !== 0;
    const attributes: Attributes = {
      'rpc.system.name': 'circlet',
      'rpc.method': message.kind,
      'circlet.node': this.node,
      'circlet.queue.duration': Math.max(0, turn.beganMs - atMs) / 1000,
      'circlet.hint': owed || undefined,
    };
    const span = begin(message.kind, SpanKind.SERVER, parent, attributes, atMs);
    const refusal = 'id' in message ? refusalOf(turn.effects, from, message.id) : undefined;
    if (refusal !== undefined) {
      span.attributes['circlet.outcome'] = refusal;
      span.error = refusal;
    } else if (message.kind !== 'read' && message.kind !== 'list') {
      this.committed(turn, span);
      if ('key' in message) {
        const [map, max] = owed ? [this.owed, OWED_MAX] : [this.writers, WRITERS_MAX];
        keep(map, latin1(message.key), refOf(span), max);
      }
    }
    this.tracer.end(span, turn.committedMs);
  }

  private committed({ events, handledMs, committedMs }: CommitGroup<unknown, unknown>, parent: Span): void {
    const attributes: Attributes = {
      'db.system.name': this.engine,
      'db.operation.name': 'COMMIT',
      'circlet.commit.events': events.length,
    };
    this.tracer.end(begin('commit', SpanKind.CLIENT, parent, attributes, handledMs), committedMs);
  }

  /** A page with something that was written under a trace. */
  private sentOn(to: string, message: Message): void {
    const name = SENT_ON[message.kind];
    if (name === undefined || !('entries' in message)) return;
    const links: SpanRef[] = [];
    for (const entry of message.entries) {
      const writer = 'key' in entry && 'state' in entry ? this.writerOf(latin1(entry.key)) : undefined;
      if (writer !== undefined && links.length < LINKS_MAX) links.push(writer);
    }
    if (links.length === 0) return;
    const attributes: Attributes = { 'circlet.node': to, 'circlet.keys': message.entries.length };
    const span = beginLinked(nameOf(name, to), SpanKind.PRODUCER, links, attributes);
    this.leaving.set(message, span);
    if (message.kind !== 'hintPage') {
      // Nobody acknowledges these.
      this.tracer.end(span);
      return;
    }
    const unanswered = this.underWay.get(to);
    if (unanswered !== undefined) this.tracer.end(unanswered);
    this.underWay.set(to, span);
  }

  private writerOf(key: string): SpanRef | undefined {
    return this.owed.get(key) ?? this.writers.get(key);
  }

  private delivered(target: string, { entries }: MessageOf<'hintAck'>): void {
    for (const { key } of entries) this.owed.delete(latin1(key));
    const span = this.underWay.get(target);
    if (span === undefined) return;
    addEvent(span, 'acknowledged');
    this.tracer.end(span);
    this.underWay.delete(target);
  }
}

interface Arrival {
  readonly parent: Parent;
  readonly atMs: number;
}

/** What carries states from one storage pod to another, and what for. */
const SENT_ON: Partial<Record<Message['kind'], string>> = {
  hintPage: 'hint handoff',
  rowsResponse: 'anti-entropy',
  refillResponse: 'refill',
};

const ARRIVED_MAX = 4_096;
const WRITERS_MAX = 1_024;
/** Some 10 MB, when everything is traced. */
const OWED_MAX = 32_768;
/** Of one span: as many as exporters take. */
const LINKS_MAX = 128;

/** The oldest make room, an eighth at a time: the way to the oldest leads over all that were deleted. */
function keep<K, T>(map: Map<K, T>, name: K, value: T, max: number): void {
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
