import type { Address, Role } from './machine.ts';
import { FrameBuilder } from '../protocol/frame.ts';
import type { Message } from '../protocol/message.ts';
import { subjectOf } from '../protocol/subjects.ts';
import { NO_TOPOLOGY } from '../ring/topology.ts';
import type { Transport } from './ports.ts';
import type { Traffic } from './traffic.ts';

/** Of everything a frame says about its sender, what changes while it runs. */
export interface Identity {
  readonly cluster: string;
  readonly clusterMark: string;
  readonly role: Role;
  readonly name: string;
  readonly boot: string;
}

/**
 * Messages to one pod made in one turn share a frame: under load the cost of the bus, the codec and the transaction is
 * spread over the batch, and an idle pod waits for nobody.
 */
export class Outbox {
  private readonly identity: Identity;
  private readonly transport: Transport;
  private readonly traffic: Traffic;
  /** A turn speaks to a few pods: looking through them is cheaper than making a key. */
  private open: Pending[] = [];
  private readonly spare: FrameBuilder[] = [];
  /** What was in the last frames, for when the bus says that one of them found nobody. */
  private readonly recent: (Sent | undefined)[] = [];
  private epoch = 0;
  private topology = NO_TOPOLOGY;

  /**
   * The number of the next frame. The outbox of the next life goes on with it: "nobody was there" comes back with nothing but
   * a number, and one of a life that is over must not mean a frame of this one.
   */
  next: number;

  constructor(identity: Identity, transport: Transport, traffic: Traffic, first = 0) {
    this.identity = identity;
    this.transport = transport;
    this.traffic = traffic;
    this.next = first;
  }

  /** Frames name the epoch of the sender as it was when they were begun. */
  at(epoch: number, topology: string): void {
    if (epoch === this.epoch && topology === this.topology) return;
    this.flush();
    this.epoch = epoch;
    this.topology = topology;
  }

  /** `ahead` goes right before it, in the same frame. */
  add(to: Address, message: Message, ahead?: Message): void {
    let pending = this.open.find((other) => isSame(other.to, to));
    if (pending === undefined) {
      pending = this.begin(to, this.spare.pop() ?? new FrameBuilder());
      this.open.push(pending);
    }
    let before = pending.builder.size;
    if (!addBoth(pending.builder, message, ahead)) {
      this.dispatch(pending);
      const at = this.open.indexOf(pending);
      pending = this.begin(to, pending.builder);
      this.open[at] = pending;
      before = pending.builder.size;
      addBoth(pending.builder, message, ahead);
    }
    this.traffic.add(message, pending.builder.size - before);
    if ('id' in message) pending.ids.push(message.id);
  }

  flush(): void {
    for (const pending of this.open) {
      this.dispatch(pending);
      this.spare.push(pending.builder);
    }
    this.open = [];
  }

  /** Drops what has not been dispatched: the turn that made it failed. */
  discard(): void {
    for (const { builder } of this.open) this.spare.push(builder);
    this.open = [];
  }

  /** What the undelivered frame was about, if it is recent enough to be remembered. */
  sent(number: number): Sent | undefined {
    const entry = this.recent[number % RECENT_FRAMES];
    return entry?.number === number ? entry : undefined;
  }

  private begin(to: Address, builder: FrameBuilder): Pending {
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

  private dispatch({ number, to, builder, ids }: Pending): void {
    if (builder.isEmpty) return;
    this.recent[number % RECENT_FRAMES] = { number, to, ids };
    this.transport.send(subjectOf(this.identity.cluster, this.identity.role, to), builder.finish(), number);
  }
}

function isSame(a: Address, b: Address): boolean {
  return a.name === b.name && a.role === b.role && a.boot === b.boot;
}

/** If only the first has room, it is left at the end of its frame, where it is before nothing. */
function addBoth(builder: FrameBuilder, message: Message, ahead: Message | undefined): boolean {
  return (ahead === undefined || builder.add(ahead)) && builder.add(message);
}

interface Pending {
  readonly number: number;
  readonly to: Address;
  readonly builder: FrameBuilder;
  readonly ids: number[];
}

export interface Sent {
  readonly number: number;
  readonly to: Address;
  /** Request ids of the messages in the frame. */
  readonly ids: readonly number[];
}

/** "No responders" comes back within milliseconds; at 10,000 frames a second this remembers 400 of them. */
const RECENT_FRAMES = 4096;
