import { DecodeError, Reader } from '../codec/bytes.ts';
import type { Address, Machine, LogEvent, Log, Now, Schedule, Send } from './machine.ts';
import { addressOf, type FrameHeader, readHeader, readMessages } from '../protocol/frame.ts';
import { publicNameOf } from '../protocol/public-names.ts';
import { isReplicaRequest, type Message, type ReplicaRequest } from '../protocol/message.ts';
import { type Channel, mayPublishOn } from '../protocol/subjects.ts';
import { describeError, describeFailure } from './describe-failure.ts';
import { GroupLimit } from './group-limit.ts';
import { HeldGroup } from './held-group.ts';
import type { CommitGroup, HostObserver } from './observer.ts';
import { type Identity, Outbox } from './outbox.ts';
import type { Clock, PendingSync, Prefetch, Scheduler, Transaction, Transport } from './ports.ts';
import { ReplayWindow } from './replay-window.ts';
import { Shedding } from './shedding.ts';
import { TimerQueue } from './timer-queue.ts';
import { Traffic } from './traffic.ts';

/**
 * The thin host around a state machine (design principle 1). It queues events, handles a group of them in one
 * transaction, and performs their effects after the commit.
 *
 *     messages, requests, timers  ->  queue  ->  begin  handle*  commit  ->  send, schedule, respond, log
 *
 * A commit group is whatever arrived since the previous one. The host never waits for more, so it gets group
 * commit under load and adds no delay when idle.
 *
 * On a slow disk the commit returns before its sync. The host then holds the group's effects until the sync
 * ends, and meanwhile handles only the messages that may overtake it (`held-group.ts`).
 */

/** Events that every pod's machine understands besides its own. */
export type HostEvent<Timer> =
  /** The first event of every machine, including a rebuilt one. */
  | { readonly kind: 'start' }
  | { readonly kind: 'message'; readonly from: FrameHeader; readonly message: Message }
  | { readonly kind: 'timer'; readonly timer: Timer }
  /** The bus found no subscriber for messages with these ids. */
  | { readonly kind: 'undelivered'; readonly to: Address; readonly ids: readonly number[] }
  | { readonly kind: 'bus'; readonly up: boolean }
  /** The process has switched away from a failed bus server, and frames were lost in the switch. */
  | { readonly kind: 'rerouted' }
  /** The last event of a clean stop. Its writes are committed, but its messages may not be delivered. */
  | { readonly kind: 'stop' };

export type HostEffect<Timer, Answer> =
  | Send<Message>
  | Schedule<Timer>
  | Log
  /** The epoch and topology digest that frames carry from now on. */
  | { readonly kind: 'epoch'; readonly epoch: number; readonly topology: string }
  /** The response to a request made in this process, identified by the request's id. */
  | { readonly kind: 'respond'; readonly id: number; readonly answer: Answer };

export interface HostOptions<Event, Timer, Answer> {
  readonly identity: Identity;
  readonly build: (boot: string) => Machine<Event | HostEvent<Timer>, HostEffect<Timer, Answer>>;
  readonly transport: Transport;
  /** Whether a storage node is in another zone, for the metrics. */
  readonly isFar?: (node: string) => boolean;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly transaction?: Transaction;
  readonly prefetch?: Prefetch | undefined;
  readonly respond: (id: number, answer: Answer) => void;
  readonly log: (entry: LogEvent) => void;
  /** Draws the boot id of a machine that replaces a discarded one. */
  readonly newBoot: () => string;
  /**
   * Decides whether an error means that the store can no longer be trusted, so that the process must exit.
   */
  readonly isFatal: (error: unknown) => boolean;
  /** A full disk is no bug, so it has an alarm of its own. */
  readonly isDiskFull?: (error: unknown) => boolean;
  /** Nor is a store that has lost its files. Its engine raises the alarm, and an exit would destroy its data. */
  readonly isStoreMissing?: (error: unknown) => boolean;
  readonly fatal: (error: unknown) => void;
  /**
   * Called when the machine threw on an event and the host dropped it, so that a waiting caller can be
   * failed.
   */
  readonly dropped?: (event: Event | HostEvent<Timer>) => void;
  /** Called when the machine was discarded. No request in progress will get a response. */
  readonly discarded?: () => void;
  readonly observer?: HostObserver<Event | HostEvent<Timer>, HostEffect<Timer, Answer>> | undefined;
}

