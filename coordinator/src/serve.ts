import type { CredentialExpiry } from '@circlet/shared/io/certificate-expiry.ts';
import type { Secrets } from '@circlet/shared/io/secrets.ts';
import { processTracer } from '@circlet/otel/traces/tracing.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { Authenticator } from './auth/authenticator.ts';
import type { ReconcilerPort } from './service/buckets/reconcile.ts';
import { DEFAULT_HTTP_LIMITS } from './service/limits.ts';
import type { BucketReader } from './service/buckets/buckets.ts';
import { createAdminApp } from './http/admin-app.ts';
import { createApp } from './http/app.ts';
import { AuditLog } from './http/audit-log.ts';
import { type ConsoleOptions, consoleRoutes } from './http/console/console.ts';
import type { AppOptions } from './http/app-options.ts';
import { Health } from './http/cluster/health.ts';
import { randomBytes, sleep } from './node/builtins.ts';
import type { Certificate } from './server/certificate.ts';
import { serveHttp } from './server/server.ts';
import type { CoordinatorPod } from './pod.ts';
import type { RefusedClients } from './telemetry/refused-clients.ts';
import type { TracePolicy } from './telemetry/trace-policy.ts';
import { EventRecorder, RECORDER_TICK_MS } from './service/events/recorder.ts';

export interface ApiOptions {
  readonly pod: CoordinatorPod;
  readonly secrets: Secrets;
  readonly host: string;
  /** 0 picks a free port. */
  readonly port: number;
  readonly connectionsMax: number;
  readonly watchesMax?: number | undefined;
  readonly reconcilers: ReconcilerPort;
  readonly log: (event: LogEvent) => void;
  /** Undefined disables authentication. */
  readonly authenticator?: Authenticator | undefined;
  /** When the tokens and certificates expire. */
  readonly expiries?: (() => readonly CredentialExpiry[]) | undefined;
  readonly tls?: Certificate | undefined;
  /** Learns which clients are served, and which are refused. */
  readonly clients?: RefusedClients | undefined;
  /** Origins of web pages that may call the API. None by default. */
  readonly corsOrigins?: readonly string[] | undefined;
  /** Without an authenticator: the Host names to respond to, besides localhost and IP addresses. */
  readonly allowedHosts?: readonly string[] | undefined;
  /** What the web console offers. `false` turns it off. */
  readonly console?: ConsoleOptions | false | undefined;
  readonly tracePolicy?: Partial<TracePolicy> | undefined;
  /** Whether the audit log has every write. */
  readonly auditsWrites?: boolean | undefined;
  /** Adds routes beside the API. Only the local development cluster does. */
  readonly addRoutes?: AppOptions['addPages'];
}

export interface Api {
  readonly port: number;
  readonly health: Health;
  readonly buckets: BucketReader;
  /**
   * Reports not ready at once, and from then on closes each connection after its next response. After `delayMs` it
   * stops accepting connections, closes the idle ones, ends all watches, and gives requests `graceMs` to finish.
   */
  close(graceMs: number, delayMs?: number): Promise<void>;
}

/**
 * Serves a coordinator's HTTP API on a port. The coordinator process and the in-process cluster both use it.
 */
export async function serveApi({
  pod,
  secrets,
  host,
  port,
  connectionsMax,
  watchesMax = DEFAULT_HTTP_LIMITS.watches,
  reconcilers,
  log,
  authenticator,
  expiries,
  tls,
  clients,
  corsOrigins,
  allowedHosts = [],
  console: consoleOptions = {},
  addRoutes,
  tracePolicy,
  auditsWrites,
}: ApiOptions): Promise<Api> {
  let isDraining = false;
  const draining = () => isDraining;
  const closing = new AbortController();
  const app = createApp({
    port: pod,
    diagnostics: pod,
    clusterKey: secrets.clusterKey,
    contextKeys: secrets.contextKeys,
    signWith: secrets.signWith,
    wallClockMs: () => Date.now(),
    monotonicMs: () => performance.now(),
    randomBytes,
    draining,
    closing: closing.signal,
    limits: { watches: watchesMax },
    log,
    reconcilers,
    tracer: processTracer(),
    tracePolicy: {
      namesBuckets: consoleOptions !== false && consoleOptions.localTraces === true,
      ...tracePolicy,
    },
    audit: new AuditLog({ log, auditsWrites }),
    metrics: pod.requestMetrics,
    admission: pod.admission,
    authenticator,
    expiries,
    clients,
    corsOrigins,
    addPages: (pages) => {
      addRoutes?.(pages);
      if (consoleOptions !== false)
        pages.route(
          '/',
          consoleRoutes({ ...consoleOptions, needsToken: authenticator !== undefined, loadFiles, log }),
        );
    },
  });
  const bounds = { connectionsMax };
  const server = await serveHttp(app, {
    host,
    port,
    log,
    bounds,
    tls,
    onRejected: (address) => clients?.record(address, 'handshake'),
    allowedHosts: authenticator === undefined ? allowedHosts : undefined,
  });
  const recorder = new EventRecorder(pod);
  const onError = (error: unknown) =>
    log({ level: 'warn', event: 'events_not_recorded', fields: { reason: String(error) } });
  const recording = setInterval(() => void recorder.tick(Date.now()).catch(onError), RECORDER_TICK_MS);
  return {
    port: server.port,
    health: new Health(pod.cluster, draining),
    buckets: app.buckets,
    close: async (graceMs, delayMs = 0) => {
      isDraining = true;
      if (delayMs > 0) await sleep(delayMs);
      // Only now, because during the delay a client that reconnects may be sent here again.
      closing.abort();
      clearInterval(recording);
      await server.close(graceMs);
      app.flush();
    },
  };
}

/** Imported by the first request for the console, so that it costs nothing at startup. */
const loadFiles = async () => await (await import('@circlet/console/files.ts')).consoleFiles();

/** There are few operators, each with one or two connections. More than this indicates a leak. */
const ADMIN_CONNECTIONS_MAX = 32;

export interface Admin {
  readonly port: number;
  close(graceMs: number): Promise<void>;
}

/** Serves the admin API (topology changes, hints and backups) on its own port. */
export async function serveAdmin({
  pod,
  buckets,
  host,
  port,
  log,
  authenticator,
  tls,
  allowedHosts = [],
}: Pick<ApiOptions, 'pod' | 'host' | 'port' | 'log' | 'authenticator' | 'tls' | 'allowedHosts'> &
  Pick<Api, 'buckets'>): Promise<Admin> {
  let isDraining = false;
  const app = createAdminApp({ port: pod, buckets, draining: () => isDraining, log, authenticator });
  const bounds = { connectionsMax: ADMIN_CONNECTIONS_MAX };
  const server = await serveHttp(app, {
    host,
    port,
    log,
    bounds,
    tls,
    allowedHosts: authenticator === undefined ? allowedHosts : undefined,
  });
  return {
    port: server.port,
    close: async (graceMs) => {
      isDraining = true;
      await server.close(graceMs);
      app.flush();
    },
  };
}
