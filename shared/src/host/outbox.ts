import type { Address, Role } from './machine.ts';
import { FrameBuilder } from '../protocol/frame.ts';
import type { Message } from '../protocol/message.ts';
import { subjectOf } from '../protocol/subjects.ts';
import { NO_TOPOLOGY } from '../ring/topology.ts';
import type { Transport } from './ports.ts';
import type { Traffic } from './traffic.ts';

/** The sender's identity, as frames carry it. Only `boot` ever changes, when the machine is rebuilt. */
export interface Identity {
  readonly cluster: string;
  readonly clusterMark: string;
  readonly role: Role;
  readonly name: string;
  readonly boot: string;
}

/**
 * Packs the messages that one commit group sends to one receiver into a shared frame. Under load this spreads
 * the cost of the bus, the codec and the receiver's transaction; when idle, nothing waits.
 */
export class Outbox {
  private readonly identity: Identity;
  private readonly transport: Transport;
  private readonly traffic: Traffic;
  /** A commit group sends to few receivers, so a linear search is cheaper than building a map key. */
  private open: OpenFrame[] = [];
  private readonly spare: FrameBuilder[] = [];
  /** The most recent frames, kept in case the bus reports one as undelivered. */
  private readonly recent: (SentFrame | undefined)[] = [];
  private epoch = 0;
  private topology = NO_TOPOLOGY;

  /**
   * The number of the next frame. A rebuilt machine's outbox continues the sequence: a "no responders" report
   * carries only the number, and a report for the old boot must not match a new frame.
   */
  next: number;

  constructor(identity: Identity, transport: Transport, traffic: Traffic, first = 0) {
    this.identity = identity;
    this.transport = transport;
    this.traffic = traffic;
    this.next = first;
  }

  /**
   * Sets the epoch for later frames. Open frames are flushed first, since their headers have the old epoch.
   */
  setEpoch(epoch: number, topology: string): void {
    if (epoch === this.epoch && topology === this.topology) return;
    this.flush();
    this.epoch = epoch;
    this.topology = topology;
  }

  /** Queues a message. `ahead`, if given, goes directly before it in the same frame. */
  add(to: Address, message: Message, ahead?: Message): void {
    let pending = this.openTo(to);
    if (pending === undefined) {
      pending = this.begin(to, this.spare.pop() ?? new FrameBuilder());
      this.open.push(pending);
    }
    let before = pending.builder.size;
    if (!addBoth(pending.builder, message, ahead)) {
      this.dispatch(pending);
      const index = this.open.indexOf(pending);
      pending = this.begin(to, pending.builder);
      this.open[index] = pending;
      before = pending.builder.size;
      addBoth(pending.builder, message, ahead);
    }
    this.traffic.add(message, pending.builder.size - before);
    // A heartbeat's id is a constant, and may equal that of a request.
    if ('id' in message && message.kind !== 'heartbeat') pending.ids.push(message.id);
  }

  flush(): void {
    if (this.open.length === 0) return;
    for (const pending of this.open) {
      this.dispatch(pending);
      this.spare.push(pending.builder);
    }
    this.open = [];
  }

  /** Drops the frames not yet dispatched, after their commit group failed. */
  discard(): void {
    for (const { builder } of this.open) this.spare.push(builder);
    this.open = [];
  }

  /** Returns the receiver and request ids of a frame, if it is recent enough to be remembered. */
  sent(number: number): SentFrame | undefined {
    const entry = this.recent[number % RECENT_FRAMES];
    return entry?.number === number ? entry : undefined;
  }

  private openTo(to: Address): OpenFrame | undefined {
    for (const pending of this.open) if (isSame(pending.to, to)) return pending;
    return undefined;
  }

  private begin(to: Address, builder: FrameBuilder): OpenFrame {
    const number = this.next++;
    builder.begin({
      cluster: this.identity.clusterMark,
      role: this.identity.role,
      name: this.identity.name,
      boot: this.identity.boot,
      toBoot: to.boot,
      number,
      epoch: this.epoch,
      topology: this.topology,
    });
    return { number, to, builder, ids: [] };
  }

  private dispatch({ number, to, builder, ids }: OpenFrame): void {
    if (builder.isEmpty) return;
    this.recent[number % RECENT_FRAMES] = { number, to, ids };
    const frame = this.transport.copiesFrames === true ? builder.finishBriefly() : builder.finish();
    this.traffic.addFrame(to, frame.length, 'sent');
    this.transport.send(subjectOf(this.identity.cluster, this.identity.role, to), frame, number);
  }
}

function isSame(a: Address, b: Address): boolean {
  return a.name === b.name && a.role === b.role && a.boot === b.boot;
}

/** If only `ahead` fits, it stays at the end of the frame, where it precedes nothing and is ignored. */
function addBoth(builder: FrameBuilder, message: Message, ahead: Message | undefined): boolean {
  return (ahead === undefined || builder.add(ahead)) && builder.add(message);
}

interface OpenFrame {
  readonly number: number;
  readonly to: Address;
  readonly builder: FrameBuilder;
  readonly ids: number[];
}

export interface SentFrame {
  readonly number: number;
  readonly to: Address;
  /** Request ids of the messages in the frame. */
  readonly ids: readonly number[];
}

/** "No responders" comes back within milliseconds. At 10,000 frames a second, this covers 400 ms. */
const RECENT_FRAMES = 4096;
