import { Hono } from 'hono';
import type { Env, Resource } from '../hono-env.ts';
import { endpoint } from '../endpoint.ts';
import type { Parts } from '../parts.ts';
import { uncachedReply } from '../reply.ts';
import { ClusterHandler } from './cluster.ts';
import { eventsReply, processesReply } from './diagnostics.ts';
import { Health, healthReply } from './health.ts';
import { TrafficHandler } from './traffic.ts';

export function clusterRoutes(parts: Parts): Resource {
  const { diagnostics, expiries } = parts;
  const cluster = new ClusterHandler(parts.port.cluster, parts.limits.valueBytes);
  const recent = new TrafficHandler(parts);
  const summary = endpoint('cluster', ({ principal }) =>
    principal.isOperator ? cluster.summary(expiries?.(), diagnostics) : cluster.summary(),
  );
  const nodes = endpoint('nodes', (request) => cluster.nodes(request));
  const ring = endpoint('ring', (request) => cluster.ring(request));
  const locate = endpoint('locate', (request) => cluster.locate(request));
  const change = endpoint('change', (request) => cluster.change(request));
  const traffic = endpoint('traffic', (request) => recent.get(request));
  const events = endpoint('events', (request) => eventsReply(diagnostics, request));
  const processes = endpoint('processes', (request) => processesReply(diagnostics, request));
  const access = endpoint('access', ({ principal: { name, grants, isOperator } }) =>
    uncachedReply(200, {
      name,
      grants,
      fileSha256: isOperator ? parts.authenticator?.fileSha256 : undefined,
    }),
  );
  return new Hono<Env>()
    .get('/cluster', summary)
    .get('/cluster/nodes', nodes)
    .get('/cluster/ring', ring)
    .get('/cluster/locate/*', locate)
    .get('/cluster/change', change)
    .get('/cluster/traffic', traffic)
    .get('/cluster/events', events)
    .get('/cluster/processes', processes)
    .get('/access', access);
}

export function healthRoutes({ port, draining }: Parts): Resource {
  const health = new Health(port.cluster, draining);
  const startup = endpoint('startup', () => healthReply(health.startup()));
  const live = endpoint('live', () => healthReply(health.live()));
  const ready = endpoint('ready', () => healthReply(health.ready()));
  return new Hono<Env>().get('/startup', startup).get('/live', live).get('/ready', ready);
}