/**
 * A commit group takes no further event after this long: one event can load or rewrite a row of megabytes.
 */
const GROUP_MS_MAX = 25;
/**
 * A node of an earlier release pushes rows without asking for credit, and one push can fill a commit group. A host
 * that is behind queues only this many from such nodes.
 */
const PUSHES_QUEUED_MAX = 2;
/**
 * Beyond this the host refuses requests as `busy` instead of falling further behind. At 20 µs each, this is
 * 160 ms of work.
 */
const INBOX_EVENTS_MAX = 8192;
const INBOX_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Consecutive failures after which the host gives up: more rebuilds will not help a machine that cannot start
 * from its store.
 */
const FAILURES_MAX = 10;

/** Drives one state machine: receives frames, runs commit groups and timers, and performs the effects. */
export class Host<Event, Timer, Answer> {
  readonly traffic: Traffic;
  private readonly options: HostOptions<Event, Timer, Answer>;
  private machine: Machine<Event | HostEvent<Timer>, HostEffect<Timer, Answer>>;
  private outbox: Outbox;
  private identity: Identity;
  private inbox: (Event | HostEvent<Timer>)[] = [];
  private inboxBytes = 0;
  /** Whether the last commit group ran out of time before it ran out of events. */
  private isBehind = false;
  /** The boot of each node that asks for credit before it pushes rows. */
  private readonly creditedBoots = new Map<string, string>();
  private held: HeldGroup | undefined;
  private readonly groupLimit = new GroupLimit();
  private readonly shedding = new Shedding();
  /** Whether the last commit group had only probes. The next then has not, so that they cannot starve requests. */
  private wereProbesLast = false;
  private readonly replayWindow = new ReplayWindow();
  private readonly timers = new TimerQueue<Timer>();
  private alarmAtMs = Number.POSITIVE_INFINITY;
  private groupScheduled = false;
  private isStopping = false;
  private stopped = false;
  private busUp = false;
  /** Consecutive commit groups that failed. */
  private failures = 0;
  /** The event on which the machine threw, until the machine has been discarded. */
  private failedEvent: unknown;

  constructor(options: HostOptions<Event, Timer, Answer>) {
    this.options = options;
    this.identity = options.identity;
    const { identity, isFar, transport } = options;
    this.traffic = new Traffic(
      isFar && { role: identity.role, isFar, isServerFar: () => transport.isServerFar === true },
    );
    this.machine = options.build(this.identity.boot);
    this.outbox = new Outbox(this.identity, options.transport, this.traffic);
    options.transport.listen({
      frame: (bytes, channel) => this.receive(bytes, channel),
      undelivered: (token) => this.undelivered(token),
      rerouted: () => this.deliver({ kind: 'rerouted' }),
      connected: (up) => {
        this.busUp = up;
        this.deliver({ kind: 'bus', up });
      },
    });
    this.deliver({ kind: 'start' });
  }

  get boot(): string {
    return this.identity.boot;
  }

  /** Queues an event for the next commit group. */
  deliver(event: Event | HostEvent<Timer>): void {
    if (this.stopped) return;
    this.inbox.push(event);
    this.wake();
  }

  /** Handles the events already queued and ignores any that arrive later. */
  stop(): void {
    this.isStopping = true;
    this.options.prefetch?.releaseAll();
    this.deliver({ kind: 'stop' });
    while (!this.stopped && (this.held !== undefined || this.inbox.length > 0)) {
      if (this.held === undefined) this.runGroup();
      else this.finishSync(this.held);
    }
    this.stopped = true;
  }

