import type { LatencyHistory } from '../../telemetry/latency-history.ts';
import type { RecentFailures } from '../../telemetry/recent-failures.ts';
import type { RecentLoad } from '../../telemetry/recent-load.ts';
import type { RefusedClients } from '../../telemetry/refused-clients.ts';
import type { OperationName, RequestMetrics } from '../../telemetry/request-metrics.ts';
import type { Middleware } from '../hono-env.ts';
import { recordLoad } from '../demands.ts';
import { type AnyRoute, type RouteId, ROUTES } from '../routes.ts';
import { failuresOf, finish } from '../served.ts';

export interface MetricsOptions {
  readonly monotonicMs: () => number;
  readonly metrics?: RequestMetrics | undefined;
  readonly clients?: RefusedClients | undefined;
  readonly recent: LatencyHistory;
  readonly failures: RecentFailures;
  readonly load: RecentLoad;
}

/** Records each response for Prometheus, and for the pages and commands that show recent traffic. */
export function metrics(options: MetricsOptions): Middleware {
  const { monotonicMs, clients, recent, failures, load } = options;
  return async (c, next) => {
    const beganMs = monotonicMs();
    await next();
    const served = finish(c);
    const { request, route, status } = served;
    if (route !== undefined && DATA_ROUTES.has(route)) {
      clients?.record(request.exchange.address, status === 401 ? 'token' : 'served');
      recordLoad(load, served, route);
    }
    if (options.metrics === undefined) return;
    const seconds = (monotonicMs() - beganMs - request.waitedMs) / 1000;
    const operation = OPERATIONS[route?.id as RouteId];
    options.metrics.recordDuration(operation ?? 'other', status, seconds);
    if (operation !== undefined) recent.record(operation, status, seconds);
    // The other routes are those that the console and `circlet status` poll.
    if (operation !== undefined || route?.path.includes('{bucket}') === true)
      for (const failure of failuresOf(served))
        failures.record(failure, request.isTraced ? request.traceId : undefined);
  };
}

/** What applications request. An operator who looks at the status is no sign that they are served. */
const DATA_ROUTES = new Set<AnyRoute>(
  ROUTES.filter(({ path }) =>
    /^\/v1\/(?:kv|atomic|touch|batch|transaction|snapshot|locks|watch)\b/.test(path),
  ),
);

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
