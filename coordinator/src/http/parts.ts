import { assert } from '@circlet/shared/assert.ts';
import { latin1 } from '@circlet/shared/codec/bytes.ts';
import { VALUE_BYTES_MAX } from '@circlet/shared/protocol/limits.ts';
import { Admission } from '../core/admission/admission.ts';
import { WriteNumbers } from '../core/write/write-numbers.ts';
import { AtomicService } from '../service/atomic-service.ts';
import { Buckets } from '../service/buckets/buckets.ts';
import { NO_RECONCILERS, type ReconcilerPort } from '../service/buckets/reconcile.ts';
import { WallClock } from '../service/buckets/wall-clock.ts';
import { ContextTokens } from '../service/context-token.ts';
import { DEFAULT_HTTP_LIMITS, type HttpLimits } from '../service/limits.ts';
import { ObjectService } from '../service/object-service.ts';
import type { ObjectServiceOptions } from '../service/objects/contract.ts';
import { TransactionService } from '../service/transactions/service.ts';
import { LatencyHistory } from '../telemetry/latency-history.ts';
import { RecentFailures } from '../telemetry/recent-failures.ts';
import { RecentLoad } from '../telemetry/recent-load.ts';
import { WatchMetrics } from '../telemetry/watch-metrics.ts';
import type { AppOptions } from './app-options.ts';
import { KeyListHandler } from './kv/keys.ts';
import { ProblemReporter } from './problem-reporter.ts';
import { OpenWatches } from './watch/open-watches.ts';

/** The application's options, and the services that its resources and middleware share. */
export interface Parts extends AppOptions {
  readonly limits: HttpLimits;
  readonly admission: Admission;
  readonly reconcilers: ReconcilerPort;
  readonly reporter: ProblemReporter;
  readonly replicas: () => number;
  readonly clock: WallClock;
  readonly buckets: Buckets;
  readonly service: ObjectService;
  readonly atomicService: AtomicService;
  readonly transactionService: TransactionService;
  readonly keys: KeyListHandler;
  readonly watchMetrics: WatchMetrics;
  readonly watches: OpenWatches;
  /** Waiters for locks are counted apart, so that they and watches cannot keep each other out. */
  readonly lockWaits: OpenWatches;
  readonly recent: LatencyHistory;
  readonly failures: RecentFailures;
  readonly load: RecentLoad;
}

export function partsOf(options: AppOptions): Parts {
  const {
    port,
    randomBytes,
    monotonicMs,
    reconcilers = NO_RECONCILERS,
    admission = new Admission(),
  } = options;
  const limits = { ...DEFAULT_HTTP_LIMITS, ...options.limits };
  assert(limits.valueBytes <= VALUE_BYTES_MAX, 'a value fits a frame');
  const reporter = new ProblemReporter(options);
  const replicas = (): number => port.cluster.replicas;
  const clock = new WallClock({ ...options, view: port.cluster });
  const nowMs = (): number | undefined => clock.nowMs;
  const requests: ObjectServiceOptions = {
    port,
    etagKey: options.clusterKey,
    tokens: new ContextTokens({ ...options, clusterId: port.cluster.clusterId }),
    writeNumbers: new WriteNumbers((bytes) => latin1(randomBytes(bytes))),
    nowMs,
    monotonicMs,
    alarm: (event, error) => reporter.alarm(event, error),
  };
  const registry = new ObjectService({ ...requests, isForRegistry: true });
  const atomicService = new AtomicService(requests);
  const watchMetrics = options.metrics?.watches ?? new WatchMetrics();
  const watching = { ...options, watchesMax: limits.watches, metrics: watchMetrics, nowMs };
  return {
    ...options,
    limits,
    admission,
    reconcilers,
    reporter,
    replicas,
    clock,
    buckets: new Buckets({ ...options, service: registry, replicas, reconcilers, nowMs }),
    service: new ObjectService(requests),
    atomicService,
    transactionService: new TransactionService({ ...requests, atomic: atomicService }),
    keys: new KeyListHandler({ ...options, admission, replicas, nowMs }),
    watchMetrics,
    watches: new OpenWatches(watching),
    lockWaits: new OpenWatches(watching),
    recent: new LatencyHistory(options.wallClockMs),
    failures: new RecentFailures(options),
    load: new RecentLoad(options),
  };
}
