import type { BucketReader } from '../service/buckets/buckets.ts';
import type { AppOptions } from './app-options.ts';
import { atomicRoutes } from './atomic/routes.ts';
import { baseApp } from './base-app.ts';
import { clusterRoutes, healthRoutes } from './cluster/routes.ts';
import type { App } from './hono-env.ts';
import { batchRoutes, bucketRoutes, objectRoutes } from './kv/routes.ts';
import { lockRoutes } from './locks/routes.ts';
import { audit } from './middleware/audit.ts';
import { authentication } from './middleware/authentication.ts';
import { cors } from './middleware/cors.ts';
import { metrics } from './middleware/metrics.ts';
import { tracing } from './middleware/tracing.ts';
import { openApiRoutes } from './openapi/routes.ts';
import { partsOf } from './parts.ts';
import { ServerSpans } from './server-spans.ts';
import { leanHandler } from './stock-middleware.ts';
import { transactionRoutes } from './transactions/routes.ts';
import { watchRoutes } from './watch/routes.ts';

/**
 * Builds the public HTTP API. After the middleware, a PUT passes through:
 *
 *    kv/routes.ts                 the route
 *    kv/objects.ts                validation of the key, query, headers and body
 *    service/object-service.ts    the write's kind and id, and the context token
 *    service/port.ts              the state machine, which contacts the replicas
 *
 * For an atomic key, atomic/ and service/atomic-service.ts take the first three places.
 *
 * To add a route, list it in routes.ts, describe it in openapi/openapi-operations.ts, and give its resource an `endpoint`.
 */
export function createApp(options: AppOptions): App & { readonly buckets: BucketReader } {
  const parts = partsOf(options);
  const { corsOrigins = [], tracer, authenticator } = options;
  const spans = tracer && new ServerSpans(tracer, options.port.cluster, options.tracePolicy);

  const app = baseApp({ ...parts, authenticator });
  options.addPages?.(app);

  if (corsOrigins.length > 0) app.use(leanHandler(cors(corsOrigins, app)));
  app.use(leanHandler(metrics(parts)));
  if (options.audit !== undefined) app.use(leanHandler(audit(options.audit)));
  if (spans !== undefined) app.use(leanHandler(tracing(spans, options.monotonicMs)));
  if (authenticator !== undefined) app.use(leanHandler(authentication(authenticator)));

  app.route('/v1', objectRoutes(parts));
  app.route('/v1', atomicRoutes(parts));
  app.route('/v1', transactionRoutes(parts));
  app.route('/v1/batch', batchRoutes(parts));
  app.route('/v1/locks', lockRoutes(parts));
  app.route('/v1/watch', watchRoutes(parts));
  app.route('/v1', bucketRoutes(parts));
  app.route('/v1', clusterRoutes(parts));
  app.route('/healthz', healthRoutes(parts));
  app.route('/', openApiRoutes(parts));

  const flush = (): void => {
    options.audit?.flush();
    spans?.flush();
  };
  return Object.assign(app, { buckets: parts.buckets, admission: parts.admission, flush });
}
