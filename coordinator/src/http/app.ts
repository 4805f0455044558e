import type { CredentialExpiry } from '@circlet/shared/io/certificate-expiry.ts';
import { ATOMIC_PREFIX, LOCKS_PREFIX } from '@circlet/shared/api/codes.ts';
import { assert } from '@circlet/shared/assert.ts';
import type { Tracer } from '@circlet/otel/traces/tracing.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { REPLICAS_MAX, VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { Authenticator } from '../auth/authenticator.ts';
import { type BucketReader, Buckets } from '../service/buckets/buckets.ts';
import { NO_RECONCILERS, type ReconcilerPort } from '../service/buckets/reconcile.ts';
import { UsageReader } from '../service/buckets/usage.ts';
import { WallClock } from '../service/buckets/wall-clock.ts';
import { WriteNumbers } from '../core/write/write-numbers.ts';
import { LatencyHistory } from '../telemetry/latency-history.ts';
import type { OperationName, RequestMetrics } from '../telemetry/request-metrics.ts';
import { WatchMetrics } from '../telemetry/watch-metrics.ts';
import { AtomicService } from '../service/atomic-service.ts';
import { atomicKeySpace } from './atomic/atomic-key-space.ts';
import { AtomicHandler } from './atomic/atomic.ts';
import { BatchHandler } from './kv/batch.ts';
import { BucketPropertiesHandler } from './kv/bucket-properties.ts';
import { usageReply } from './kv/usage.ts';
import { Admission } from '../core/admission/admission.ts';
import { ClusterHandler } from './cluster/cluster.ts';
import { eventsReply, processesReply } from './cluster/diagnostics.ts';
import { TrafficHandler } from './cluster/traffic.ts';
import { ContextTokens } from '../service/context-token.ts';
import { Cors } from './cors.ts';
import { refuseForeignPage } from './foreign-pages.ts';
import { Health, healthReply } from './cluster/health.ts';
import { type KeySpace, objectKeySpace } from './kv/key-space.ts';
import { KeyListHandler } from './kv/keys.ts';
import { getHolder } from './locks/holder.ts';
import { LockHandler } from './locks/locks.ts';
import { isBucketPath } from './parse/key-path.ts';
import { DEFAULT_HTTP_LIMITS, type HttpLimits } from '../service/limits.ts';
import { type App, type Handler, mount, type ResponseObserver } from './mount.ts';
import { ObjectService } from '../service/object-service.ts';
import type { ObjectServiceOptions } from '../service/objects/contract.ts';
import { ObjectHandler } from './kv/objects.ts';
import type { OpenApi } from './openapi/openapi.ts';
import type { CoordinatorPort, DiagnosticsPort } from '../service/port.ts';
import { ProblemReporter } from './problem-reporter.ts';
import { uncachedReply } from './reply.ts';
import { OBJECTS_PREFIX, type RouteId, ROUTES } from './routes.ts';
import { TransactionService } from '../service/transactions/service.ts';
import { TransactionHandler } from './transactions/transactions.ts';
import { BlockedStreams } from './watch/blocked-streams.ts';
import { ChangeEvents } from './watch/change-events.ts';
import { OpenWatches } from './watch/open-watches.ts';
import { StreamHandler } from './watch/stream.ts';
import { withWait } from './watch/wait.ts';
import { RecentFailures } from '../telemetry/recent-failures.ts';
import { RecentLoad } from '../telemetry/recent-load.ts';
import type { RefusedClients } from '../telemetry/refused-clients.ts';
import type { TracePolicy } from '../telemetry/trace-policy.ts';
import type { AuditLog } from './audit-log.ts';
import { ServerSpans } from './server-spans.ts';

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
  readonly authenticator?: Pick<Authenticator, 'authenticate'> | undefined;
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
}

/**
 * Builds the public HTTP API. A PUT passes through:
 *
 *    mount.ts                     routing, tracing, authentication, error responses
 *    kv/objects.ts                validation of the key, query, headers and body
 *    service/object-service.ts    the write's kind and id, and the context token
 *    service/port.ts              the state machine, which contacts the replicas
 *
 * For an atomic key, atomic/atomic.ts and service/atomic-service.ts take the two middle places.
 */
