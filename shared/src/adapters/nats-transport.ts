import { setTimeout as delay } from 'node:timers/promises';
import type { BusFault, Transport, TransportListener } from '../host/ports.ts';
import { PAYLOAD_BYTES_MAX } from '../protocol/limits.ts';
import { checkOptions, dial, DIAL_MS, type Dialled, fromRandom, type NatsOptions } from './nats-dial.ts';
import { Link } from './nats-link.ts';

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

/**
 * An advertised address may be the frozen server under another name, so a switch soon moves on to the next.
 */
const MOVE_GREETING_MS = 500;
/** The old subscriptions stay until every server knows the new ones. Less than `lame_duck_grace_period`. */
const OVERLAP_MS = 1_000;
/** Permissions are fixed by reloading the servers, which does not notify clients. */
const DENIED_RETRY_MS = 1_000;
/** How long a refusal counts as current: longer than the pauses between attempts, and between heartbeats. */
const REFUSED_MS = 3_000;
/** After a bus outage, peers need about this long to reconnect and respond to a heartbeat. */
const RECOVERING_MS = 2_000;
const ALARM_AGAIN_MS = 60_000;

/**
 * Keeps the process connected to a working server.
 *
 *     no connection yet, or lost      down; dial any server; subscribe; up
 *     lame duck, or server stalled    dial another; subscribe; send there; leave the old one. The bus never goes down.
 *     stalled, and no other server    keep the connection and its frames until the server responds or the pings time out
 */
class FailoverTransport implements NatsTransport {
  /** A server with a smaller `max_payload` is not used. */
  readonly payloadBytesMax = PAYLOAD_BYTES_MAX;
  readonly copiesFrames = true;
  readonly reached: Promise<void>;
  private readonly options: NatsOptions;
  /** Resolves to undefined if the process was refused, or the transport was closed first. */
  private readonly first: Promise<Dialled | undefined>;
  /** The link that frames are sent on; undefined while disconnected. */
  private current: Link | undefined;
  /** All open links, including an unconfirmed one and those being drained. */
  private readonly links = new Set<Link>();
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
    const first = dial(options, {
      servers: () => fromRandom(options.servers),
      greetingMs: () => DIAL_MS,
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
    if (current === undefined) return undefined;
    if (current.trouble === 'stalled') return 'stalled';
    return nowMs - Math.max(this.regainedMs, current.stalledMs) < RECOVERING_MS ? 'recovering' : undefined;
  }

  listen(listener: TransportListener): void {
    void this.stayConnected(listener);
  }

  send(subject: string, frame: Uint8Array, token: number): void {
    // Frames sent while disconnected are dropped; the machine knows that the bus is down and fails fast.
    this.current?.publish(subject, frame, token);
  }

  async quiesce(): Promise<void> {
    this.isClosing = true;
    await Promise.all([...this.links].map((link) => link.quiesce()));
  }

  async close(): Promise<void> {
    this.isClosing = true;
    this.current = undefined;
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
    let last = this.open(first, listener);
    await this.adopt(last, listener);
    while (!this.isClosing) {
      if (!this.needsServer) {
        await new Promise<void>((wake) => (this.wake = wake));
        continue;
      }
      const next = await this.dialAfter(this.current ?? last);
      if (next === undefined) continue;
      // A server that was only slow for a moment is kept.
      if (this.needsServer) await this.adopt((last = this.open(next, listener)), listener);
      else await next.connection.close();
    }
  }

  /** Dials the failed server last: a new connection to it helps if only the old connection was broken. */
  private dialAfter(failed: Link): Promise<Dialled | undefined> {
    return dial(this.options, {
      servers: () => {
        const all = new Set([...fromRandom(this.options.servers), ...fromRandom(failed.others)]);
        all.delete(failed.server);
        return [...all, failed.server];
      },
      greetingMs: () => (this.current === undefined ? DIAL_MS : MOVE_GREETING_MS),
      isOver: () => !this.needsServer,
      refused: () => (this.refusedMs = performance.now()),
    });
  }

  private open(dialled: Dialled, listener: TransportListener): Link {
    const link = new Link(dialled, this.options, {
      frame: (bytes, channel) => listener.frame(bytes, channel),
      undelivered: (token) => listener.undelivered(token),
      denied: (operation, subject) => this.denied(operation, subject),
      changed: (changed) => {
        if (changed.isLost) this.links.delete(changed);
        if (changed.isLost && changed === this.current) {
          this.current = undefined;
          this.wasDown = true;
          listener.connected(false);
        }
        this.wake();
      },
    });
    this.links.add(link);
    return link;
  }

  /** Makes the link the current one, if its server accepts the subscriptions. */
  private async adopt(link: Link, listener: TransportListener): Promise<void> {
    const outcome = await link.confirm();
    if (outcome !== 'subscribed' || this.isClosing) {
      if (outcome === 'denied') await delay(DENIED_RETRY_MS);
      await link.close();
      return;
    }
    const previous = this.current;
    this.current = link;
    if (previous === undefined ? this.wasDown : previous.trouble !== 'lame_duck')
      this.regainedMs = performance.now();
    if (previous === undefined) {
      listener.connected(true);
      return;
    }
    const fields = { reason: previous.trouble ?? 'stalled' };
    this.options.log?.({ level: 'info', event: 'nats_server_changed', fields });
    if (fields.reason === 'stalled') listener.rerouted?.();
    setTimeout(() => void previous.leave(), OVERLAP_MS).unref();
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
