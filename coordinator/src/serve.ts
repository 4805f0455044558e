import { newTraceId } from '@circlet/otel/traces/span.ts';
import type { Secrets } from '@circlet/shared/adapters/secrets.ts';
import { processTracer } from '@circlet/otel/traces/tracing.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { Gate } from './auth/authenticator.ts';
import type { Reconcilers } from './service/buckets/reconcile.ts';
import { createAdminApp } from './http/admin-app.ts';
import { createApp } from './http/app.ts';
import { Health } from './http/cluster/health.ts';
import { randomBytes } from './node/builtins.ts';
import { serveHttp, type Tls } from './node/server.ts';
import { TRACE_HEADER } from './http/parse/trace-id.ts';
import type { CoordinatorPod } from './pod.ts';

/** A coordinator pod's HTTP API on a port: the same for a process of its own and for a cluster in one process. */
export interface ApiOptions {
  readonly pod: CoordinatorPod;
  readonly secrets: Secrets;
  readonly host: string;
  /** 0 for any free one. */
  readonly port: number;
  readonly connectionsMax: number;
  readonly reconcilers: Reconcilers;
  readonly notice: (notice: LogEvent) => void;
  /** Undefined: anybody may do anything. */
  readonly gate?: Gate | undefined;
  readonly tls?: Tls | undefined;
  /** Origins of web pages that may call the API. Default none. */
  readonly corsOrigins?: readonly string[] | undefined;
  /** Pages in HTML beside the API, by path: of a cluster on somebody's own machine. */
  readonly pages?: Readonly<Record<string, () => string>> | undefined;
}

export interface Api {
  readonly port: number;
  readonly health: Health;
  /** Not ready at once; then takes no new connection and lets requests finish for `graceMs`. */
  close(graceMs: number): Promise<void>;
}

export async function serveApi({
  pod,
  secrets,
  host,
  port,
  connectionsMax,
  reconcilers,
  notice,
  gate,
  tls,
  corsOrigins,
  pages = {},
}: ApiOptions): Promise<Api> {
  let isDraining = false;
  const draining = () => isDraining;
  const app = createApp({
    port: pod,
    clusterKey: secrets.clusterKey,
    contextKeys: secrets.contextKeys,
    signWith: secrets.signWith,
    wallClockMs: () => Date.now(),
    monotonicMs: () => performance.now(),
    randomBytes,
    draining,
    log: notice,
    reconcilers,
    tracer: processTracer(),
    figures: pod.figures,
    responses: pod.responses,
    gate,
    corsOrigins,
  });
  for (const [path, page] of Object.entries(pages))
    app.get(path, (c) => c.html(page(), 200, { ...PAGE_GUARDS, [TRACE_HEADER]: newTraceId() }));
  const bounds = { connectionsMax };
  const server = await serveHttp(app, { host, port, log: notice, bounds, tls, requests: pod.requests });
  return {
    port: server.port,
    health: new Health(pod.cluster, draining),
    close: (graceMs) => {
      isDraining = true;
      return server.close(graceMs);
    },
  };
}

/** Nothing on them is anybody else's, and nothing runs. */
const PAGE_GUARDS = {
  'Cache-Control': 'no-store',
  'Content-Security-Policy': "default-src 'none'; style-src 'unsafe-inline'",
};

/** Few operators, each with one connection or two; whoever opens more has lost track of them. */
const ADMIN_CONNECTIONS_MAX = 32;

export interface Admin {
  readonly port: number;
  close(graceMs: number): Promise<void>;
}

/** Membership changes, on a port of their own. */
export async function serveAdmin({
  pod,
  host,
  port,
  notice,
  gate,
  tls,
}: Pick<ApiOptions, 'pod' | 'host' | 'port' | 'notice' | 'gate' | 'tls'>): Promise<Admin> {
  let isDraining = false;
  const app = createAdminApp({ port: pod, draining: () => isDraining, log: notice, gate });
  const bounds = { connectionsMax: ADMIN_CONNECTIONS_MAX };
  const server = await serveHttp(app, { host, port, log: notice, bounds, tls });
  return {
    port: server.port,
    close: (graceMs) => {
      isDraining = true;
      return server.close(graceMs);
    },
  };
}