  private receive(bytes: Uint8Array, channel: Channel | undefined): void {
    if (this.stopped) return;
    let header: FrameHeader;
    let messages: readonly Message[];
    try {
      const reader = new Reader(bytes);
      header = readHeader(reader);
      if (header.cluster !== this.identity.clusterMark) return this.refuse('wrong_cluster', header);
      // One role's credential must not be able to impersonate the other role.
      if (channel !== undefined && !mayPublishOn(header.role, channel))
        return this.refuse('wrong_role', header);
      // The frame is for an earlier boot. A storage node responds to those; a coordinator has no use for such
      // replies.
      if (header.toBoot !== undefined && header.toBoot !== this.boot && this.identity.role === 'coordinator')
        return;
      const { monoMs } = this.options.clock.now();
      if (this.replayWindow.isFull(header.boot, monoMs)) return this.refuse('too_many_senders', header);
      if (!this.replayWindow.isFirst(header.boot, header.number, monoMs)) return;
      messages = readMessages(reader);
      if (channel === 'discover' && messages.some(({ kind }) => kind !== 'topologyRequest'))
        return this.refuse('wrong_conversation', header);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      return this.refuse(error.message);
    }
    this.traffic.addFrame(header, bytes.length, 'received');
    const full = this.inbox.length >= INBOX_EVENTS_MAX || this.inboxBytes >= INBOX_BYTES_MAX;
    const isPrefetching = this.options.prefetch?.isActive === true;
    for (const [i, message] of messages.entries()) {
      if (message.kind === 'traced') continue;
      if (message.kind === 'pushRequest') this.creditedBoots.set(header.name, header.boot);
      // The machine's grants bound these rows, unless it has been silent for so long that the sender gave up on them.
      const isGranted =
        isPush(message) &&
        this.inboxBytes < INBOX_BYTES_MAX &&
        this.creditedBoots.get(header.name) === header.boot;
      if (full && isReplicaRequest(message)) {
        this.shed(header, message);
      } else if (this.isBehind && isPush(message) && !isGranted && this.pushesQueued() >= PUSHES_QUEUED_MAX) {
        // Safe, like any lost frame: the trees still differ, so a later round sends the rows again.
        this.options.log({ level: 'debug', event: 'repair_shed' });
      } else if (isGranted || this.inbox.length < 2 * INBOX_EVENTS_MAX) {
        if (!isPrefetching || !isReplicaRequest(message))
          this.inbox.push({ kind: 'message', from: header, message });
        else if (!this.prefetch(header, message, messages.slice(Math.max(0, i - 2), i))) continue;
        const trace = messages[i - 1];
        if (trace?.kind === 'traced') this.options.observer?.onTraced(message, trace);
      } else {
        this.refuse('inbox full', header);
      }
    }
    this.inboxBytes += bytes.length;
    this.outbox.flush();
    this.wake();
  }

  /** Queues a request once its row is in memory, or sheds it. `before` preceded it in the frame. */
  private prefetch(from: FrameHeader, message: ReplicaRequest, before: readonly Message[]): boolean {
    const allowance = before.find((each) => each.kind === 'allowance' && each.readId === message.id);
    const release = (): void => {
      this.shedding.loading--;
      // The machine keeps only the last allowance, so it gets this request's again.
      if (allowance !== undefined) this.deliver({ kind: 'message', from, message: allowance });
      this.deliver({ kind: 'message', from, message });
    };
    const isAdmitted =
      this.shedding.mayLoad(message) && this.options.prefetch?.admit(message, release) === true;
    if (isAdmitted) this.shedding.loading++;
    else this.shed(from, message);
    return isAdmitted;
  }

  private pushesQueued(): number {
    return this.inbox.filter((event) => isPush(messageOf(event))).length;
  }

  /**
   * Refuses a request at once under overload, without touching machine or store. Gossip and responses are
   * still queued.
   */
  private shed(to: FrameHeader, { id }: ReplicaRequest): void {
    const monoMs = Math.floor(this.options.clock.now().monoMs);
    // `busy` promises that the request had no effect, which this boot cannot know of an earlier one (rule 14).
    const reason = to.toBoot === this.boot ? 'busy' : 'wrong_boot';
    this.outbox.add(addressOf(to), { kind: 'refused', id, reason, monoMs });
    this.options.log({ level: 'debug', event: 'request_shed' });
  }

  private undelivered(token: number): void {
    const sent = this.outbox.sent(token);
    if (sent !== undefined) this.deliver({ kind: 'undelivered', to: sent.to, ids: sent.ids });
  }

