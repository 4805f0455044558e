import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { listen } from './listen.ts';
import type { Telemetry } from './metrics/telemetry.ts';
import { Pipelines } from './pipelines.ts';

/** The result of a health probe. */
export interface HealthReport {
  /** For each check, `ok` or a description of what is wrong. The probe passes only if all are `ok`. */
  readonly checks: Readonly<Record<string, string>>;
  /** The progress of a storage node that is leaving the cluster. It keeps serving meanwhile. */
  readonly draining?: string;
  /** On a coordinator: the members to which it cannot send requests. It serves without them. */
  readonly unusable?: readonly string[];
  /** For a strict probe of a storage node: every member, as this node sees it. */
  readonly members?: readonly MemberHealth[];
}

export interface MemberHealth {
  readonly name: string;
  /** Its state in the topology, such as `refilling`. */
  readonly state: string;
  readonly status: 'alive' | 'suspect' | 'down';
  /** This node is still sending it writes that it has missed. */
  readonly isCatchingUp?: true;
}

/** Asks `/healthz/ready` for stricter checks. */
export const STRICT_PROBE = { 'circlet-probe': 'strict' } as const;

export interface Health {
  /** Reports whether the process has opened what it needs to start. */
  startup(): HealthReport;
  /** Reports whether the process responds at all. Never depends on the bus or on other pods. */
  live(): HealthReport;
  /** Reports whether the pod should receive work now. */
  ready(isStrict: boolean): HealthReport;
}

export const OK = 'ok';

export function isHealthy({ checks }: HealthReport): boolean {
  return Object.values(checks).every((check) => check === OK);
}

/** Far more than probes and scrapers need, since a probe that finds no room gets the pod restarted. */
const CONNECTIONS_MAX = 4_096;
/** Frees the connection of a client that does not read its response. */
const SILENCE_MS_MAX = 60_000;

export interface HealthServer {
  readonly port: number;
  close(): void;
}

/**
 * Serves health probes and Prometheus metrics on a separate port, so that they still work when the public
 * listener is saturated. `refusalOf` returns why a Host may not read the metrics; probes pass under any Host.
 */
export async function serveHealth(
  health: Health,
  telemetry: Telemetry,
  host: string,
  port: number,
  refusalOf: (hostHeader: string | undefined) => string | undefined = () => undefined,
): Promise<HealthServer> {
  const reports: Readonly<Record<string, (isStrict: boolean) => HealthReport>> = {
    '/healthz/startup': () => health.startup(),
    '/healthz/live': () => health.live(),
    '/healthz/ready': (isStrict) => health.ready(isStrict),
  };
  const serve: RequestListener = (request, response) => {
    const report = reports[request.url ?? '']?.(request.headers['circlet-probe'] === 'strict');
    const refusal = refusalOf(request.headers.host);
    if (report !== undefined) {
      const healthy = isHealthy(report);
      response.writeHead(healthy ? 200 : 503, {
        'content-type': 'application/json',
        'cache-control': 'no-store',
      });
      response.end(JSON.stringify({ status: healthy ? OK : 'failing', ...report }));
    } else if (refusal !== undefined) {
      response.writeHead(403, { 'content-type': 'text/plain' }).end(`${refusal}\n`);
    } else if (request.url === '/metrics') {
      const respond = (status: number, text: string) => {
        response.writeHead(status, { 'content-type': 'text/plain; version=0.0.4' });
        response.end(text);
      };
      telemetry.prometheus().then(
        (text) => respond(200, text),
        // A failed scrape must not crash the pod.
        (error: unknown) => respond(500, `${String(error)}\n`),
      );
    } else {
      response.writeHead(404).end();
    }
  };
  // Node would refuse a missing Host or an unknown `Expect` itself, and those requests would wait without a bound.
  const { add } = new Pipelines({ serve });
  const server = createServer({ requireHostHeader: false }, add).on('checkExpectation', add);
  server.maxConnections = CONNECTIONS_MAX;
  server.timeout = SILENCE_MS_MAX;
  server.headersTimeout = 5_000;
  server.requestTimeout = 5_000;
  await listen(server, { host, port });
  return {
    port: (server.address() as AddressInfo).port,
    close: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}
