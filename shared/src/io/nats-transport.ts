import { setTimeout as delay } from 'node:timers/promises';
import { must } from '../assert.ts';
import type { BusFault, BusSplit, Transport, TransportListener } from '../host/ports.ts';
import type { SipKey } from '../hash/siphash.ts';
import { PAYLOAD_BYTES_MAX } from '../protocol/limits.ts';
import {
  checkOptions,
  connectTo,
  dial,
  DIAL_MS,
  type Dialled,
  fromRandom,
  nameOf,
  type NatsOptions,
} from './nats-dial.ts';
import { Homing, serverFor } from './nats-home.ts';
import { Link } from './nats-link.ts';
import { RollCall } from './nats-roll-call.ts';
import { Scout, type ScoutPort } from './nats-scout.ts';

/**
 * Carries frames over core NATS. During a server switch a frame may arrive twice; the host drops the
 * duplicate.
 */
export interface NatsTransport extends Transport {
  /**
   * Resolves at the first connection, or when the transport is closed before it. Rejects if that server
   * refuses the process.
   */
  readonly reached: Promise<void>;
  /**
   * The configured servers that failed the process's last visit, as HOST:PORT with the reason. A coordinator visits
   * them at least every 30 s.
   */
  readonly unreachable: ReadonlyMap<string, string>;
  /**
   * From now on, leaves a server through which no majority of `members` answers, if another server is better, and
   * returns to the process's home server.
   * `members` returns undefined while they are unknown.
   */
  followMajority(clusterKey: SipKey, members: () => readonly string[] | undefined): void;
  /** Unsubscribes. Frames that have arrived are still delivered, and responses still go out. */
  quiesce(): Promise<void>;
  /** Flushes queued frames, then disconnects. */
  close(): Promise<void>;
}

/**
 * Tries each server once, and throws if a setting is invalid or a server refuses the process. If no server
 * responds, the transport starts disconnected and keeps trying, so that health checks can be served
 * meanwhile.
 */
export async function connectNats(options: NatsOptions): Promise<NatsTransport> {
  checkOptions(options);
  const missed = Promise.withResolvers<void>();
  const transport = new FailoverTransport(options, missed.resolve);
  await Promise.race([transport.reached, missed.promise]);
  return transport;
}

/** A dead address or a silent resolver delays a switch by this much. Several must fit into {@link HOLD_MS}. */
const HEAD_START_MS = 250;
/** A server that takes longer to greet is no alternative to one that works. */
const VISIT_GREETING_MS = 500;
/** The old subscriptions stay until every server knows the new ones. Less than `lame_duck_grace_period`. */
const OVERLAP_MS = 1_000;
/** Permissions are fixed by reloading the servers, which does not notify clients. */
const DENIED_RETRY_MS = 1_000;
/** How long a refusal counts as current: longer than the pauses between attempts, and between heartbeats. */
const REFUSED_MS = 3_000;
/** After a bus outage, peers need about this long to reconnect and respond to a heartbeat. */
const RECOVERING_MS = 2_000;
const ALARM_AGAIN_MS = 60_000;
/** The longest that frames are held while a lost server is replaced, which normally takes some milliseconds. */
const HOLD_MS = 1_500;
const HELD_BYTES_MAX = 16 * 1024 * 1024;

/** The frames that wait for the next server. */
interface Hold {
  readonly frames: Parameters<Link['publish']>[];
  bytes: number;
  readonly timer: NodeJS.Timeout;
}

/**
 * Keeps the process connected to a working server.
 *
 *     no connection yet               down; dial any server; subscribe; up
 *     connection lost                 hold frames; dial any server; subscribe; send there. Down only if none accepts in time.
 *     server cut off from the nodes   as for a stalled one, to the server that {@link Scout} has found
 *     lame duck, or server stalled    dial another; subscribe; send there; leave the old one. The bus never goes down.
 *     away from home, or server slow  the same, to the server that {@link Homing} has found sound
 *     stalled, and no other server    keep the connection and its frames until the server responds or the pings time out
 */
