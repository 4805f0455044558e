import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import {
  connect,
  type ConnectionOptions,
  errors,
  type NatsConnection,
  nkeyAuthenticator,
  type Status,
  type Subscription,
} from '@nats-io/transport-node';
import { must } from '../assert.ts';
import type { NatsCredentials } from '../cluster-options.ts';
import type { Transport, TransportListener } from '../host/ports.ts';
import type { Notice, Role } from '../machine.ts';
import { PAYLOAD_BYTES_MAX } from '../protocol/limits.ts';
import { conversationOf, listenSubjects, undeliveredPrefix } from '../protocol/subjects.ts';

export interface NatsOptions {
  readonly servers: readonly string[];
  readonly cluster: string;
  readonly role: Role;
  readonly name: string;
  readonly credentials?: NatsCredentials | undefined;
  /** Told why a server cannot be had: each reason once, until there is a connection. */
  readonly notice?: (notice: Notice) => void;
}

/** Files are read at each connection, as Secrets are mounted: what is rotated is in force with the next. */
function secured({ nkeyFile, caFile, certFile, keyFile }: NatsCredentials): ConnectionOptions {
  const seed = () => new TextEncoder().encode(readFileSync(nkeyFile, 'utf8').trim());
  // A file that is not there or holds no seed is said at the start, not at the first connection.
  seed();
  const files = { caFile, certFile, keyFile };
  const given = Object.entries(files).filter(([, file]) => file !== undefined);
  return {
    authenticator: nkeyAuthenticator(seed),
    ...(given.length === 0 ? {} : { tls: Object.fromEntries(given) }),
  };
}

/** Carries frames over core NATS, at most once. */
export interface NatsTransport extends Transport {
  /** Listens no more; what has arrived is still handed over, and answers still go out. */
  quiesce(): Promise<void>;
  /** Sends what is queued, then disconnects. */
  close(): Promise<void>;
}

/**
 * Waits for a first server as long as it takes. The settings are measured ones (invariants.md, section 4): a killed
 * server costs about 100 ms, a frozen one some 4 s, because a hung connection shows only in missed pings.
 */
export async function connectNats(options: NatsOptions): Promise<NatsTransport> {
  // A file that is not there or holds no seed is said now.
  if (options.credentials !== undefined) secured(options.credentials);
  for (const server of options.servers) placeOf(server);
  const connection = must(await dialled(options.servers, options), 'it is never over');
  const payloadBytesMax = connection.info?.max_payload ?? 0;
  if (payloadBytesMax < PAYLOAD_BYTES_MAX) {
    await connection.close();
    throw new Error(
      `the NATS server takes messages of at most ${payloadBytesMax} bytes; Circlet needs max_payload: ${PAYLOAD_BYTES_MAX} or more`,
    );
  }
  return new Connected(options, connection, payloadBytesMax);
}

/**
 * One connection to any of them, and not one that comes back by itself: the client waits for its next attempt by the wall clock, for an
 * hour when that is set back by one, and it can come back after it was closed, as a second one of this pod.
 */
async function dialled(
  servers: readonly string[],
  { role, name, credentials, notice }: NatsOptions,
  isOver?: () => boolean,
): Promise<NatsConnection | undefined> {
  const told = new Set<string>();
  for (let i = Math.floor(Math.random() * servers.length); ; i++) {
    if (isOver?.() === true) return undefined;
    const server = servers[i % servers.length] ?? '';
    try {
      await greeted(server);
      const connection = await connect({
        servers: server,
        // With several addresses of one name it goes on to the next after it has closed itself for good.
        resolve: false,
        name: `circlet ${role} ${name}`,
        reconnect: false,
        pingInterval: 1_000,
        maxPingOut: 2,
        timeout: DIAL_MS,
        noAsyncTraces: true,
        ...(credentials === undefined ? {} : secured(credentials)),
      });
      if (!connection.isClosed()) return connection;
    } catch (error) {
      // At the start a mistake is to be told; later it is one in the configuration of the servers, and mended there.
      if (isOver === undefined && error instanceof errors.AuthorizationError) throw error;
      const reason = error instanceof Error ? error.message : String(error);
      if (!told.has(reason)) notice?.({ level: 'warn', event: 'nats_unreachable', fields: { reason } });
      told.add(reason);
    }
    if ((i + 1) % servers.length === 0) await delay(RETRY_MS * (1 + Math.random() / 2));
  }
}

/** A server speaks first. The client would keep the socket to one that hangs, and one more for each time it was dialled. */
async function greeted(server: string): Promise<void> {
  const socket = createConnection(placeOf(server));
  try {
    await once(socket, 'data', { signal: AbortSignal.timeout(DIAL_MS) });
  } finally {
    socket.destroy();
  }
}

