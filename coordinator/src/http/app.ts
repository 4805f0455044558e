import { assert } from '@circlet/shared/assert.ts';
import type { Tracer } from '@circlet/otel/traces/tracing.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import type { LogEvent } from '@circlet/shared/host/machine.ts';
import type { SipKey } from '@circlet/shared/hash/siphash.ts';
import { VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import type { Gate } from '../auth/authenticator.ts';
import { Buckets } from '../service/buckets/buckets.ts';
import { NO_RECONCILERS, type Reconcilers } from '../service/buckets/reconcile.ts';
import { WallClock } from '../service/buckets/wall-clock.ts';
import { WriteNumbers } from '../core/write/write-numbers.ts';
import type { OperationName, RequestMetrics } from '../telemetry/request-metrics.ts';
import { Batch } from './kv/batch.ts';
import { BucketProperties } from './kv/bucket-properties.ts';
import { ByteBudget } from '../service/byte-budget.ts';
import { Cluster } from './cluster/cluster.ts';
import { ContextTokens } from '../service/context-token.ts';
import { Cors } from './cors.ts';
import { Health, healthReply } from './cluster/health.ts';
import { isOfBucket, Keys } from './kv/keys.ts';
import { DEFAULT_HTTP_LIMITS, type HttpLimits } from '../service/limits.ts';
import { type App, type Handler, mount, type Watch } from './mount.ts';
import { ObjectRequests, type ObjectRequestsOptions } from '../service/object-requests.ts';
import { Objects } from './kv/objects.ts';
import type { OpenApi } from './openapi/openapi.ts';
import type { CoordinatorPort } from '../service/port.ts';
import { ProblemReporter } from './problem-reporter.ts';
import { BodyReader } from './parse/request-body.ts';
import { type RouteId, ROUTES } from './routes.ts';
import { UnsentResponses } from './unsent.ts';

/**
 * The HTTP surface as one function from Request to Response. Everything that it needs from outside is handed in, so tests
 * call it without a socket and with a clock of their own.
 */
export interface AppOptions {
  readonly port: CoordinatorPort;
  /** Keys the etags: the same on every coordinator of the cluster. */
  readonly clusterKey: SipKey;
  readonly contextKeys: ReadonlyMap<string, SipKey>;
  readonly signWith: string;
  readonly wallClockMs: () => number;
  readonly monotonicMs: () => number;
  readonly randomBytes: (n: number) => Uint8Array;
  /** Whether the pod is shutting down: it is not ready, and asks clients to close their connections. */
  readonly draining: () => boolean;
  readonly log: (notice: LogEvent) => void;
  readonly limits?: Partial<HttpLimits>;
  /** Of responses that are being built or sent. Default: no limit. */
  readonly responses?: ByteBudget;
  /** Modules that merge concurrent values, beside `siblings` and `lww`. Default none. */
  readonly reconcilers?: Reconcilers;
  /** Undefined: anybody may do anything. */
  readonly gate?: Pick<Gate, 'admit'> | undefined;
  /** Origins of web pages that may call the API. Default none. */
  readonly corsOrigins?: readonly string[] | undefined;
  /** Undefined when this process traces nothing. */
  readonly tracer?: Tracer | undefined;
  readonly figures?: RequestMetrics | undefined;
}

export function createApp(options: AppOptions): App {
  const reporter = new ProblemReporter(options);
  const limits = { ...DEFAULT_HTTP_LIMITS, ...options.limits };
  assert(limits.valueBytes <= VALUE_BYTES_MAX, 'a value fits a frame');
  const { corsOrigins = [] } = options;
  const responses = options.responses ?? new ByteBudget(Number.POSITIVE_INFINITY);
  return mount({
    routes: ROUTES,
    handlers: handlersOf({ ...options, responses }, limits, reporter),
    unsent: new UnsentResponses(responses),
    intake: new BodyReader(limits.bodyBytesInFlight),
    reporter,
    draining: options.draining,
    tracer: options.tracer,
    gate: options.gate,
    cors: corsOrigins.length === 0 ? undefined : new Cors(corsOrigins),
    watch: options.figures && servedInto(options.figures, options.monotonicMs),
  });
}

function handlersOf(
  options: AppOptions & { readonly responses: ByteBudget },
  limits: HttpLimits,
  reporter: ProblemReporter,
): Record<RouteId, Handler> {
  const { port, clusterKey, randomBytes } = options;
  const replicas = () => port.cluster.replicas;
  const clock = new WallClock({ ...options, view: port.cluster });
  const requestOptions: ObjectRequestsOptions = {
    port,
    etagKey: clusterKey,
    tokens: new ContextTokens({ ...options, clusterId: port.cluster.clusterId }),
    writeNumbers: new WriteNumbers((bytes) => latin1(randomBytes(bytes))),
    nowMs: () => clock.nowMs,
    monotonicMs: options.monotonicMs,
    alarm: (event, error) => reporter.alarm(event, error),
  };
  const requests = new ObjectRequests(requestOptions);
  const reconcilers = options.reconcilers ?? NO_RECONCILERS;
  const ownRequests = new ObjectRequests({ ...requestOptions, isOwn: true });
  const buckets = new Buckets({ ...options, requests: ownRequests, replicas, reconcilers });
  const properties = new BucketProperties({ buckets, reconcilers, limits, replicas });
  const objects = new Objects({ requests, buckets, clock, limits, replicas, randomBytes });
  const batch = new Batch({
    requests,
    buckets,
    clock,
    limits,
    replicas,
    monotonicMs: options.monotonicMs,
    responses: options.responses,
    problemBodies: (call, problems) => reporter.batch(call, problems),
  });
  const cluster = new Cluster(port.cluster, limits.valueBytes);
  let openapi: OpenApi | undefined;
  const keys = new Keys({ ...options, requests, buckets, replicas, nowMs: () => clock.nowMs });
  // One pattern covers both: what stands behind the bucket tells them apart.
  const get: Handler = (call) => (isOfBucket(call.path) ? keys.get(call) : objects.get(call));
  return {
    getObject: get,
    listKeys: get,
    headObject: (call) => objects.get(call),
    putObject: (call) => objects.put(call),
    deleteObject: (call) => objects.delete(call),
    batch: (call) => batch.post(call),
    buckets: (call) => properties.all(call),
    getBucket: (call) => properties.get(call),
    putBucket: (call) => properties.put(call),
    cluster: () => cluster.summary(),
    nodes: (call) => cluster.nodes(call),
    ring: (call) => cluster.ring(call),
    locate: (call) => cluster.locate(call),
    ...healthHandlers(new Health(port.cluster, options.draining)),
    // Loaded on first use: it builds the schemas of all responses, which serving them does not need.
    openapi: async () =>
      (openapi ??= new (await import('./openapi/openapi.ts')).OpenApi(port.cluster)).document(),
  };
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
  listKeys: 'list',
  batch: 'batch',
};

function servedInto(figures: RequestMetrics, monotonicMs: () => number): Watch {
  return {
    nowMs: monotonicMs,
    served: (route, status, ms) =>
      figures.recordDuration(OPERATIONS[route as RouteId] ?? 'other', status, ms / 1000),
  };
}