  private refuse(reason: string, header?: FrameHeader): void {
    const fields = header === undefined ? { reason } : { reason, role: header.role, name: header.name };
    this.options.log({ level: 'warn', event: 'bad_frame', fields });
  }

  private wake(): void {
    if (this.groupScheduled || this.stopped) return;
    this.groupScheduled = true;
    this.options.scheduler.defer(() => {
      this.groupScheduled = false;
      this.work();
    });
  }

  private work(): void {
    if (this.stopped) return;
    if (this.held === undefined) this.runGroup();
    else this.overtake(this.held);
    if (this.inbox.length > (this.held?.waiting ?? 0)) this.wake();
  }

  private runGroup(): void {
    const now = this.options.clock.now();
    for (let timer = this.timers.pop(now.monoMs); timer !== undefined; timer = this.timers.pop(now.monoMs)) {
      this.inbox.push({ kind: 'timer', timer });
    }
    const hasBacklog = this.identity.role === 'storage' && this.inbox.length > this.groupLimit.events;
    if (hasBacklog) this.shedOverdue(now);
    const isSlow = hasBacklog || this.groupLimit.isLowered;
    this.wereProbesLast = isSlow && !this.wereProbesLast && this.runProbes(now);
    if (this.wereProbesLast) return;
    const events = this.inbox;
    this.inbox = [];
    this.run(events, now);
  }

  private shedOverdue({ monoMs }: Now): void {
    const queued = this.inbox.length;
    const isOverdue = this.shedding.beginPass(monoMs);
    this.inbox = this.inbox.filter((event) => {
      const { from, message } = event as Partial<Extract<HostEvent<never>, { kind: 'message' }>>;
      if (from === undefined || message === undefined || !isReplicaRequest(message)) return true;
      if (!isOverdue(from, message)) return true;
      this.shed(from, message);
      return false;
    });
    this.inboxBytes *= this.inbox.length / queued;
    this.outbox.flush();
  }

  /** Gives the queued probes, if there are any, a group of their own, so that their replies wait for no write. */
  private runProbes(now: Now): boolean {
    const probes = this.inbox.filter(isProbe);
    // A new machine must get its `start` first.
    if (probes.length === 0 || (this.inbox[0] as HostEvent<Timer>).kind === 'start') return false;
    this.inbox = this.inbox.filter((event) => !isProbe(event));
    this.runAhead(probes, now);
    return true;
  }

  /** Runs a commit group of the messages that need not wait for the held group's sync. */
  private overtake(held: HeldGroup): void {
    const now = this.options.clock.now();
    const events = held.takeOvertaking(this.inbox, now.monoMs, messageOf);
    if (events.length === 0) return;
    this.runAhead(events, now);
    held.waiting = this.inbox.length;
  }

  /** Runs events that have left the inbox early. The others still hold their frames, and are as far behind as before. */
  private runAhead(events: (Event | HostEvent<Timer>)[], now: Now): void {
    const { inboxBytes, isBehind, machine } = this;
    this.run(events, now);
    if (this.machine !== machine) return;
    this.inboxBytes = inboxBytes;
    this.isBehind ||= isBehind;
  }

  /** Runs one commit group from the front of `events`, and returns the rest of them to the inbox. */
  private run(events: (Event | HostEvent<Timer>)[], now: Now): void {
    const effects: HostEffect<Timer, Answer>[] = [];
    const { transaction, observer, clock } = this.options;
    let observed: ObservedGroup<Event, Timer, Answer> | undefined;
    const isObserved = observer?.isInterested === true;
    let sync: PendingSync | void;
    try {
      transaction?.begin();
      this.handleSome(events, now, effects);
      if (isObserved) observed = { events, effects, beganMs: now.monoMs, handledMs: clock.now().monoMs };
      // Only one sync runs in the background, and a stop does not wait for it to end.
      const isSyncFree = this.held === undefined && !this.isStopping;
      // Overtaking replies must carry the epoch that the machine is in.
      sync = transaction?.commit(events.length, isSyncFree && !effects.some(isEpoch));
    } catch (error) {
      this.discard(error);
      return;
    }
    const complete = (): void => {
      if (transaction !== undefined)
        this.groupLimit.record(events.length, clock.now().monoMs - now.monoMs, sync !== undefined);
      this.complete(effects, now, observed);
    };
    if (sync === undefined) complete();
    else this.hold(new HeldGroup(sync, now.monoMs, complete));
  }