/** Throws when it can be no server. */
function placeOf(server: string): { readonly host: string; readonly port: number } {
  const url = server.includes('://') ? server : `nats://${server}`;
  const { hostname, port, protocol } = URL.canParse(url) ? new URL(url) : {};
  if (hostname === undefined || (protocol !== 'nats:' && protocol !== 'tls:'))
    throw new Error(`"${server}" is no address of a NATS server: it takes HOST:PORT or nats://HOST:PORT`);
  return { host: hostname.replace(/^\[(.*)\]$/, '$1'), port: Number(port) || NATS_PORT };
}

const DIAL_MS = 2_000;
const NATS_PORT = 4_222;
const RETRY_MS = 100;
/** For a server to take leave of. */
const LEAVE_MS = 2_000;

class Connected implements NatsTransport {
  readonly payloadBytesMax: number;
  private readonly options: NatsOptions;
  private connection: NatsConnection;
  private subscriptions: readonly Subscription[] = [];
  /** Other servers of the cluster. */
  private others: readonly string[] = [];
  private up = true;
  private isClosing = false;

  constructor(options: NatsOptions, connection: NatsConnection, payloadBytesMax: number) {
    this.options = options;
    this.connection = connection;
    this.payloadBytesMax = payloadBytesMax;
  }

  listen(listener: TransportListener): void {
    void this.stay(listener);
  }

  send(subject: string, frame: Uint8Array, token: number): void {
    // While disconnected the client drops what is published without a word; the machine knows and fails fast.
    if (!this.up) return;
    this.connection.publish(subject, frame, { reply: `${this.undelivered}${token}` });
  }

  async quiesce(): Promise<void> {
    this.isClosing = true;
    if (!this.up) return;
    await atMost(
      LEAVE_MS,
      Promise.allSettled(this.subscriptions.map((subscription) => subscription.drain())),
    );
  }

  async close(): Promise<void> {
    this.isClosing = true;
    if (this.up) await atMost(LEAVE_MS, this.connection.drain());
    await this.connection.close();
  }

  private get undelivered(): string {
    const { cluster, role, name } = this.options;
    return undeliveredPrefix(cluster, role, name);
  }

  /** On one connection until it is lost, and then on the next. */
  private async stay(listener: TransportListener): Promise<void> {
    while (!this.isClosing) {
      const { connection } = this;
      // The first one may be lost by now.
      if (!connection.isClosed()) {
        this.up = true;
        this.subscribe(connection, listener);
        void this.announce(connection, listener);
        await Promise.race([connection.closed(), this.lost(connection)]);
      }
      this.up = false;
      listener.connected(false);
      // At once: by itself the client does not leave a server that hangs before all that was sent to it has been taken.
      void connection.close();
      if (this.isClosing) return;
      const servers = new Set([...this.options.servers, ...this.others]);
      const next = await dialled([...servers], this.options, () => this.isClosing);
      if (next !== undefined) this.connection = next;
    }
    await this.connection.close();
  }

  /** Until then the server says who else is in its cluster; once it is over, nobody does. */
  private async lost(connection: NatsConnection): Promise<void> {
    this.others = connection.info?.connect_urls ?? [];
    for await (const { type } of connection.status()) {
      if (LOST.has(type)) return;
      this.others = connection.info?.connect_urls ?? this.others;
    }
  }

  private subscribe(connection: NatsConnection, listener: TransportListener): void {
    const { cluster, role, name } = this.options;
    this.subscriptions = listenSubjects(cluster, role, name).map((subject) => {
      const conversation = conversationOf(subject);
      return connection.subscribe(subject, {
        callback: (error, message) => {
          // Frames say who sent them; a reply subject that a peer chose is never used.
          if (error === null) listener.frame(message.data, conversation);
        },
      });
    });
    connection.subscribe(`${this.undelivered}*`, {
      callback: (error, message) => {
        // Only the server's own 503 status, an empty message, says "no responders".
        if (error !== null || message.data.length > 0 || message.headers?.code !== 503) return;
        listener.undelivered(Number(message.subject.slice(this.undelivered.length)));
      },
    });
  }

  /** Subscriptions go out with the connection; the round trip proves that the server has taken them. */
  private async announce(connection: NatsConnection, listener: TransportListener): Promise<void> {
    try {
      await connection.flush();
    } catch {
      // That connection is gone already, and the next one is announced in its turn.
      return;
    }
    if (this.up && this.connection === connection) listener.connected(true);
  }
}

const LOST = new Set<Status['type']>(['disconnect', 'staleConnection', 'close']);

async function atMost(ms: number, work: Promise<unknown>): Promise<void> {
  const end = new AbortController();
  try {
    await Promise.race([work, delay(ms, undefined, { signal: end.signal })]);
  } catch {
    // The connection is gone, and with it what was to be finished on it.
  } finally {
    end.abort();
  }
}
