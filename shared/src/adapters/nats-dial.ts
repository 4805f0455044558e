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

/** The settings for connecting to one of the NATS servers. */
export interface NatsOptions {
  readonly servers: readonly string[];
  readonly cluster: string;
  readonly role: Role;
  readonly name: string;
  readonly credentials?: NatsCredentials | undefined;
  /** Logs why a server cannot be used, and each change of server. */
  readonly log?: (entry: LogEvent) => void;
}

export interface Dialled {
  readonly server: string;
  readonly connection: NatsConnection;
}

export interface DialPolicy {
  /** The addresses to try, in order. Called again for each round. */
  readonly servers: () => readonly string[];
  /** How long a server may take to send its greeting. */
  readonly greetingMs: () => number;
  /** True when no connection is wanted any more. */
  readonly isOver: () => boolean;
  /**
   * Called when a server was reached but its configuration is incompatible. It may throw to end the dialling.
   */
  readonly refused: (error: Error) => void;
  /** Called when every address has failed, before the next round. */
  readonly missed?: () => void;
}

export const DIAL_MS = 2_000;
const NATS_PORT = 4_222;
const RETRY_MS = 100;

/**
 * A silent server is abandoned after this many pings, one a second. Closing the connection loses its queued
 * frames, so this exceeds the default request timeout. With another server available, the process switches
 * much sooner (see `Link`).
 */
const PINGS_UNANSWERED_MAX = 10;

/** A server's configuration is incompatible with this process's. */
class ServerRefused extends Error {
  override name = 'Refused';
}

/** Throws on an invalid server address or an unreadable seed file. */
export function checkOptions({ servers, credentials }: NatsOptions): void {
  if (credentials !== undefined) credentialOptions(credentials);
  if (servers.length === 0) throw new Error('--nats-servers names no server');
  for (const server of servers) parseAddress(server);
}

/**
 * Retries until a server accepts the connection. Returns undefined if the dialling ends first. Each distinct
 * failure is logged once.
 */
export async function dial(options: NatsOptions, policy: DialPolicy): Promise<Dialled | undefined> {
  const logged = new Set<string>();
  for (;;) {
    for (const server of policy.servers()) {
      if (policy.isOver()) return undefined;
      try {
        await awaitGreeting(server, policy.greetingMs());
        const connection = await connectTo(server, options);
        if (!connection.isClosed()) return { server, connection };
      } catch (error) {
        if (error instanceof ServerRefused) policy.refused(error);
        const reason = error instanceof Error ? error.message : String(error);
        if (!logged.has(reason))
          options.log?.({ level: 'warn', event: 'nats_unreachable', fields: { reason } });
        logged.add(reason);
      }
    }
    policy.missed?.();
    await delay(RETRY_MS * (1 + Math.random() / 2));
  }
}

/** Rotates the list to start at a random server, which spreads processes over the servers. */
export function fromRandom(servers: readonly string[]): readonly string[] {
  const first = Math.floor(Math.random() * servers.length);
  return [...servers.slice(first), ...servers.slice(0, first)];
}

/**
 * Connects with the NATS client's own reconnection off. That schedules attempts by the wall clock, so it
 * waits an hour if the clock is set back by one, and it can reconnect after being closed, creating a second
 * connection.
 */
async function connectTo(server: string, { role, name, credentials }: NatsOptions): Promise<NatsConnection> {
  const connection = await connect({
    servers: server,
    // With several addresses for one name, the client would try the next one even after it has been closed.
    resolve: false,
    name: `circlet ${role} ${name}`,
    reconnect: false,
    pingInterval: 1_000,
    maxPingOut: PINGS_UNANSWERED_MAX,
    timeout: DIAL_MS,
    noAsyncTraces: true,
    ...(credentials === undefined ? {} : credentialOptions(credentials)),
  }).catch((error: unknown) => {
    if (!(error instanceof errors.AuthorizationError)) throw error;
    const { host, port } = parseAddress(server);
    const advice =
      credentials === undefined
        ? 'it needs credentials, and --nats-nkey-file (CIRCLET_NATS_NKEY_FILE) is not set'
        : `--nats-nkey-file (CIRCLET_NATS_NKEY_FILE) must hold the seed of its ${role} user`;
    throw new ServerRefused(
      `the NATS server ${host}:${port} refused this pod (${error.message}): ${advice}. Check --nats-servers too`,
      { cause: error },
    );
  });
  const bytesMax = connection.info?.max_payload;
  if (bytesMax === undefined || bytesMax >= PAYLOAD_BYTES_MAX) return connection;
  await connection.close();
  throw new ServerRefused(
    `the NATS server takes messages of at most ${bytesMax} bytes; Circlet needs max_payload: ${PAYLOAD_BYTES_MAX} or more`,
  );
}

/**
 * Returns the credential options. Files are re-read on each connection, so a rotated Secret applies to the
 * next one.
 */
function credentialOptions({ nkeyFile, caFile, certFile, keyFile }: NatsCredentials): ConnectionOptions {
  const seed = () => new TextEncoder().encode(readFileSync(nkeyFile, 'utf8').trim());
  // Read it once now, so that an unreadable file fails at startup instead of at the first connection.
  seed();
  const files = { caFile, certFile, keyFile };
  const given = Object.entries(files).filter(([, file]) => file !== undefined);
  return {
    authenticator: nkeyAuthenticator(seed),
    ...(given.length === 0 ? {} : { tls: Object.fromEntries(given) }),
  };
}

/**
 * Waits for the server's greeting on a throwaway socket. The NATS client would leak one socket per attempt on
 * a hung server.
 */
async function awaitGreeting(server: string, withinMs: number): Promise<void> {
  const socket = createConnection(parseAddress(server));
  try {
    await once(socket, 'data', { signal: AbortSignal.timeout(withinMs) });
  } catch (error) {
    if (!(error instanceof Error) || error.name !== 'AbortError') throw error;
    const { host, port } = parseAddress(server);
    throw new Error(`${host}:${port} sent no greeting within ${withinMs} ms`, { cause: error });
  } finally {
    socket.destroy();
  }
}

/** Parses a server address, or throws. */
function parseAddress(server: string): { readonly host: string; readonly port: number } {
  const url = server.includes('://') ? server : `nats://${server}`;
  const { hostname, port, protocol } = URL.canParse(url) ? new URL(url) : {};
  if (hostname === undefined || (protocol !== 'nats:' && protocol !== 'tls:'))
    throw new Error(`"${server}" is not a NATS server address: use HOST:PORT or nats://HOST:PORT`);
  return { host: hostname.replace(/^\[(.*)\]$/, '$1'), port: Number(port) || NATS_PORT };
}