class FailoverTransport implements NatsTransport {
  /** A server with a smaller `max_payload` is not used. */
  readonly payloadBytesMax = PAYLOAD_BYTES_MAX;
  readonly copiesFrames = true;
  readonly reached: Promise<void>;
  readonly unreachable = new Map<string, string>();
  private readonly options: NatsOptions;
  /** Resolves to undefined if the process was refused, or the transport was closed first. */
  private readonly first: Promise<Dialled | undefined>;
  /** The link that frames are sent on; undefined while disconnected. */
  private current: Link | undefined;
  /** The link that was last chosen, even if it has been lost since. */
  private last: Link | undefined;
  /** All open links, including an unconfirmed one and those being drained. */
  private readonly links = new Set<Link>();
  private hold: Hold | undefined;
  private scout: Scout<Link> | undefined;
  private homing: Homing<Link> | undefined;
  private listener: TransportListener | undefined;
  /** A server stops advertising the others when it loses its routes, which is when they are needed. */
  private advertised: readonly string[] = [];
  private wake: () => void = () => undefined;
  private isClosing = false;
  private refusedMs = Number.NEGATIVE_INFINITY;
  /** When the process last connected after losing a server or leaving a stalled one. */
  private regainedMs = Number.NEGATIVE_INFINITY;
  private wasDown = false;
  /** When each denied operation was last logged. */
  private readonly alarmedMs = new Map<string, number>();

  constructor(options: NatsOptions, missed: () => void) {
    this.options = options;
    const home = must(serverFor(options.name, options.servers), 'the options name a server');
    const first = dial(options, {
      servers: () => [...new Set([home, ...fromRandom(options.servers)])],
      headStartMs: DIAL_MS,
      isOver: () => this.isClosing,
      refused: (error) => {
        throw error;
      },
      missed,
    });
    this.reached = first.then(() => undefined);
    // The owner of the transport gets the refusal from `reached`.
    this.first = first.catch(() => undefined);
  }

  get fault(): BusFault | undefined {
    const { current } = this;
    const nowMs = performance.now();
    if (nowMs - this.refusedMs < REFUSED_MS) return 'refused';
    if (current === undefined) return this.hold && 'recovering';
    if (current.trouble === 'stalled') return 'stalled';
    return nowMs - Math.max(this.regainedMs, current.stalledMs) < RECOVERING_MS ? 'recovering' : undefined;
  }

  get split(): BusSplit | undefined {
    return this.current && this.scout?.split;
  }

  get serverZone(): string | undefined {
    return this.current?.zone;
  }

  get isServerFar(): boolean {
    const { serverZone, options } = this;
    return serverZone !== undefined && options.zone !== undefined && serverZone !== options.zone;
  }

  listen(listener: TransportListener): void {
    this.listener = listener;
    void this.stayConnected(listener);
  }

  followMajority(clusterKey: SipKey, members: () => readonly string[] | undefined): void {
    const { options } = this;
    const listener = must(this.listener, 'the host listens first');
    const roll = new RollCall(options.cluster, clusterKey, options.role);
    const port: ScoutPort<Link> = {
      members,
      current: () => this.current,
      call: (link, names) => {
        this.advertisedBy(link);
        return link.call(roll, names);
      },
      visitOthers: (link) => this.visitOthers(link, listener),
      moveTo: (link) => this.adopt(link, listener, 'isolated'),
      leave: (link) => link.close(),
      nameOf: ({ server }) => nameOf(server),
      nowMs: () => performance.now(),
    };
    this.scout = new Scout(options, port);
    this.homing = new Homing(options, {
      ...port,
      visitAgain: (link) => this.visitAgain(link, listener),
      moveTo: (link, why) => this.adopt(link, listener, why),
    });
  }

  send(subject: string, frame: Uint8Array, token: number): void {
    const { current, hold } = this;
    // Frames sent while the bus is down are dropped; the machine knows that, and fails fast.
    if (hold === undefined) return current?.publish(subject, frame, token);
    hold.bytes += frame.length;
    if (hold.bytes > HELD_BYTES_MAX) this.goDown();
    else hold.frames.push([subject, Uint8Array.from(frame), token]);
  }

