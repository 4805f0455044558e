import type { Tracer } from '@circlet/otel/traces/tracing.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { CredentialExpiry } from '@circlet/shared/io/certificate-expiry.ts';
import type { Authenticator } from '../auth/authenticator.ts';
import type { Admission } from '../core/admission/admission.ts';
import type { ReconcilerPort } from '../service/buckets/reconcile.ts';
import type { HttpLimits } from '../service/limits.ts';
import type { CoordinatorPort, DiagnosticsPort } from '../service/port.ts';
import type { RefusedClients } from '../telemetry/refused-clients.ts';
import type { RequestMetrics } from '../telemetry/request-metrics.ts';
import type { TracePolicy } from '../telemetry/trace-policy.ts';
import type { AuditLog } from './audit-log.ts';
import type { Pages } from './hono-env.ts';

/**
 * The dependencies of the public API. All are injected, so tests can call the app without a socket and with
 * their own clock.
 */
export interface AppOptions {
  readonly port: CoordinatorPort;
  /** If undefined, the app lists no events and no processes. */
  readonly diagnostics?: DiagnosticsPort;
  /** The key of the ETag hash, the same on every coordinator of the cluster. */
  readonly clusterKey: SipKey;
  readonly contextKeys: ReadonlyMap<string, SipKey>;
  readonly signWith: string;
  readonly wallClockMs: () => number;
  readonly monotonicMs: () => number;
  readonly randomBytes: (n: number) => Uint8Array;
  /**
   * Whether the pod is shutting down. It then reports not ready, and asks clients to close their connections.
   */
  readonly draining: () => boolean;
  /** Aborted when the server stops listening, which ends all streams and waits. */
  readonly closing?: AbortSignal | undefined;
  readonly log: (event: LogEvent) => void;
  readonly limits?: Partial<HttpLimits>;
  /** The pod's own, so that handlers and operations count against the same limits. */
  readonly admission?: Admission;
  /** Modules that merge siblings, in addition to the built-in `siblings` and `lww`. Default: none. */
  readonly reconcilers?: ReconcilerPort;
  /** If undefined, requests need no credentials and have all rights. */
  readonly authenticator?:
    | (Pick<Authenticator, 'authenticate'> & { readonly fileSha256?: string | undefined })
    | undefined;
  /** When the tokens and certificates expire. */
  readonly expiries?: (() => readonly CredentialExpiry[]) | undefined;
  /** Origins of web pages that may call the API. Default: none. */
  readonly corsOrigins?: readonly string[] | undefined;
  /** Undefined if tracing is off. */
  readonly tracer?: Tracer | undefined;
  readonly tracePolicy?: Partial<TracePolicy> | undefined;
  /** It has real timers, so simulations leave it out. */
  readonly audit?: AuditLog | undefined;
  readonly metrics?: RequestMetrics | undefined;
  readonly clients?: RefusedClients | undefined;
  /** Adds routes beside the API, such as the console's. They need no credentials and get no rights from them, and no metric or trace shows them. */
  readonly addPages?: ((app: Pages) => void) | undefined;
}