  private hold(held: HeldGroup): void {
    this.held = held;
    held.sync.start((error) => this.onSynced(held, error));
  }

  private finishSync(held: HeldGroup): void {
    try {
      held.sync.finish();
    } catch (error) {
      this.onSynced(held, error);
      return;
    }
    this.onSynced(held, undefined);
  }

  private onSynced(held: HeldGroup, error: unknown): void {
    if (this.stopped) return;
    this.held = undefined;
    if (error === undefined) held.release?.();
    else this.discard(error);
    if (this.inbox.length > 0) this.wake();
  }

  /** Reports a durable commit group and performs its effects. */
  private complete(
    effects: readonly HostEffect<Timer, Answer>[],
    now: Now,
    observed: ObservedGroup<Event, Timer, Answer> | undefined,
  ): void {
    this.failures = 0;
    if (observed !== undefined)
      this.options.observer?.onCommit({ ...observed, committedMs: this.options.clock.now().monoMs });
    this.perform(effects, now);
  }

  /** Handles events until the commit group is full, and moves the others from `events` to the inbox. */
  private handleSome(
    events: (Event | HostEvent<Timer>)[],
    now: Now,
    effects: HostEffect<Timer, Answer>[],
  ): void {
    const queued = events.length;
    let handled = 0;
    let isLate = false;
    for (const event of events) {
      this.handle(event, now, effects);
      handled++;
      if (handled === queued || handled === this.groupLimit.events) break;
      isLate = this.options.clock.now().monoMs - now.monoMs >= GROUP_MS_MAX;
      if (isLate) break;
    }
    this.isBehind = isLate;
    if (handled < queued) {
      const remaining = events.splice(handled);
      // Probes go first: a node that is behind is still alive and must respond to them in time.
      const ordered = isLate
        ? [...remaining.filter(isProbe), ...remaining.filter((event) => !isProbe(event))]
        : remaining;
      this.inbox = [...ordered, ...this.inbox];
    }
    // Scale the byte count by the share of events left. It cannot simply be reset, as the inbox never empties
    // under load.
    this.inboxBytes = queued === 0 ? 0 : (this.inboxBytes * (queued - handled)) / queued;
  }

  /**
   * A throw before any mutation drops only that event. After a mutation, memory and store may disagree, so it
   * propagates (rule 20).
   */
  private handle(event: Event | HostEvent<Timer>, now: Now, effects: HostEffect<Timer, Answer>[]): void {
    const before = this.machine.mutations;
    try {
      const produced = this.machine.handle(event, now);
      for (const effect of produced) effects.push(effect);
    } catch (error) {
      if (this.machine.mutations !== before || this.options.isFatal(error)) {
        this.failedEvent = event;
        throw error;
      }
      this.options.log({ level: 'alarm', event: 'event_dropped', fields: describeFailure(error, event) });
      this.options.dropped?.(event);
      const refusal = internalError(event, now);
      if (refusal !== undefined) effects.push(refusal);
    }
  }

  /**
   * Drops all effects of the commit group and rebuilds the machine from durable state, under a new boot id.
   */
  private discard(error: unknown): void {
    const { log, isFatal, fatal, transaction, build, newBoot } = this.options;
    const isFull = this.options.isDiskFull?.(error) === true;
    const isMissing = this.options.isStoreMissing?.(error) === true;
    if (isFull) log({ level: 'alarm', event: 'disk_full' });
    const fields = describeFailure(error, this.failedEvent);
    this.failedEvent = undefined;
    log({ level: isFull || isMissing ? 'warn' : 'alarm', event: 'machine_discarded', fields });
    this.outbox.discard();
    if (!isMissing) this.failures++;
    if (isFatal(error) || this.failures > FAILURES_MAX) {
      this.stopped = true;
      fatal(error);
      return;
    }
    transaction?.rollback();
    if (this.held !== undefined) {
      // The new machine would read the unsynced commit, so it too starts only after the sync.
      this.held.release = undefined;
      this.held.waiting = 0;
    }
    this.timers.clear();
    this.inbox = [];
    this.inboxBytes = 0;
    this.identity = { ...this.identity, boot: newBoot() };
    this.machine = build(this.identity.boot);
    this.outbox = new Outbox(this.identity, this.options.transport, this.traffic, this.outbox.next);
    this.options.discarded?.();
    this.deliver({ kind: 'start' });
    // The transport reports only changes, so the new machine would not learn that the bus is up.
    if (this.busUp) this.deliver({ kind: 'bus', up: true });
  }