  async quiesce(): Promise<void> {
    this.isClosing = true;
    this.scout?.stop();
    this.homing?.stop();
    await Promise.all([...this.links].map((link) => link.quiesce()));
  }

  async close(): Promise<void> {
    this.isClosing = true;
    this.current = undefined;
    this.scout?.stop();
    this.homing?.stop();
    this.endHold();
    this.wake();
    await Promise.all([...this.links].map((link) => link.leave()));
    await (await this.first)?.connection.close();
  }

  private get needsServer(): boolean {
    return !this.isClosing && (this.current === undefined || this.current.trouble !== undefined);
  }

  private async stayConnected(listener: TransportListener): Promise<void> {
    const first = await this.first;
    if (first === undefined || this.isClosing) return;
    const firstLink = this.open(first, listener);
    await this.adopt(firstLink, listener);
    while (!this.isClosing) {
      if (!this.needsServer) {
        await new Promise<void>((wake) => (this.wake = wake));
        continue;
      }
      const next = await this.dialAfter(this.current ?? this.last ?? firstLink);
      if (next === undefined) continue;
      // A server that was only slow for a moment is kept.
      if (this.needsServer) await this.adopt(this.open(next, listener), listener);
      else await next.connection.close();
    }
  }

  /**
   * Alternates between configured and advertised addresses, because either kind can fail as a whole: names with DNS, and
   * advertised addresses behind NAT. The failed server comes after them, in case only the old connection was broken.
   */
  private dialAfter(failed: Link): Promise<Dialled | undefined> {
    return dial(this.options, {
      servers: () => {
        const named = fromRandom(this.options.servers.filter((server) => server !== failed.server));
        const told = fromRandom(this.unlisted(failed.others, [failed]));
        const mixed = [...named.flatMap((server, i) => [server, ...told.slice(i, i + 1)]), ...told];
        return [...new Set([...mixed, failed.server, ...this.unlisted(this.advertisedBy(failed), [])])];
      },
      headStartMs: HEAD_START_MS,
      isOver: () => !this.needsServer,
      refused: () => (this.refusedMs = performance.now()),
      missed: () => this.goDown(),
    });
  }

  /** A new address displaces one that is no longer advertised, which a stranger's pod may have by now. */
  private advertisedBy({ others }: Link): readonly string[] {
    const count = Math.max(others.length, this.advertised.length);
    this.advertised = [...new Set([...others, ...this.advertised])].slice(0, count);
    return this.advertised;
  }

  /** Returns the addresses that are neither configured nor those of the links. */
  private unlisted(addresses: readonly string[], links: readonly Link[]): readonly string[] {
    const listed = [...this.options.servers.map(nameOf), ...links.map(({ address }) => address)];
    return addresses.filter((address) => !listed.includes(address));
  }

  /**
   * Connects to each other server that accepts at once, without subscribing. A lone configured address is dialled again,
   * because it may be a load balancer's.
   */
  private async visitOthers(here: Link, listener: TransportListener): Promise<readonly Link[]> {
    const { servers } = this.options;
    const named = await this.visit(
      servers.filter((server) => servers.length === 1 || server !== here.server),
      listener,
    );
    // Each visit costs TLS handshakes, so an address that a name has led to is not dialled again.
    const told = await this.visit(this.unlisted(this.advertisedBy(here), [here, ...named]), listener);
    const byId = new Map<string | undefined, Link>([[here.serverId, here]]);
    for (const link of [...named, ...told]) {
      const same = byId.get(link.serverId) ?? link;
      byId.set(link.serverId, same);
      if (same === link) continue;
      // Only under its configured name can a server be the process's home.
      if (!servers.includes(same.server) && servers.includes(link.server)) same.server = link.server;
      await link.close();
    }
    return [...byId.values()].slice(1);
  }

