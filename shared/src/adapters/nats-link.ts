import { setTimeout as delay } from 'node:timers/promises';
import { errors, type NatsConnection, type Status, type Subscription } from '@nats-io/transport-node';
import type { TransportListener } from '../host/ports.ts';
import { channelOf, listenSubjects, undeliveredPrefix } from '../protocol/subjects.ts';
import type { Dialled, NatsOptions } from './nats-dial.ts';

/** Why a pod should change servers while its connection still stands. */
export type Trouble = 'lame_duck' | 'stalled';

export interface LinkListener extends Pick<TransportListener, 'frame' | 'undelivered'> {
  /** The connection is lost, or has a trouble. */
  changed(link: Link): void;
  /** The server's permissions do not allow this. */
  denied(operation: string, subject: string): void;
}

/** How often a link checks that its server has sent something, and pings it if not. */
const PROBE_MS = 150;
/** Checks are counted, not time: a pause of this process is then one check, and no stall of the server. */
const STALLED_AFTER_PROBES = 3;
/** A server that freezes before it has confirmed the subscriptions has no frames to lose, and is given up after 2 s. */
const UNCONFIRMED_PROBES_MAX = 14;
/** For a server to take leave of. */
const LEAVE_MS = 2_000;
const LOST = new Set<Status['type']>(['disconnect', 'staleConnection', 'close']);

/** One connection to one server, with the subscriptions of a pod. It watches the server and never reconnects. */
export class Link {
  readonly server: string;
  isLost = false;
  /** When its server was last found stalled, by `performance.now()`. */
  stalledMs = Number.NEGATIVE_INFINITY;
  /** The other servers of its cluster, as it last advertised them. */
  others: readonly string[];
  private readonly connection: NatsConnection;
  private readonly listener: LinkListener;
  private readonly undelivered: string;
  private readonly subscriptions: readonly Subscription[];
  private readonly lost = Promise.withResolvers<void>();
  private readonly prober: NodeJS.Timeout;
  private isLameDuck: boolean;
  private isSubscriptionDenied = false;
  private isConfirmed = false;
  private isPinging = false;
  private received = 0;
  private silentProbes = 0;

  constructor({ server, connection }: Dialled, options: NatsOptions, listener: LinkListener) {
    this.server = server;
    this.connection = connection;
    this.listener = listener;
    this.undelivered = undeliveredPrefix(options.cluster, options.role, options.name);
    this.others = connection.info?.connect_urls ?? [];
    this.isLameDuck = connection.info?.ldm === true;
    this.prober = setInterval(() => this.probe(), PROBE_MS).unref();
    void connection.closed().then(() => this.close());
    // The first connection of a pod may be lost before the pod listens.
    this.subscriptions = connection.isClosed() ? [] : this.subscribe(options);
    if (!connection.isClosed()) void this.watch();
  }

  get trouble(): Trouble | undefined {
    if (this.isLameDuck) return 'lame_duck';
    return this.silentProbes >= STALLED_AFTER_PROBES ? 'stalled' : undefined;
  }

  /** The round trip proves that the server has handled the subscriptions. */
  async confirm(): Promise<'subscribed' | 'denied' | 'lost'> {
    const isAnswered = await Promise.race([this.roundTrip(), this.lost.promise]);
    this.isConfirmed = isAnswered === true;
    if (this.isSubscriptionDenied) return 'denied';
    return isAnswered === true && !this.isLost ? 'subscribed' : 'lost';
  }

  publish(subject: string, frame: Uint8Array, token: number): void {
    this.connection.publish(subject, frame, { reply: `${this.undelivered}${token}` });
  }

  /** Listens no more; what has arrived is still handed over. */
  async quiesce(): Promise<void> {
    if (!this.isLost) await this.atMost(Promise.allSettled(this.subscriptions.map((each) => each.drain())));
  }

  /** Sends what is queued and hands over what has arrived, then disconnects. */
  async leave(): Promise<void> {
    if (!this.isLost) await this.atMost(this.connection.drain());
    await this.close();
  }

  /** At once: by itself the client does not leave a server that hangs before all that was sent to it has been taken. */
  async close(): Promise<void> {
    if (this.isLost) return;
    this.isLost = true;
    clearInterval(this.prober);
    this.lost.resolve();
    this.listener.changed(this);
    await this.connection.close();
  }

  private subscribe({ cluster, role, name }: NatsOptions): readonly Subscription[] {
    const { connection, listener } = this;
    connection.subscribe(`${this.undelivered}*`, {
      callback: (error, message) => {
        if (error !== null) this.subscriptionFailed(error);
        // Only the server's own 503 status, an empty message, says "no responders".
        else if (message.data.length === 0 && message.headers?.code === 503)
          listener.undelivered(Number(message.subject.slice(this.undelivered.length)));
      },
    });
    return listenSubjects(cluster, role, name).map((subject) => {
      const conversation = channelOf(subject);
      return connection.subscribe(subject, {
        callback: (error, message) => {
          // Frames say who sent them; a reply subject that a peer chose is never used.
          if (error === null) listener.frame(message.data, conversation);
          else this.subscriptionFailed(error);
        },
      });
    });
  }

  /** The same error is a status of the connection too, and is reported from there. */
  private subscriptionFailed(error: Error): void {
    if (error instanceof errors.PermissionViolationError) this.isSubscriptionDenied = true;
  }

  private async watch(): Promise<void> {
    for await (const status of this.connection.status()) {
      if (LOST.has(status.type)) break;
      this.others = this.connection.info?.connect_urls ?? this.others;
      if (status.type === 'ldm') {
        this.isLameDuck = true;
        this.listener.changed(this);
      } else if (status.type === 'error' && status.error instanceof errors.PermissionViolationError) {
        this.listener.denied(status.error.operation, status.error.subject);
      }
    }
    await this.close();
  }

  /** A frozen server keeps its connections open, and shows only in that nothing comes from it. */
  private probe(): void {
    // A server that reloads its permissions takes subscriptions away, and never gives them back.
    if (this.isSubscriptionDenied) {
      void this.close();
      return;
    }
    const { inMsgs } = this.connection.stats();
    this.silentProbes = inMsgs === this.received ? this.silentProbes + 1 : 0;
    this.received = inMsgs;
    if (this.silentProbes > 0 && !this.isPinging) void this.ping();
    if (this.silentProbes >= STALLED_AFTER_PROBES) this.stalledMs = performance.now();
    if (this.silentProbes === STALLED_AFTER_PROBES) this.listener.changed(this);
    if (!this.isConfirmed && this.silentProbes >= UNCONFIRMED_PROBES_MAX) void this.close();
  }

  private async ping(): Promise<void> {
    this.isPinging = true;
    if (await this.roundTrip()) this.silentProbes = 0;
    this.isPinging = false;
  }

  /** False when the connection is found closed. The client may never settle one that is closed later. */
  private roundTrip(): Promise<boolean> {
    return this.connection.flush().then(
      () => true,
      () => false,
    );
  }

  private async atMost(work: Promise<unknown>): Promise<void> {
    const end = new AbortController();
    try {
      await Promise.race([work, this.lost.promise, delay(LEAVE_MS, undefined, { signal: end.signal })]);
    } catch {
      // The connection is gone, and with it what was to be finished on it.
    } finally {
      end.abort();
    }
  }
}