  private perform(effects: readonly HostEffect<Timer, Answer>[], now: Now): void {
    for (const effect of effects) {
      switch (effect.kind) {
        case 'send':
          this.send(effect, now);
          break;
        case 'schedule':
          this.timers.push(now.monoMs + effect.afterMs, effect.timer);
          break;
        case 'respond':
          this.options.respond(effect.id, effect.answer);
          break;
        case 'epoch':
          this.outbox.setEpoch(effect.epoch, effect.topology);
          break;
        case 'log':
          this.options.log(effect.entry);
          break;
      }
    }
    this.outbox.flush();
    this.arm(now);
  }

  /**
   * Sends a message. The commit cannot be undone, so a message that fits no frame is dropped without
   * affecting the rest.
   */
  private send({ to, message }: Send<Message>, now: Now): void {
    try {
      this.outbox.add(to, message, this.options.observer?.traceFor(message));
    } catch (error) {
      const fields = { kind: publicNameOf(message.kind), to: to.name, ...describeError(error) };
      this.options.log({ level: 'alarm', event: 'message_unsendable', fields });
      if (to.role !== 'coordinator' || !('id' in message)) return;
      this.outbox.add(to, {
        kind: 'refused',
        id: message.id,
        reason: 'internal',
        monoMs: Math.floor(now.monoMs),
      });
    }
  }

  private arm(now: Now): void {
    const next = this.timers.nextMs;
    // Timers wait for a held group, whose release arms the alarm again.
    if (next === undefined || next >= this.alarmAtMs || this.held !== undefined) return;
    this.alarmAtMs = next;
    this.options.scheduler.alarm(Math.max(0, next - now.monoMs), () => {
      this.alarmAtMs = Number.POSITIVE_INFINITY;
      if (this.stopped) return;
      this.work();
      this.arm(this.options.clock.now());
    });
  }
}

type ObservedGroup<Event, Timer, Answer> = Omit<
  CommitGroup<Event | HostEvent<Timer>, HostEffect<Timer, Answer>>,
  'committedMs'
>;

function isEpoch({ kind }: { readonly kind: string }): boolean {
  return kind === 'epoch';
}

function messageOf(event: unknown): Message | undefined {
  return (event as Partial<Extract<HostEvent<never>, { kind: 'message' }>>).message;
}

/** Returns whether a message carries rows that another owner sent unrequested. */
function isPush(message: Message | undefined): boolean {
  return message?.kind === 'rowsResponse' && message.requestId === 0;
}

/**
 * Returns whether an event is a failure-detection message. A disk mark must stay ahead of its heartbeat, or its sender
 * takes this node for a release without marks and stops waiting (rule 39).
 */
function isProbe(event: unknown): boolean {
  const message = messageOf(event);
  // A coordinator sends its standing allowance before a heartbeat, and takes the ack as proof that the node has it.
  if (message?.kind === 'allowance') return message.readId === undefined;
  const kind = message?.kind;
  return kind === 'swim' || kind === 'heartbeat' || kind === 'diskMark';
}

/**
 * Returns the refusal for a request that hit a bug, so that the coordinator tries another replica instead of
 * waiting.
 */
function internalError(event: unknown, now: Now): Send<Message> | undefined {
  const { kind, from, message } = event as Partial<Extract<HostEvent<never>, { kind: 'message' }>>;
  if (kind !== 'message' || from === undefined || message === undefined) return undefined;
  if (!isReplicaRequest(message)) return undefined;
  const monoMs = Math.floor(now.monoMs);
  return {
    kind: 'send',
    to: addressOf(from),
    message: { kind: 'refused', id: message.id, reason: 'internal', monoMs },
  };
}