  /** A server that cannot be reached is no alternative. Dialling logs why, if the process ever needs it. */
  private async visit(servers: readonly string[], listener: TransportListener): Promise<readonly Link[]> {
    if (this.isClosing) return [];
    const visits = await Promise.allSettled(
      servers.map(async (server) =>
        this.open({ server, connection: await connectTo(server, this.options, VISIT_GREETING_MS) }, listener),
      ),
    );
    for (const [i, visit] of visits.entries()) {
      const server = must(servers[i], 'each visit has a server');
      // An advertised address is no promise: its server may have been scaled away.
      if (!this.options.servers.includes(server)) continue;
      if (visit.status === 'rejected') this.unreachable.set(nameOf(server), String(visit.reason));
      else this.unreachable.delete(nameOf(server));
    }
    return visits.flatMap((visit) => (visit.status === 'fulfilled' ? [visit.value] : []));
  }

  private async visitAgain({ server }: Link, listener: TransportListener): Promise<Link | undefined> {
    const [visit] = await Promise.allSettled([connectTo(server, this.options, VISIT_GREETING_MS)]);
    // If the server has failed, the link in use notices that.
    return visit.status === 'fulfilled'
      ? this.open({ server, connection: visit.value }, listener)
      : undefined;
  }

  /** Hides a lost connection from the machine for a moment, because another server will probably take over. */
  private beginHold(lost: Link): void {
    this.current = undefined;
    this.wasDown = true;
    this.hold = { frames: [], bytes: 0, timer: setTimeout(() => this.goDown(), HOLD_MS).unref() };
    // Every other server has been tried since the stall began.
    if (lost.trouble === 'stalled') this.goDown();
  }

  private endHold(): Hold | undefined {
    const { hold } = this;
    this.hold = undefined;
    clearTimeout(hold?.timer);
    return hold;
  }

  private goDown(): void {
    if (this.endHold() !== undefined) this.listener?.connected(false);
  }

  private open(dialled: Dialled, listener: TransportListener): Link {
    const link = new Link(dialled, this.options, {
      frame: (bytes, channel) => listener.frame(bytes, channel),
      undelivered: (token) => listener.undelivered(token),
      denied: (operation, subject) => this.denied(operation, subject),
      changed: (changed) => {
        if (changed.isLost) this.links.delete(changed);
        if (changed.isLost && changed === this.current) this.beginHold(changed);
        this.wake();
      },
    });
    this.links.add(link);
    return link;
  }

  /** Makes the link the current one, if its server accepts the subscriptions. */
  private async adopt(link: Link, listener: TransportListener, why = 'stalled'): Promise<void> {
    this.last = link;
    const outcome = await link.confirm();
    if (outcome !== 'subscribed' || this.isClosing) {
      if (outcome === 'denied') {
        this.goDown();
        await delay(DENIED_RETRY_MS);
      }
      await link.close();
      return;
    }
    const previous = this.current;
    this.current = link;
    if (this.options.servers.includes(link.server)) this.unreachable.delete(nameOf(link.server));
    this.advertisedBy(link);
    const reason = previous === undefined ? 'lost' : (previous.trouble ?? why);
    // The old server still delivers what it was given.
    const isLossless = ['lame_duck', 'returned', 'slow'].includes(reason);
    if (previous === undefined ? this.wasDown : !isLossless) this.regainedMs = performance.now();
    const hold = this.endHold();
    if (previous === undefined && hold === undefined) {
      listener.connected(true);
      return;
    }
    for (const held of hold?.frames ?? []) link.publish(...held);
    this.options.log?.({ level: 'info', event: 'nats_server_changed', fields: { reason } });
    if (!isLossless) listener.rerouted?.();
    setTimeout(() => void previous?.leave(), OVERLAP_MS).unref();
  }

  private denied(operation: string, subject: string): void {
    const nowMs = performance.now();
    this.refusedMs = nowMs;
    const denial = `${operation} ${subject}`;
    if (nowMs - (this.alarmedMs.get(denial) ?? Number.NEGATIVE_INFINITY) < ALARM_AGAIN_MS) return;
    this.alarmedMs.set(denial, nowMs);
    const { cluster, role } = this.options;
    const advice = `NATS must allow the subjects of --cluster ${cluster} (CIRCLET_CLUSTER) to the ${role} user of --nats-nkey-file`;
    this.options.log?.({
      level: 'alarm',
      event: 'nats_permission_denied',
      fields: { operation, subject, advice },
    });
  }
}