export function createApp(options: AppOptions): App & { readonly buckets: BucketReader } {
  const reporter = new ProblemReporter(options);
  const limits = { ...DEFAULT_HTTP_LIMITS, ...options.limits };
  assert(limits.valueBytes <= VALUE_BYTES_MAX, 'a value fits a frame');
  const { corsOrigins = [] } = options;
  const admission = options.admission ?? new Admission();
  const recent = new LatencyHistory(options.wallClockMs);
  const failures = new RecentFailures(options);
  const load = new RecentLoad(options);
  const { handlers, buckets } = handlersOf(
    { ...options, admission, recent, failures, load },
    limits,
    reporter,
  );
  const app = mount({
    routes: ROUTES,
    handlers,
    admission,
    reporter,
    draining: options.draining,
    spans: options.tracer && new ServerSpans(options.tracer, options.tracePolicy),
    audit: options.audit,
    clients: options.clients,
    load,
    authenticator: options.authenticator,
    cors: corsOrigins.length === 0 ? undefined : new Cors(corsOrigins),
    observer: options.metrics && metricsObserver(options.metrics, recent, failures, options.monotonicMs),
  });
  return Object.assign(app, { buckets });
}

function handlersOf(
  options: AppOptions & {
    readonly admission: Admission;
    readonly recent: LatencyHistory;
    readonly failures: RecentFailures;
    readonly load: RecentLoad;
  },
  limits: HttpLimits,
  reporter: ProblemReporter,
): { readonly handlers: Record<RouteId, Handler>; readonly buckets: BucketReader } {
  const { port, clusterKey, randomBytes } = options;
  const replicas = () => port.cluster.replicas;
  const clock = new WallClock({ ...options, view: port.cluster });
  const requestOptions: ObjectServiceOptions = {
    port,
    etagKey: clusterKey,
    tokens: new ContextTokens({ ...options, clusterId: port.cluster.clusterId }),
    writeNumbers: new WriteNumbers((bytes) => latin1(randomBytes(bytes))),
    nowMs: () => clock.nowMs,
    monotonicMs: options.monotonicMs,
    alarm: (event, error) => reporter.alarm(event, error),
  };
  const service = new ObjectService(requestOptions);
  const reconcilers = options.reconcilers ?? NO_RECONCILERS;
  const registryService = new ObjectService({ ...requestOptions, isForRegistry: true });
  const buckets = new Buckets({
    ...options,
    service: registryService,
    replicas,
    reconcilers,
    nowMs: () => clock.nowMs,
  });
  const properties = new BucketPropertiesHandler({
    buckets,
    reconcilers,
    limits,
    replicas: () => Math.min(replicas(), port.cluster.ring?.resize?.replicas ?? REPLICAS_MAX),
  });
  const objects = new ObjectHandler({ service, buckets, clock, limits, replicas, randomBytes });
  const atomicService = new AtomicService(requestOptions);
  const batch = new BatchHandler({
    service,
    atomicService,
    buckets,
    clock,
    limits,
    replicas,
    monotonicMs: options.monotonicMs,
    admission: options.admission,
    problemBodies: (request, problems) => reporter.batch(request, problems),
  });
  const usage = new UsageReader(port);
  const cluster = new ClusterHandler(port.cluster, limits.valueBytes);
  const traffic = new TrafficHandler(options);
  let openapi: OpenApi | undefined;
  const keys = new KeyListHandler({ ...options, replicas, nowMs: () => clock.nowMs });
  const metrics = options.metrics?.watches ?? new WatchMetrics();
  const watchOptions = {
    port,
    watchesMax: limits.watches,
    monotonicMs: options.monotonicMs,
    metrics,
    nowMs: () => clock.nowMs,
    authenticator: options.authenticator,
    closing: options.closing,
  };
  const watches = new OpenWatches(watchOptions);
  const waits = { watches, monotonicMs: options.monotonicMs };
  const getObject = withWait(waits, OBJECTS_PREFIX, (request, seen) => objects.get(request, seen));
  const get = getOrList(keys, objectKeySpace(service, buckets), getObject);
  const atomic = new AtomicHandler({
    service: atomicService,
    buckets,
    limits,
    monotonicMs: options.monotonicMs,
  });
  const getAtomic = getOrList(
    keys,
    atomicKeySpace(atomicService),
    withWait(waits, ATOMIC_PREFIX, (request) => atomic.get(request)),
  );
  const transactions = new TransactionHandler({
    service: new TransactionService({ ...requestOptions, atomic: atomicService }),
    buckets,
    limits,
    admission: options.admission,
  });
  const changes = new ChangeEvents({ service, atomicService, buckets });
  const blocked = new BlockedStreams(limits, () => watches.isClosing);
  const streams = new StreamHandler({ watches, changes, metrics, reporter, blocked });
  // Waiters for locks are counted apart, so that they and watches cannot keep each other out.
  const lockWaits = new OpenWatches(watchOptions);
  const locks = new LockHandler({ port, watches: lockWaits, randomBytes: options.randomBytes });
  const handlers: Record<RouteId, Handler> = {
    getObject: get,
    listKeys: get,
    headObject: getObject,
    putObject: (request) => objects.put(request),
    deleteObject: (request) => objects.delete(request),
    touchObject: (request) => objects.touch(request),
    batch: (request) => batch.post(request),
    getAtomic,
    listAtomicKeys: getAtomic,
    headAtomic: getAtomic,
    putAtomic: (request) => atomic.put(request),
    patchAtomic: (request) => atomic.patch(request),
    deleteAtomic: (request) => atomic.delete(request),
    touchAtomic: (request) => atomic.touch(request),
    transaction: (request) => transactions.commit(request),
    snapshot: (request) => transactions.snapshot(request),
    getLockHolder: withWait(waits, LOCKS_PREFIX, (request) => getHolder(atomicService, request)),
    acquireLock: (request) => {
      refuseForeignPage(request, options.corsOrigins);
      return locks.acquire(request);
    },
    renewLock: (request) => locks.renew(request),
    releaseLock: (request) => locks.release(request),
    watchObjects: (request) => streams.get(request, 'watchObjects'),
    watchAtomic: (request) => streams.get(request, 'watchAtomic'),
    buckets: (request) => properties.list(request),
    getBucket: (request) => properties.get(request),
    putBucket: (request) => properties.put(request),
    patchBucket: (request) => properties.patch(request),
    usage: (request) => usageReply(usage, request),
    cluster: ({ principal }) =>
      principal.isOperator
        ? cluster.summary(options.expiries?.(), options.diagnostics?.events)
        : cluster.summary(),
    nodes: (request) => cluster.nodes(request),
    ring: (request) => cluster.ring(request),
    locate: (request) => cluster.locate(request),
    change: (request) => cluster.change(request),
    events: (request) => eventsReply(options.diagnostics, request),
    processes: (request) => processesReply(options.diagnostics, request),
    traffic: (request) => traffic.get(request),
    access: ({ principal: { name, grants } }) => uncachedReply(200, { name, grants }),
    ...healthHandlers(new Health(port.cluster, options.draining)),
    // Loaded on first use, because it builds the schemas of all responses, which no other route needs.
    openapi: async () =>
      (openapi ??= new (await import('./openapi/openapi.ts')).OpenApi(port.cluster)).document(),
  };
  return { handlers, buckets };
}

