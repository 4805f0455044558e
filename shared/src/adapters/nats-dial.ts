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
} from '@nats-io/transport-node';
import type { NatsCredentials } from '../config/cluster-options.ts';
import type { LogEvent, Role } from '../host/machine.ts';
import { PAYLOAD_BYTES_MAX } from '../protocol/limits.ts';

/** How a pod gets a connection to one of the NATS servers. */
export interface NatsOptions {
  readonly servers: readonly string[];
  readonly cluster: string;
  readonly role: Role;
  readonly name: string;
  readonly credentials?: NatsCredentials | undefined;
  /** Told why a server cannot be used, and when the pod changes servers. */
  readonly notice?: (notice: LogEvent) => void;
}

export interface Dialled {
  readonly server: string;
  readonly connection: NatsConnection;
}

export interface Dialling {
  /** The addresses to try, in order. Asked for again after each round. */
  readonly servers: () => readonly string[];
  /** How long a server may take to send its greeting. */
  readonly greetingMs: () => number;
  /** True when no connection is wanted any more. */
  readonly isOver: () => boolean;
  /** A server was reached, and its configuration does not fit this pod's. May throw, which ends the dialling. */
  readonly refused: (error: Error) => void;
  /** Every address was tried in vain, and the next round follows. */
  readonly missed?: () => void;
}

export const DIAL_MS = 2_000;
const NATS_PORT = 4_222;
const RETRY_MS = 100;

/**
 * A silent server is given up after this many pings, one a second. Closing the connection loses the frames that wait in it, so
 * this is longer than the default timeout of a request. A pod that has another server moves much sooner (see `Link`).
 */
const PINGS_UNANSWERED_MAX = 10;

/** The configuration of a server does not fit this pod's. */
class Refused extends Error {
  override name = 'Refused';
}

/** Throws on an address that can be no server, and on a seed file that cannot be read. */
export function checkOptions({ servers, credentials }: NatsOptions): void {
  if (credentials !== undefined) secured(credentials);
  if (servers.length === 0) throw new Error('--nats-servers names no server');
  for (const server of servers) placeOf(server);
}

/** Tries until a server takes the pod; undefined when the dialling is over first. Each reason for a failure is logged once. */
export async function dial(options: NatsOptions, dialling: Dialling): Promise<Dialled | undefined> {
  const told = new Set<string>();
  for (;;) {
    for (const server of dialling.servers()) {
      if (dialling.isOver()) return undefined;
      try {
        await greeted(server, dialling.greetingMs());
        const connection = await connectTo(server, options);
        if (!connection.isClosed()) return { server, connection };
      } catch (error) {
        if (error instanceof Refused) dialling.refused(error);
        const reason = error instanceof Error ? error.message : String(error);
        if (!told.has(reason))
          options.notice?.({ level: 'warn', event: 'nats_unreachable', fields: { reason } });
        told.add(reason);
      }
    }
    dialling.missed?.();
    await delay(RETRY_MS * (1 + Math.random() / 2));
  }
}

/** The same servers from a random one on, which spreads pods over them. */
export function fromRandom(servers: readonly string[]): readonly string[] {
  const first = Math.floor(Math.random() * servers.length);
  return [...servers.slice(first), ...servers.slice(0, first)];
}

/**
 * The client's own reconnection is off: it waits for its next attempt by the wall clock, for an hour when that is set back by
 * one, and it can come back after it was closed, as a second connection of this pod.
 */
async function connectTo(server: string, { role, name, credentials }: NatsOptions): Promise<NatsConnection> {
  const connection = await connect({
    servers: server,
    // With several addresses of one name it goes on to the next after it has closed itself for good.
    resolve: false,
    name: `circlet ${role} ${name}`,
    reconnect: false,
    pingInterval: 1_000,
    maxPingOut: PINGS_UNANSWERED_MAX,
    timeout: DIAL_MS,
    noAsyncTraces: true,
    ...(credentials === undefined ? {} : secured(credentials)),
  }).catch((error: unknown) => {
    if (!(error instanceof errors.AuthorizationError)) throw error;
    const { host, port } = placeOf(server);
    const advice =
      credentials === undefined
        ? 'it needs credentials, and --nats-nkey-file (CIRCLET_NATS_NKEY_FILE) is not set'
        : `--nats-nkey-file (CIRCLET_NATS_NKEY_FILE) must hold the seed of its ${role} user`;
    throw new Refused(
      `the NATS server ${host}:${port} refused this pod (${error.message}): ${advice}. Check --nats-servers too`,
      { cause: error },
    );
  });
  const bytesMax = connection.info?.max_payload;
  if (bytesMax === undefined || bytesMax >= PAYLOAD_BYTES_MAX) return connection;
  await connection.close();
  throw new Refused(
    `the NATS server takes messages of at most ${bytesMax} bytes; Circlet needs max_payload: ${PAYLOAD_BYTES_MAX} or more`,
  );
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

/** A server speaks first. The client would keep the socket to one that hangs, and one more for each time it was dialled. */
async function greeted(server: string, withinMs: number): Promise<void> {
  const socket = createConnection(placeOf(server));
  try {
    await once(socket, 'data', { signal: AbortSignal.timeout(withinMs) });
  } catch (error) {
    if (!(error instanceof Error) || error.name !== 'AbortError') throw error;
    const { host, port } = placeOf(server);
    throw new Error(`${host}:${port} sent no greeting within ${withinMs} ms`, { cause: error });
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