/** One pattern matches both routes. A path with a key reads it, and a path without one lists the bucket. */
function getOrList(keys: KeyListHandler, space: KeySpace, get: Handler): Handler {
  return (request) => (isBucketPath(request.path, space.prefix) ? keys.get(request, space) : get(request));
}

function healthHandlers(health: Health): Pick<Record<RouteId, Handler>, 'startup' | 'live' | 'ready'> {
  return {
    startup: () => healthReply(health.startup()),
    live: () => healthReply(health.live()),
    ready: () => healthReply(health.ready()),
  };
}

const OPERATIONS: Partial<Record<RouteId, OperationName>> = {
  getObject: 'get',
  putObject: 'put',
  deleteObject: 'delete',
  touchObject: 'touch',
  listKeys: 'list',
  batch: 'batch',
  getAtomic: 'atomic_get',
  putAtomic: 'atomic_put',
  patchAtomic: 'atomic_patch',
  deleteAtomic: 'atomic_delete',
  touchAtomic: 'atomic_touch',
  listAtomicKeys: 'atomic_list',
  transaction: 'transaction',
  snapshot: 'snapshot',
  getLockHolder: 'atomic_get',
  acquireLock: 'lock',
  renewLock: 'lock',
  releaseLock: 'lock',
};

function metricsObserver(
  metrics: RequestMetrics,
  recent: LatencyHistory,
  failures: RecentFailures,
  monotonicMs: () => number,
): ResponseObserver {
  return {
    nowMs: monotonicMs,
    failed: ({ id, path }, failure, traceId) => {
      // The other routes are those that the console and `circlet status` poll.
      if (id in OPERATIONS || path.includes('{bucket}')) failures.record(failure, traceId);
    },
    served: (route, status, ms) => {
      const operation = OPERATIONS[route as RouteId];
      metrics.recordDuration(operation ?? 'other', status, ms / 1000);
      if (operation !== undefined) recent.record(operation, status, ms / 1000);
    },
  };
}
